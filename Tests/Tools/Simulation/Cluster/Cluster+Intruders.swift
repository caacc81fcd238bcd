// Clients without the rights for data, which pose as nodes. Each of their requests must be refused,
// also if it has waited at a starting node.

import HoldfastWire
import NIOCore
import Requests
import StateMachine

extension Cluster {
    func intrude() {
        guard hasFaults else { return }
        after(milliseconds(1...600), intrude)
        let role = random.pick([nil, .check, .monitor] as [UserRole?])
        let socket = connect(
            from: nil,
            to: random.pick(ids),
            random.pick([.cluster, .standalone]),
            as: role
        )
        let lines = [
            "HELLO 3 SETNAME \(NodeNames.forwarder)", "GET {a}", "MULTI", "DEL {a}", "EXEC",
            "MGET {a} {b}", "SESSION CREATE intruder", "HOLDFAST RECENT 0",
        ]
        var (parser, count) = (ReplyParser(), 0)
        socket.receiver = { [self] segment in
            guard case .data(var bytes) = segment else { return socket.close() }
            parser.feed(&bytes)
            while let reply = try? parser.next() {
                if count > 0, reply.asError == nil || reply.asError?.code == "MOVED" {
                    fail("an intruder got \(reply.brief) for \(lines[count])")
                }
                if reply.asError?.isDenial == true { counts[.denials] += 1 }
                count += 1
            }
            if count == lines.count { socket.close() }
        }
        socket.send(.data(ByteBuffer(string: lines.map { $0 + "\r\n" }.joined())))
    }
}
