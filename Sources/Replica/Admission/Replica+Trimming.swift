// Frees the oldest marks of session keys, and the oldest events, before they cause the refusal of a
// login. Each keeps a share of the limit, so that a logout is final and reported at a full memory.

import Bytes
import Keyspace
import RaftCore
import StateMachine

extension Replica {
    /// Trimming begins while this part of the limit is free, because it takes a commit.
    private static let roomDivisor = 16
    /// The parts of the limit that all groups together keep.
    private static let keptMarksDivisor = 32
    private static let keptEventsDivisor = 4
    private static let keptBytesMin = 32 * 1024

    mutating func trimIfShort(_ room: Int) {
        guard let limit = memoryLimit, limit.bytes > 0, room < limit.bytes / Self.roomDivisor,
            machine.level.has(.prices), proposalRefusal == nil, !raft.isTransferring,
            applied > lastBeforeTrim || applied == raft.log.last.index
        else { return }
        func kept(of bytes: Int, _ divisor: Int) -> Int {
            max(bytes - bytes / 8, limit.bytes / divisor / limit.groupCount, Self.keptBytesMin)
        }
        let (marks, events) = (machine.keyspace.sessionKeys.memoryBytes, machine.eventBytes)
        // One group may have all keys. A flush leaves many marks, but frees more than they take.
        let ownShare = machine.memoryBytes / (machine.keyspace.isFlushing ? 3 : 16)
        let keptMarks = max(kept(of: marks, Self.keptMarksDivisor), ownShare)
        let keptEvents = kept(of: events, Self.keptEventsDivisor)
        guard marks > keptMarks || events > keptEvents,
            proposals.queue(own: .trim(markBytes: keptMarks, eventBytes: keptEvents))
        else { return }
        lastBeforeTrim = raft.log.last.index
    }
}
