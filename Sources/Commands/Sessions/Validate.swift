// SESSION VALIDATE. The reply is a map whose `status` is valid, mismatch, expired, revoked or
// unknown.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let validate: [CommandRow] = [
        .init(
            """
            SESSION VALIDATE id [IP address] [AGENT agent] [NOTOUCH] [CONFIRMED] \
            [GET field...|GETALL]
            """,
            "Checks an id, and restarts the idle timeout of its session.",
            .checker,
            .session,
            RequestReader.validate,
            absent: .unknownSession
        )
    ]
}

extension RequestReader {
    func validate(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var validate = ValidateSession(
            handle: id.handle,
            digest: secrets.digest(ofSecret: id.secret),
            purpose: .use
        )
        validate.isTentative = true
        var fields = FieldSelection.none
        var index = 3
        while index < frame.count {
            if frame.equals(index, "NOTOUCH") {
                validate.purpose = .peek
            } else if frame.equals(index, "CONFIRMED") {
                validate.isTentative = false
            } else if frame.equals(index, "IP"), index + 1 < frame.count {
                validate.client.ip = try label(frame, index + 1)
                index += 1
            } else if frame.equals(index, "AGENT"), index + 1 < frame.count {
                validate.client.agent = agent(frame, index + 1)
                index += 1
            } else if frame.equals(index, "GETALL") {
                fields = .all
            } else if frame.equals(index, "GET"), index + 1 < frame.count {
                fields = .named(try fieldNames(frame, from: index + 1))
                break
            } else {
                throw .syntax
            }
            index += 1
        }
        let action = Action.validate(validate) { [fields] in $0.reply(with: fields, now: $1) }
        return .keyed(slot: id.handle.slot, action: action)
    }
}

extension Validation {
    private static let valid = RESPValue.text("valid")

    /// `now` is the leader's clock.
    fileprivate func reply(with fields: FieldSelection, now: MachineTime) -> RESPValue {
        if case .valid(let session) = status { return reply(valid: session, fields, now: now) }
        guard canRefresh else { return status.reply }
        return .map([.init("status", .text("expired")), .init("refresh", .integer(1))])
    }

    private func reply(valid session: SessionView, _ fields: FieldSelection, now: MachineTime)
        -> RESPValue
    {
        // An old id works for a grace period. If the user has logged in again since its rotation,
        // it must not benefit: it gets the lower assurance level and the earlier time.
        let login = oldIDLogin.map(session.login.limited) ?? session.login
        let methods = login.methods ?? session.methods
        var pairs: [RESPPair] = [
            .init("status", Self.valid), .init("subject", .bulk(session.subject)),
            .init("handle", .handle(session.handle)), .init("version", .number(session.version)),
            .init("created-at", .time(session.createdAt)),
            .init("idle-expires-at", .time(session.idleExpiresAt)),
            .init("expires-at", .time(session.expiresAt)),
            .init("issued-at", .time(session.issuedAt)),
            .init("logged-in-at", .time(login.at)), .init("aal", .integer(Int64(login.assurance))),
        ]
        if !methods.isEmpty { pairs.append(.init("amr", .bulk(methods))) }
        if let idExpiresAt { pairs.append(.init("id-expires-at", .time(idExpiresAt))) }
        // `rotate` asks the client to call SESSION ROTATE.
        if oldIDLogin != nil || rotatesAt.map({ $0 <= now }) == true {
            pairs.append(.init("rotate", .integer(1)))
        }
        if let toleratedMismatch { pairs.append(.init("mismatch", .text(toleratedMismatch.names))) }
        if let fields = fields.reply(from: session) { pairs.append(.init("fields", fields)) }
        return .map(pairs)
    }
}

extension SessionStatus {
    /// The reply for a session that cannot be used.
    var reply: RESPValue {
        switch self {
        case .valid: return .sessionStatus("valid")
        case .expired: return .sessionStatus("expired")
        case .unknown: return .unknownSession
        case .revoked(let tombstone):
            return .map([
                .init("status", .text("revoked")), .init("revoked-at", .time(tombstone.endedAt)),
                .init(
                    "reason",
                    tombstone.end == .rotated ? .text("rotated") : .bulk(tombstone.note.reason)
                ),
                .init("by", .bulk(tombstone.note.actor)),
            ])
        case .mismatch(let session, let mismatch, let action):
            let pairs: [RESPPair] = [
                .init("status", .text("mismatch")), .init("mismatch", .text(mismatch.names)),
                .init("action", .text(action.wireName)),
            ]
            guard action == .stepUp else { return .map(pairs) }
            // The user may log in again and keep the session, so the reply names both.
            return .map(
                pairs + [
                    .init("subject", .bulk(session.subject)),
                    .init("handle", .handle(session.handle)),
                ]
            )
        }
    }
}
