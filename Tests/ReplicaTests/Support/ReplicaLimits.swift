// The limits under test, under another name: RaftCore and StateMachine have `Limits`, too.

import Replica

enum ReplicaLimits {
    static let parkedRequestsMax = Limits.parkedRequestsMax
    static let pendingWritesMax = Limits.pendingWritesMax
    static let entryBytesMax = Limits.entryBytesMax
    static let entryCommandsMax = Limits.entryCommandsMax
    static let followUpsPerEntryMax = Limits.followUpsPerEntryMax
}
