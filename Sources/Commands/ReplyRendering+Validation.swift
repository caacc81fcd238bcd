// Encodes the replies to SESSION VALIDATE and SESSION GET as RESP. VALIDATE replies with a map
// whose `status` is valid, mismatch, expired, revoked or unknown. GET replies with the session's
// fields, or with null if the session is not valid.
//
// `map(n)` writes only a header: exactly n pairs must follow.

package import HoldfastWire
package import SessionMachine

extension ReplyWriter {
    /// Writes the reply to a session validation. `now` is the leader's clock.
    package mutating func writeValidation(
        _ validation: Validation,
        for action: ValidateAction,
        now: MachineTime
    ) {
        switch action.reply {
        case .status: writeValidationStatus(validation, action.fields, now)
        case .fields:
            guard case .valid(let session) = validation.status,
                let fields = selectedFields(session, action.fields)
            else { return null() }
            writeFields(fields)
        }
    }

    private mutating func writeValidationStatus(
        _ validation: Validation,
        _ selection: FieldSelection,
        _ now: MachineTime
    ) {
        switch validation.status {
        case .valid(let session): writeValidSession(session, selection, validation, now)
        case .mismatch(let session, let mismatch, let action):
            writeMismatch(session, mismatch, action)
        case .expired: writeStatusMap("expired")
        case .unknown: writeStatusMap("unknown")
        case .revoked(let tombstone):
            map(4)
            pair("status", "revoked")
            pair("revoked-at", tombstone.endedAt)
            if tombstone.end == .rotated {
                pair("reason", "rotated")
            } else {
                pair("reason", tombstone.note.reason)
            }
            pair("by", tombstone.note.actor)
        }
    }

    /// Writes the reply when the client's properties (address, user agent, device key) do not match
    /// the session's. If the policy's action is `stepUp`, the user may log in again and keep the
    /// session. The reply then also has the subject and the handle, which identify the user who
    /// must log in and the session to keep.
    private mutating func writeMismatch(
        _ session: SessionView,
        _ mismatch: Mismatch,
        _ action: Binding.Action
    ) {
        let mayStepUp = action == .stepUp
        map(3 + (mayStepUp ? 2 : 0))
        pair("status", "mismatch")
        pair("mismatch", mismatch.names)
        pair("action", action.wireName)
        guard mayStepUp else { return }
        pair("subject", session.subject)
        pair("handle", session.handle)
    }

    /// Writes a valid session as a map, with the selected fields if any were requested.
    private mutating func writeValidSession(
        _ session: SessionView,
        _ selection: FieldSelection,
        _ validation: Validation,
        _ now: MachineTime
    ) {
        let fields = selectedFields(session, selection)
        // A rotated id still works during its grace period, but must not gain rights from a later
        // login. So compare the old id's login with the session's current one, and report the lower
        // assurance level and the earlier time.
        let oldIDLogin = validation.oldIDLogin
        let login = oldIDLogin.map { session.login.limited(to: $0) } ?? session.login
        let isRotationDue = validation.rotatesAt.map { $0 <= now } ?? false
        // Ask the client to call SESSION ROTATE if it holds an old id, or if rotation is due.
        let mustRotate = oldIDLogin != nil || isRotationDue
        let toleratedMismatch = validation.toleratedMismatch
        let optionalPairs =
            (mustRotate ? 1 : 0) + (toleratedMismatch == nil ? 0 : 1) + (fields == nil ? 0 : 1)
        map(7 + Self.timestampPairs + optionalPairs)
        pair("status", "valid")
        pair("subject", session.subject)
        pair("handle", session.handle)
        pair("version", Int64(clamping: session.version))
        writeTimestamps(
            createdAt: session.createdAt,
            idleExpiresAt: session.idleExpiresAt,
            expiresAt: session.expiresAt
        )
        pair("issued-at", session.issuedAt)
        pair("logged-in-at", login.at)
        // The authenticator assurance level of the login.
        pair("aal", Int64(login.assurance))
        if mustRotate { pair("rotate", 1) }
        if let toleratedMismatch { pair("mismatch", toleratedMismatch.names) }
        guard let fields else { return }
        bulk("fields")
        writeFields(fields)
    }

    private mutating func writeFields(_ fields: [SessionField]) {
        map(fields.count)
        for field in fields {
            bulk(field.name)
            bulk(field.value)
        }
    }

    private func selectedFields(
        _ session: SessionView,
        _ selection: FieldSelection
    ) -> [SessionField]? {
        switch selection {
        case .none: nil
        case .all: session.fields
        case .named(let names): session.fields.filter { names.contains(Array($0.name)) }
        }
    }
}
