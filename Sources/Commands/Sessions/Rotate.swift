// `SESSION ROTATE`, which replaces a session's id. The old id stays valid for a grace
// period, in which a repeated rotation must return the same new id. So the new secret is stored,
// encrypted with a key derived from the old secret: it cannot be recovered from the disk alone.

import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let rotate: [CommandRow] = [
        .init(
            """
            SESSION ROTATE id [ID new-id|REQ text] [GRACE seconds] [AAL level] [AMR methods] \
            [IP address AGENT agent]
            """,
            "Gives a session a new id.",
            .app,
            .sessions,
            .session,
            RequestReader.rotate,
            absent: .unknownSession
        ).with(.servesGateway)
    ]
}

extension RequestReader {
    func rotate(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let old = try presentedID(frame)
        var requestedID: SessionID?
        var key: ArraySlice<UInt8>?
        var methods: ArraySlice<UInt8>?
        var grace = RequestBounds.defaultGraceSeconds
        var assurance: UInt8?
        var ip: ArraySlice<UInt8>?
        var agent: ArraySlice<UInt8>?
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "ID") {
                requestedID = try id(frame, index + 1)
                guard requestedID?.handle.slot == old.handle.slot else {
                    throw ErrorReply(
                        "ERR the new id is in another slot; create it for the session's subject"
                    )
                }
            } else if frame.equals(index, "REQ") {
                key = try requestKey(frame, index + 1)
            } else if frame.equals(index, "AMR") {
                methods = try label(frame, index + 1)
            } else if frame.equals(index, "GRACE") {
                grace = try integer(frame, index + 1)
                guard 0...RequestBounds.graceSecondsMax ~= grace else {
                    throw ErrorReply(
                        "ERR GRACE must be 0 to \(RequestBounds.graceSecondsMax) seconds"
                    )
                }
            } else if frame.equals(index, "AAL") {
                assurance = try self.assurance(frame, index + 1)
            } else if frame.equals(index, "IP") {
                ip = try label(frame, index + 1)
            } else if frame.equals(index, "AGENT") {
                agent = self.agent(frame, index + 1)
            } else {
                throw .syntax
            }
        }
        guard requestedID == nil || key == nil else {
            throw ErrorReply("ERR give ID or REQ, not both")
        }
        let new = issue(frame, id: requestedID, key: key, scope: old.secret, slot: old.handle.slot)
        var rotate = RotateSession(
            handle: old.handle,
            digest: secrets.digest(ofSecret: old.secret),
            successor: new.id.handle,
            successorDigest: new.digest,
            sealedSecret: secrets.seal(new.id, for: old)[...],
            grace: .seconds(UInt64(grace))
        )
        (rotate.assurance, rotate.methods, rotate.seed) = (assurance, methods, new.seed)
        switch (ip, agent) {
        case (nil, nil): break
        case (let ip?, let agent?): rotate.client = ClientInfo(ip: ip, agent: agent)
        default:
            throw ErrorReply("ERR give both IP and AGENT: the session is bound to the new values")
        }
        let action = Action.write(.rotate(rotate)) { self.reply(to: $0, rotating: old, to: new) }
        return .keyed(slot: old.handle.slot, action: action)
    }

    private func reply(to outcome: Outcome, rotating old: SessionID, to new: IssuedID) -> RESPValue
    {
        guard case .rotated(let result) = outcome else { return outcome.replyOrStatus }
        if result.successor == new.id.handle {
            // With a key, a successor that was rotated too has no seed; its secret is sealed.
            let isLatest = result.info.handle == result.successor
            if new.seed == nil || isLatest && result.info.origin != nil {
                return new.reply(result.info, secrets)
            }
        }
        // An earlier request has rotated the session, so return the id that it chose. That fails
        // only if the stored data is damaged.
        guard let id = secrets.open(Array(result.sealedSecret), of: result.successor, for: old)
        else {
            return .error("ERR the server cannot recover the rotated session's id; log in again")
        }
        return result.info.reply(id: id)
    }
}
