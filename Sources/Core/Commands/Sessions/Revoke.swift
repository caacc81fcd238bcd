// SESSION REVOKE and REVOKEALL. Both reply with the number of sessions that they ended.

import Bytes
import HoldfastWire
import StateMachine

extension CommandTable {
    static let revoke: [CommandRow] = [
        .init(
            "SESSION REVOKE <id|handle|token> [SUBJECT subject] [REASON text] [BY actor] [HANDLE]",
            "Ends a session.",
            .app,
            RequestReader.revoke,
            absent: .integer(0)
        ).with([.servesGateway, .servesSupport, .asksAllGroups]),
        .init(
            """
            SESSION REVOKEALL subject [WHERE field value] [UPTO field number] \
            [EXCEPT <id|handle|token>] [REASON text] [BY actor]
            """,
            "Ends all sessions of a subject, or those with a field.",
            .app,
            tariff: .subject,
            RequestReader.revokeAll
        ).with([.servesSupport, .asksAllGroups]),
    ]
}

extension RequestReader {
    func revoke(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        // The options come first, so that `REVOKE HANDLE handle` is an error, not an unknown id.
        var revoke = RevokeSession(handle: SessionHandle(high: 0, low: 0))
        var allowsHandle = false
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "HANDLE": allowsHandle = true
            case "SUBJECT": revoke.subject = try subject(frame, option.value())[...]
            default: try read(&option, into: &revoke.note)
            }
        }
        if let handle = frame.withBytes(2, { SessionHandle($0) }) {
            (revoke.handle, revoke.databases) = (handle, application.databases)
        } else if let token = frame.withBytes(2, { RefreshSecret(parsingCookie: $0) }) {
            (revoke.handle, revoke.family) = (token.handle, shortDigest(token.family))
        } else {
            let id = try presentedID(frame)
            // Anyone can send an id with a valid handle: a wrong secret must not end the session.
            (revoke.handle, revoke.digest) = (id.handle, secrets.digest(ofSecret: id.secret))
        }
        revoke.application = application.id
        // Handles are public, and the text may be any user's cookie.
        guard !revoke.isByHandle || allowsHandle || revoke.subject != nil else {
            throw ErrorReply(
                "ERR this is a handle, not an id; add SUBJECT and its owner, "
                    + "or end with HANDLE if it does not come from a user"
            )
        }
        return .keyed(slot: revoke.handle.slot, action: .write(.revoke(revoke)) { $0.reply })
    }

    func revokeAll(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var revoke = RevokeSubject(subject: try subject(frame)[...])
        (revoke.application, revoke.databases) = (application.id, application.databases)
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "WHERE":
                // Keeping only the last of two conditions would end too many sessions.
                guard revoke.condition == nil else { throw ErrorReply("ERR give WHERE only once") }
                let index = try option.value(count: 2)
                let field = SessionField(
                    name: try label(frame, index),
                    value: frame.bytes(index + 1)[...]
                )
                guard field.value.count <= RequestBounds.sessionBytesMax else {
                    throw ErrorReply("ERR the value after WHERE is larger than a session")
                }
                revoke.condition = field
            case "UPTO":
                guard revoke.bound == nil else { throw ErrorReply("ERR give UPTO only once") }
                let index = try option.value(count: 2)
                revoke.bound = FieldBound(
                    name: try label(frame, index),
                    limit: try integer(frame, index + 1)
                )
            case "EXCEPT": revoke.except = try handle(frame, option.value())
            default: try read(&option, into: &revoke.note)
            }
        }
        return .keyed(slot: frame.slot(2), action: .write(.revokeAll(revoke)) { $0.reply })
    }

    /// Reads a handle, or an id or a refresh token, of which only the handle is used.
    func handle(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> SessionHandle {
        if let handle = frame.withBytes(index, { SessionHandle($0) }) { return handle }
        if let token = frame.withBytes(index, { RefreshSecret(parsingCookie: $0) }) {
            return token.handle
        }
        return try id(frame, index).handle
    }

    /// Reads `REASON text` or `BY actor`.
    func read(_ option: inout OptionCursor, into note: inout RevocationNote) throws(ErrorReply) {
        switch option.keyword {
        case "REASON": note.reason = try label(option.frame, option.value())
        case "BY": note.actor = try label(option.frame, option.value())
        default: throw .syntax
        }
    }
}
