// Encodes the replies to SESSION VALIDATE and SESSION GET as RESP. VALIDATE replies with a map
// whose `status` is valid, mismatch, expired, revoked or unknown. GET replies with the session's
// fields, or with null if the session is not valid.
//
// `map(n)` writes only a header: exactly n pairs must follow.

package import HoldfastWire
package import StateMachine

extension ReplyWriter {
    /// Writes the reply to a session validation. `now` is the leader's clock.
    package mutating func writeValidation(
        _ validation: Validation,
        for request: ValidateAction,
        now: MachineTime
    ) {
        switch request.reply {
        case .status: writeValidateReply(validation, selecting: request.fields, now: now)
        case .fields: writeGetReply(validation, selecting: request.fields)
        }
    }

    /// Writes the reply to SESSION GET.
    private mutating func writeGetReply(
        _ validation: Validation,
        selecting selection: FieldSelection
    ) {
        guard case .valid(let session) = validation.status,
            let fields = selectedFields(of: session, by: selection)
        else { return null() }
        writeFields(fields)
    }

    /// Writes the reply to SESSION VALIDATE.
    private mutating func writeValidateReply(
        _ validation: Validation,
        selecting selection: FieldSelection,
        now: MachineTime
    ) {
        switch validation.status {
        case .valid(let session):
            let fields = selectedFields(of: session, by: selection)
            writeValidSession(session, fields: fields, validation: validation, now: now)
        case .mismatch(let session, let mismatch, let policyAction):
            writeMismatch(mismatch, session: session, policyAction: policyAction)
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

    /// Writes the reply for a client whose address, user agent or device key differs from the
    /// session's. With `stepUp`, the user may log in again and keep the session, so the reply also
    /// names the user (`subject`) and the session (`handle`).
    private mutating func writeMismatch(
        _ mismatch: Mismatch,
        session: SessionView,
        policyAction: Binding.Action
    ) {
        let mayStepUp = policyAction == .stepUp
        map(mayStepUp ? 5 : 3)
        pair("status", "mismatch")
        pair("mismatch", mismatch.names)
        pair("action", policyAction.wireName)
        guard mayStepUp else { return }
        pair("subject", session.subject)
        pair("handle", session.handle)
    }

    /// Writes a valid session as a map. `fields` is `nil` if the request asked for none.
    private mutating func writeValidSession(
        _ session: SessionView,
        fields: [SessionField]?,
        validation: Validation,
        now: MachineTime
    ) {
        let login = reportedLogin(of: session, validation: validation)
        let isOldID = validation.oldIDLogin != nil
        let isRotationDue = validation.rotatesAt.map { $0 <= now } ?? false
        // `rotate` asks the client to call SESSION ROTATE.
        let mustRotate = isOldID || isRotationDue
        let toleratedMismatch = validation.toleratedMismatch
        // Always present: status, subject, handle, version, issued-at, logged-in-at and aal.
        var pairCount = 7 + Self.timestampPairs
        if mustRotate { pairCount += 1 }
        if toleratedMismatch != nil { pairCount += 1 }
        if fields != nil { pairCount += 1 }
        map(pairCount)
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

    /// Returns the login to report. After a rotation, the old id works for a grace period. If the
    /// user has logged in again since, the old id must not benefit. So it gets the lower assurance
    /// level and the earlier time of the two logins.
    private func reportedLogin(of session: SessionView, validation: Validation) -> Login {
        guard let loginBeforeRotation = validation.oldIDLogin else { return session.login }
        return session.login.limited(to: loginBeforeRotation)
    }

    private mutating func writeFields(_ fields: [SessionField]) {
        map(fields.count)
        for field in fields {
            bulk(field.name)
            bulk(field.value)
        }
    }

    /// Returns the requested fields; `nil` if the request asked for none.
    private func selectedFields(
        of session: SessionView,
        by selection: FieldSelection
    ) -> [SessionField]? {
        switch selection {
        case .none: nil
        case .all: session.fields
        case .named(let names): session.fields.filter { names.contains(Array($0.name)) }
        }
    }
}
