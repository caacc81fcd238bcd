// Serves `HOLDFAST BACKUP`: `CUT` requests a current snapshot from a Raft group's leader, and
// `READ` returns one chunk of that snapshot's file. `Reactor+Backup` executes both.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Routing

extension ClientConnection {
    /// Starts a step of a backup. Returns an error, or `nil` if the reply comes later.
    func start(_ command: BackupCommand) -> RESPValue? {
        switch command {
        case .snapshot(let number):
            if let error = unknownGroup(number) { return error }
            let request = GroupRequest(
                group: GroupID(number),
                slot: reactor.directory.slots(ofGroup: Int(number)).lowerBound,
                action: .backup,
                target: target(of: pipeline.front),
                // The client reads the snapshot from the node that it asked.
                elsewhere: .refuse
            )
            reactor.submit(request)
        case .read(let number, let term, let index, let offset, let tag):
            if let error = unknownGroup(number) { return error }
            let position = LogPosition(term: Term(term), index: LogIndex(index))
            let request = BackupChunkRequest(
                group: GroupID(number),
                position: position,
                offset: offset,
                tag: tag
            )
            reactor.read(request, for: target(of: pipeline.front))
        }
        return nil
    }
}
