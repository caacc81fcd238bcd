// SESSION RENEW.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let renew: [CommandRow] = [
        .init(
            "SESSION RENEW id [IDLE seconds] [TTL seconds]",
            "Restarts a session's idle timeout, and optionally sets new timeouts.",
            .app,
            RequestReader.renew,
            absent: .unknownSession
        )
    ]
}

extension RequestReader {
    func renew(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var renew = RenewSession(id: hashed(id), idle: nil, lifetime: nil)
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "IDLE": renew.idle = try seconds(frame, option.value(), minimum: 0)
            case "TTL": renew.lifetime = try seconds(frame, option.value(), minimum: 1)
            default: throw .syntax
            }
        }
        return .keyed(slot: id.handle.slot, action: .write(.renew(renew)) { $0.replyOrStatus })
    }
}
