// Attaches the requester (user and client address) to an administrative change. Only the node that
// the client is connected to knows the requester, so that node wraps the change before it submits
// or forwards it. Group 0 then records the change and its requester as one event.

import Bytes
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import Routing
import StateMachine
import Transport

extension ClientConnection {
    /// Describes the client of this connection, with the arguments of its command.
    func requester(arguments: [String] = []) -> Requester {
        let user: [UInt8] =
            switch identity {
            case .anonymous: []
            case .user(let user): Array(user.name)
            case .cluster: Array(Login.clusterUser.utf8)
            }
        return Requester(
            user: user,
            address: address.utf8,
            arguments: arguments.joined(separator: " ").utf8
        )
    }

    /// The client's address without the port.
    var address: String { channel?.remoteAddress?.ipAddress ?? "" }

    /// Adds the requester to a part of `request` if it is a change that is recorded as an event.
    func withRequester(_ part: KeyedOperation, _ request: RequestFrame) -> KeyedOperation {
        guard case .write(let change, let reply) = part.action, change.isAdministrative,
            reactor.directory.group(ofSlot: part.slot).rawValue == 0
        else { return part }
        var part = part
        // Record the settings of a policy: the arguments between `HOLDFAST POLICY SET name` and
        // `SLOT n`. The arguments of other changes are omitted: they either contain password
        // verifiers or add nothing to the event.
        var arguments: [String] = []
        if case .setPolicy = change {
            let frame = part.frame ?? request
            arguments = (4..<max(4, frame.count - 2)).map(frame.string)
        }
        let attributed = Command.audited(change, by: requester(arguments: arguments))
        part.action = .write(attributed, reply: reply)
        // If the part is forwarded, the requester must travel with it: `HOLDFAST LOG` carries the
        // wrapped change. At cluster level 1, forward the original command instead, because the
        // leader may run the first release, which records no such events.
        if max(reactor.node.board.snapshot()[0].level, change.level) > .first {
            let arguments = ["HOLDFAST", "LOG", attributed.text]
            part.frame = RequestFrame(arguments: arguments.map { Array($0.utf8) })
        }
        return part
    }
}
