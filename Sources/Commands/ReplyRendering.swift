// Encodes the results of commands as RESP. The writer uses the client's protocol version for maps
// and nulls.
//
// `map(n)` and `array(n)` write only a header: exactly n pairs or elements must follow.

package import HoldfastWire
package import SessionMachine

extension ReplyWriter {
    // MARK: Write commands

    /// Writes the reply to an applied write command. One outcome can need different replies: `.ok`
    /// is OK for SET, but 1 for SETNX. `format` says which one the command expects.
    package mutating func writeOutcome(_ outcome: Outcome, as format: WriteReply) {
        switch outcome {
        case .ok:
            // `.stored` is the format of SETNX, which replies 1 or 0 instead of OK or null.
            if case .stored = format { integer(1) } else { status("OK") }
        case .notStored:
            if case .stored = format { integer(0) } else { null() }
        case .integer(let count): integer(Int64(count))
        case .value(let value): writeBulkOrNull(value)
        case .created(let info, evicted: _): writeCreatedSession(info, as: format)
        case .renewed(let info): writeSessionInfo(info, id: nil)
        case .rotated(let rotated): writeRotatedSession(rotated, as: format)
        case .version(let version): integer(Int64(clamping: version))
        case .locked(let fence, until: _): integer(Int64(clamping: fence))
        case .lockHeld:
            // 0 instead of a fencing number: another caller holds the lock or is ahead in line.
            integer(0)
        case .conflict(let version):
            if case .policy = format {
                error("CONFLICT the policy already has revision \(version); use a higher one")
            } else {
                error("CONFLICT the session has version \(version); read it and try again")
            }
        case .challenged(let challenge): bulk(challenge.text)
        case .touched(let count): integer(Int64(count))
        case .revoked(let count): integer(Int64(count))
        case .handleTaken: error("CONFLICT another session has this id; create a new one")
        case .limitReached: error("LIMIT the subject has reached its session limit")
        case .ended(let end): writeSessionEnded(end, as: format)
        case .unknown: writeSessionNotFound(as: format)
        case .refused(let refusal): writeRefusal(refusal)
        }
    }

    private mutating func writeCreatedSession(_ info: SessionInfo, as format: WriteReply) {
        guard case .created(let id) = format else { return writeSessionInfo(info, id: nil) }
        writeSessionInfo(info, id: id)
    }

    private mutating func writeRotatedSession(_ rotated: Rotated, as format: WriteReply) {
        guard case .rotated(let rotation) = format, let id = rotation.id(of: rotated) else {
            return error("ERR the server cannot recover the rotated session's id; log in again")
        }
        writeSessionInfo(rotated.info, id: id)
    }

    private mutating func writeSessionInfo(_ info: SessionInfo, id: SessionID?) {
        map(3 + Self.timestampPairs + (id == nil ? 0 : 1))
        if let id { pair("id", id.text) }
        pair("handle", info.handle)
        pair("subject", info.subject)
        pair("version", Int64(clamping: info.version))
        writeTimestamps(
            createdAt: info.createdAt,
            idleExpiresAt: info.idleExpiresAt,
            expiresAt: info.expiresAt
        )
    }

    /// The number of pairs that `writeTimestamps` adds to a map.
    private static var timestampPairs: Int { 3 }

    private mutating func writeTimestamps(
        createdAt: MachineTime,
        idleExpiresAt: MachineTime?,
        expiresAt: MachineTime
    ) {
        pair("created-at", createdAt)
        pair("idle-expires-at", idleExpiresAt)
        pair("expires-at", expiresAt)
    }

    mutating func pair(_ key: StaticString, _ time: MachineTime?) {
        pair(key, time.map { Int64(clamping: $0.millisecondsSince1970) })
    }

    /// Writes the reply to a command whose session has ended. An id that was replaced by rotation
    /// is reported as `revoked`.
    private mutating func writeSessionEnded(_ end: SessionEnd, as format: WriteReply) {
        let state = end == .expired ? "expired" : "revoked"
        switch format {
        case .created:
            error("CONFLICT the session with this id is \(state); create a new id")
        // `.field` is the format of SESSION SET, UNSET, TAKE, LOCK, UNLOCK and PROVE.
        case .field, .challenge: null()
        case .renewed, .rotated, .revoked, .status, .stored, .integer, .value, .policy:
            writeStatusOnly(state)
        }
    }

    /// Writes the reply to a command whose session does not exist.
    private mutating func writeSessionNotFound(as format: WriteReply) {
        switch format {
        case .renewed, .rotated: writeStatusOnly("unknown")
        case .field, .challenge: null()
        case .revoked, .created, .status, .stored, .integer, .value, .policy: integer(0)
        }
    }

    private mutating func writeRefusal(_ refusal: Refusal) {
        switch refusal {
        case .tooLarge:
            error("ERR the key, value or session would be too large or have too many fields")
        case .rotatedTooOften:
            error("ERR the session was rotated too often; log in again")
        case .requestReused:
            error("ERR this REQ number was used for another kind of request; use a new number")
        case .noLifetime: error("ERR TTL must be above 0")
        case .unknownPolicy: error("ERR no such policy; see HOLDFAST POLICY LIST")
        case .tooManyUsers:
            error("LIMIT there are already \(Limits.users) users; remove one first")
        case .tooManyPolicies:
            error("LIMIT there are already \(Limits.policies) policies; reuse an existing name")
        case .sweeping:
            error("TRYAGAIN the previous policy change is still being applied; retry")
        case .unbound(let missing):
            error("ERR the session's policy requires a valid value for: " + missing.names)
        case .bound:
            error("ERR the policy does not let the session move to this client; log in again")
        case .noKey:
            error("ERR the session has no device key; create the session with the KEY option")
        case .full:
            error("OOM the shard group has reached its record limit; end sessions or delete keys")
        }
    }

    // MARK: Read commands

    /// Writes the reply to a read of the current state.
    package mutating func writeReadResult(
        _ read: ReadAction,
        from machine: borrowing SessionMachine,
        now: MachineTime
    ) {
        switch read {
        case .get(let key): writeBulkOrNull(machine.get(key))
        case .getMany(let keys):
            let values = keys.map { machine.get($0) }
            let bytes = values.reduce(0) { $0 + ($1?.count ?? 0) }
            guard bytes <= RequestBounds.replyBytesMax else {
                return error("ERR \(RequestBounds.tooLargeReply)")
            }
            array(values.count)
            for value in values { writeBulkOrNull(value) }
        case .exists(let keys):
            var count: Int64 = 0
            for key in keys where machine.exists(key) { count += 1 }
            integer(count)
        case .length(let key): integer(Int64(machine.length(key)))
        case .type(let key):
            if machine.exists(key) { status("string") } else { status("none") }
        case .timeToLive(let key, let unit):
            let expiry = machine.expiry(key)
            switch unit {
            case .seconds: integer(expiry.secondsLeft(at: now))
            case .milliseconds: integer(expiry.millisecondsLeft(at: now))
            }
        case .list(let subject): writeSessionList(machine.list(subject[...]))
        case .count: integer(Int64(machine.valueCount))
        case .scan(let scan):
            writeScanPage(machine.scan(from: scan.position, count: scan.count), scan)
        case .policies: writePolicies(machine.policyList)
        case .users: writeUsers(machine.userList)
        case .events(let request): writeEvents(request, of: machine)
        }
    }

    private mutating func writeBulkOrNull(_ value: ArraySlice<UInt8>?) {
        if let value { bulk(value) } else { null() }
    }

    /// Writes one SCAN page of a group: the next position, and the keys.
    private mutating func writeScanPage(_ page: ScanPage, _ scan: ScanAction) {
        // All values are strings, so any other TYPE matches nothing.
        let keys = page.keys.filter { key in
            scan.isTypeMatched && (scan.pattern?.matches(key.bytes) ?? true)
        }
        array(2)
        bulk(String(page.next))
        array(keys.count)
        for key in keys { bulk(key.bytes) }
    }

    private mutating func writeSessionList(_ sessions: [SessionView]) {
        array(sessions.count)
        for session in sessions {
            map(10 + Self.timestampPairs)
            pair("handle", session.handle)
            pair("version", Int64(clamping: session.version))
            writeTimestamps(
                createdAt: session.createdAt,
                idleExpiresAt: session.idleExpiresAt,
                expiresAt: session.expiresAt
            )
            pair("issued-at", session.issuedAt)
            pair("logged-in-at", session.loggedInAt)
            pair("last-used-at", session.lastTouch)
            pair("ip", session.ip)
            pair("agent", session.agent)
            pair("device", session.device)
            // Authenticator assurance level.
            pair("aal", Int64(session.assurance))
            pair("policy", session.policy)
        }
    }

    // MARK: Validate

    /// Writes the reply to a session validation. The replica has already applied any log entry that
    /// the reply depends on. `now` is the leader's clock.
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
        case .expired: writeStatusOnly("expired")
        case .unknown: writeStatusOnly("unknown")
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

    private mutating func writeStatusOnly(_ status: String) {
        map(1)
        pair("status", status)
    }

    /// Writes the reply for a client that does not match the session's binding. Includes subject
    /// and handle only for step-up, which lets the client log in again and keep the session.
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
        // If the client presented an old id that is still in its grace period, report the lower
        // assurance level and the earlier login time: the old id gains nothing from a later login.
        let loginOfOldID = validation.rotatedIDLogin
        let login = loginOfOldID.map { session.login.limited(to: $0) } ?? session.login
        let isRotationDue = validation.rotatesAt.map { $0 <= now } ?? false
        // Ask the client to call SESSION ROTATE if it holds an old id, or if rotation is due.
        let mustRotate = loginOfOldID != nil || isRotationDue
        let toleratedMismatch = validation.warning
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
