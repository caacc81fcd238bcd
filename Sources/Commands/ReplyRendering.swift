// Encodes the results of commands as RESP. The writer uses the client's protocol version for maps
// and nulls.

package import HoldfastWire
package import SessionMachine

extension ReplyWriter {
    // MARK: Writes

    /// Writes the reply to a write that was applied.
    package mutating func outcome(_ outcome: Outcome, as reply: WriteReply) {
        switch outcome {
        case .ok:
            if case .stored = reply { integer(1) } else { status("OK") }
        case .notStored:
            if case .stored = reply { integer(0) } else { null() }
        case .integer(let count): integer(Int64(count))
        case .value(let value): bulkOrNull(value)
        case .created(let info, evicted: _): created(info, as: reply)
        case .renewed(let info): session(info, id: nil)
        case .rotated(let rotated): self.rotated(rotated, as: reply)
        case .version(let version): integer(Int64(clamping: version))
        case .locked(let fence, until: _): integer(Int64(clamping: fence))
        case .lockHeld: integer(0)
        case .conflict(let version):
            if case .policy = reply {
                error("CONFLICT the policy already has revision \(version); use a higher one")
            } else {
                error("CONFLICT the session has version \(version); read it and try again")
            }
        case .challenged(let challenge): bulk(challenge.text)
        case .touched(let count): integer(Int64(count))
        case .revoked(let count): integer(Int64(count))
        case .handleTaken: error("CONFLICT another session has this id; create a new one")
        case .limitReached: error("LIMIT the subject has reached its session limit")
        case .ended(let end): ended(end, as: reply)
        case .unknown: unknown(as: reply)
        case .refused(let refusal): self.refusal(refusal)
        }
    }

    private mutating func created(_ info: SessionInfo, as reply: WriteReply) {
        guard case .created(let id) = reply else { return session(info, id: nil) }
        session(info, id: id)
    }

    private mutating func rotated(_ rotated: Rotated, as reply: WriteReply) {
        guard case .rotated(let rotation) = reply, let id = rotation.id(of: rotated) else {
            return error("ERR the session's new id cannot be read; log in again")
        }
        session(rotated.info, id: id)
    }

    private mutating func session(_ info: SessionInfo, id: SessionID?) {
        map(id == nil ? 6 : 7)
        if let id { pair("id", id.text) }
        pair("handle", info.handle)
        pair("subject", info.subject)
        pair("version", Int64(clamping: info.version))
        timestamps(created: info.createdAt, idle: info.idleExpiresAt, expires: info.expiresAt)
    }

    private mutating func timestamps(
        created: MachineTime,
        idle: MachineTime?,
        expires: MachineTime
    ) {
        pair("created-at", created)
        pair("idle-expires-at", idle)
        pair("expires-at", expires)
    }

    mutating func pair(_ key: StaticString, _ time: MachineTime?) {
        pair(key, time.map { Int64(clamping: $0.millisecondsSince1970) })
    }

    /// Writes the reply to a write whose session has expired or was revoked.
    private mutating func ended(_ end: SessionEnd, as reply: WriteReply) {
        let state = end == .expired ? "expired" : "revoked"
        switch reply {
        case .created:
            error("CONFLICT the session with this id is \(state); create a new id")
        case .field, .challenge: null()
        default: statusMap(state)
        }
    }

    /// Writes the reply to a write whose session does not exist.
    private mutating func unknown(as reply: WriteReply) {
        switch reply {
        case .renewed, .rotated: statusMap("unknown")
        case .field, .challenge: null()
        default: integer(0)
        }
    }

    private mutating func refusal(_ refusal: Refusal) {
        switch refusal {
        case .tooLarge:
            error("ERR the key, value or session would exceed its size limit; store less")
        case .rotatedTooOften:
            error("ERR the session was rotated too often; log in again")
        case .requestReused:
            error("ERR another request had this REQ number; use a new number")
        case .noLifetime: error("ERR TTL must be above 0")
        case .unknownPolicy: error("ERR no such policy; see HOLDFAST POLICY LIST")
        case .tooManyUsers:
            error("LIMIT there are already \(Limits.users) users; remove one first")
        case .tooManyPolicies:
            error("LIMIT there are already \(Limits.policies) policies; change one of them")
        case .sweeping:
            error("TRYAGAIN the previous policy change is still being applied; retry")
        case .unbound(let missing):
            error(
                "ERR the policy binds the session to a value that is missing or invalid: "
                    + missing.names
            )
        case .bound:
            error("ERR the policy refuses the session from this origin; log in again")
        case .noKey:
            error("ERR the session has no device key; set KEY in SESSION CREATE")
        case .full:
            error("OOM the shard group has reached its record limit; end sessions or delete keys")
        }
    }

    // MARK: Reads

    /// Writes the reply to a read of the current state.
    package mutating func read(
        _ read: ReadAction,
        from machine: borrowing SessionMachine,
        now: MachineTime
    ) {
        switch read {
        case .get(let key): bulkOrNull(machine.get(key))
        case .getMany(let keys):
            let values = keys.map { machine.get($0) }
            let bytes = values.reduce(0) { $0 + ($1?.count ?? 0) }
            guard bytes <= RequestBounds.replyBytesMax else {
                return error("ERR \(RequestBounds.tooLargeReply)")
            }
            array(values.count)
            for value in values { bulkOrNull(value) }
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
        case .list(let subject): list(machine.list(subject[...]))
        case .count: integer(Int64(machine.valueCount))
        case .scan(let scan): page(machine.scan(from: scan.position, count: scan.count), scan)
        case .policies: policies(machine.policyList)
        case .users: users(machine.userList)
        case .events(let request): events(request, of: machine)
        }
    }

    private mutating func bulkOrNull(_ value: ArraySlice<UInt8>?) {
        if let value { bulk(value) } else { null() }
    }

    /// Writes one SCAN page of a group: the next position, and the keys.
    private mutating func page(_ page: ScanPage, _ scan: ScanAction) {
        let keys = page.keys.filter { key in
            scan.isTypeMatched && scan.pattern?.matches(key.bytes) ?? true
        }
        array(2)
        bulk(String(page.next))
        array(keys.count)
        for key in keys { bulk(key.bytes) }
    }

    private mutating func list(_ sessions: [SessionView]) {
        array(sessions.count)
        for session in sessions {
            map(13)
            pair("handle", session.handle)
            pair("version", Int64(clamping: session.version))
            timestamps(
                created: session.createdAt,
                idle: session.idleExpiresAt,
                expires: session.expiresAt
            )
            pair("issued-at", session.issuedAt)
            pair("logged-in-at", session.loggedInAt)
            pair("last-used-at", session.lastTouch)
            pair("ip", session.ip)
            pair("agent", session.agent)
            pair("device", session.device)
            pair("aal", Int64(session.assurance))
            pair("policy", session.policy)
        }
    }

    // MARK: Validate

    /// Writes the reply to a validation, after any resulting log entry is committed. `now` is the
    /// leader's clock.
    package mutating func validation(
        _ validation: Validation,
        for action: ValidateAction,
        now: MachineTime
    ) {
        switch action.reply {
        case .status: status(of: validation, action.fields, now)
        case .fields:
            guard case .valid(let session) = validation.status,
                let fields = selectedFields(session, action.fields)
            else { return null() }
            self.fields(fields)
        }
    }

    private mutating func status(
        of validation: Validation,
        _ selection: FieldSelection,
        _ now: MachineTime
    ) {
        switch validation.status {
        case .valid(let session): valid(session, selection, validation, now)
        case .mismatch(let session, let mismatch, let action):
            self.mismatch(session, mismatch, action)
        case .expired: statusMap("expired")
        case .unknown: statusMap("unknown")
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

    private mutating func statusMap(_ status: String) {
        map(1)
        pair("status", status)
    }

    /// Writes a mismatch. The reply names the session only if its holder may continue after another
    /// login.
    private mutating func mismatch(
        _ session: SessionView,
        _ mismatch: Mismatch,
        _ action: Binding.Action
    ) {
        let mayStepUp = action == .stepUp
        map(mayStepUp ? 5 : 3)
        pair("status", "mismatch")
        pair("mismatch", mismatch.names)
        pair("action", action.wireName)
        guard mayStepUp else { return }
        pair("subject", session.subject)
        pair("handle", session.handle)
    }

    /// Writes a valid session as a map of ten fixed entries and up to three optional ones.
    private mutating func valid(
        _ session: SessionView,
        _ selection: FieldSelection,
        _ validation: Validation,
        _ now: MachineTime
    ) {
        let fields = selectedFields(session, selection)
        let rotatedIDLogin = validation.rotatedIDLogin
        // A rotated id in its grace period must not gain the rights of a later login.
        let login = rotatedIDLogin.map { session.login.limited(to: $0) } ?? session.login
        let isRotationDue = validation.rotatesAt.map { $0 <= now } ?? false
        let mustRotate = rotatedIDLogin != nil || isRotationDue
        let warning = validation.warning
        map(10 + (fields == nil ? 0 : 1) + (mustRotate ? 1 : 0) + (warning == nil ? 0 : 1))
        pair("status", "valid")
        pair("subject", session.subject)
        pair("handle", session.handle)
        pair("version", Int64(clamping: session.version))
        timestamps(
            created: session.createdAt,
            idle: session.idleExpiresAt,
            expires: session.expiresAt
        )
        pair("issued-at", session.issuedAt)
        pair("logged-in-at", login.at)
        pair("aal", Int64(login.assurance))
        if mustRotate { pair("rotate", 1) }
        if let warning { pair("mismatch", warning.names) }
        guard let fields else { return }
        bulk("fields")
        self.fields(fields)
    }

    private mutating func fields(_ fields: [SessionField]) {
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
