// SESSION RENEW.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let renew: [CommandRow] = [
        .init(
            "SESSION RENEW id [IDLE seconds] [TTL seconds]",
            "Restarts a session's idle timeout, and optionally sets new timeouts.",
            .app,
            .sessions,
            .session,
            RequestReader.renew,
            absent: .unknownSession
        )
    ]
}

extension RequestReader {
    func renew(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var renew = RenewSession(
            handle: id.handle,
            digest: secrets.digest(ofSecret: id.secret),
            idle: nil,
            lifetime: nil
        )
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "IDLE") {
                renew.idle = try seconds(frame, index + 1, minimum: 0)
            } else if frame.equals(index, "TTL") {
                renew.lifetime = try seconds(frame, index + 1, minimum: 1)
            } else {
                throw .syntax
            }
        }
        return .keyed(slot: id.handle.slot, action: .write(.renew(renew)) { $0.replyOrStatus })
    }
}
