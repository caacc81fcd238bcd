// SESSION LIST. The reply has one map for each session.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let list: [CommandRow] = [
        .init(
            "SESSION LIST subject",
            "Lists the live sessions of a subject.",
            .app,
            RequestReader.list
        )
    ]
}

extension RequestReader {
    func list(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let subject = try subject(frame)
        return .keyed(
            slot: frame.slot(2),
            action: .read { .array($0.list(subject[...]).map(\.listed)) }
        )
    }
}

extension SessionView {
    fileprivate var listed: RESPValue {
        .map([
            .init("handle", .handle(handle)), .init("version", .number(version)),
            .init("created-at", .time(createdAt)), .init("idle-expires-at", .time(idleExpiresAt)),
            .init("expires-at", .time(expiresAt)), .init("issued-at", .time(issuedAt)),
            .init("logged-in-at", .time(loggedInAt)), .init("last-used-at", .time(lastTouch)),
            .init("ip", .bulk(ip)), .init("agent", .bulk(agent)), .init("device", .bulk(device)),
            .init("aal", .number(assurance)), .init("policy", .bulk(policy)),
        ])
    }
}
