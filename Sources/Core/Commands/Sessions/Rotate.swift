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
            SESSION ROTATE id [ID new-id|REQ text] [GRACE <seconds|UNTIL-USED>] [AAL level] \
            [AMR methods] [IP address AGENT agent [PLACE label]]
            """,
            "Gives a session a new id.",
            .app,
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
        var grace: Milliseconds?
        var assurance: UInt8?
        var (client, hasAddress, hasAgent) = (ClientInfo(), false, false)
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "ID":
                requestedID = try id(frame, option.value())
                guard requestedID?.handle.slot == old.handle.slot else {
                    throw ErrorReply(
                        "ERR the new id is in another slot; create it for the session's subject"
                    )
                }
            case "REQ": key = try requestKey(frame, option.value())
            case "AMR": methods = try label(frame, option.value())
            case "GRACE":
                let index = try option.value()
                grace =
                    frame.equals(index, "UNTIL-USED")
                    ? RotateSession.untilUsed
                    : try seconds(frame, index, minimum: 0, maximum: RequestBounds.graceSecondsMax)
            case "AAL": assurance = try self.assurance(frame, option.value())
            default:
                if case "IP" = option.keyword { hasAddress = true }
                if case "AGENT" = option.keyword { hasAgent = true }
                try read(&option, into: &client)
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
            grace: grace ?? Limits.defaultGrace
        )
        (rotate.assurance, rotate.methods, rotate.seed) = (assurance, methods, new.seed)
        if hasAddress, hasAgent {
            rotate.client = client
        } else if hasAddress || hasAgent || client.place != nil {
            throw ErrorReply("ERR give both IP and AGENT: the session is bound to the new values")
        }
        // A copy of the old id must not outlive a login.
        if rotate.isLogin { rotate.grace = grace ?? .zero }
        guard !rotate.isLogin || grace != RotateSession.untilUsed else {
            throw ErrorReply("ERR GRACE UNTIL-USED is not for a login; leave it out")
        }
        let action = Action.write(.rotate(rotate)) { self.reply(to: $0, rotating: old, to: new) }
        return .keyed(slot: old.handle.slot, action: action)
    }

    private func reply(to outcome: Outcome, rotating old: SessionID, to new: IssuedID) -> RESPValue
    {
        if outcome == .handleTaken, new.seed != nil {
            return .error(
                "CONFLICT this request's key was used with other arguments; use a new key"
            )
        }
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
