// Serves `HOLDFAST BACKUP`: `CUT` requests a current snapshot from a Raft group's leader, and
// `READ` returns one chunk of that snapshot's file. `Reactor+Backup` executes both.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore

extension ClientConnection {
    /// Starts a step of a backup. Returns `false` if the reply is already written.
    func begin(_ command: BackupCommand) -> Bool {
        switch command {
        case .snapshot(let number):
            guard let group = validatedGroup(number) else { return false }
            let groupCount = reactor.node.configuration.groupCount
            let slots = HashSlot.range(ofGroup: Int(number), groupCount: groupCount)
            let request = GroupRequest(
                group: group,
                slot: slots.lowerBound,
                action: .backup,
                target: target(of: pipeline.front)
            )
            reactor.submit(request)
        case .read(let number, let term, let index, let offset, let tag):
            guard let group = validatedGroup(number) else { return false }
            let position = LogPosition(term: Term(term), index: LogIndex(index))
            let request = BackupChunkRequest(
                group: group,
                position: position,
                offset: offset,
                tag: tag
            )
            reactor.read(request, for: target(of: pipeline.front))
        }
        return true
    }
}
