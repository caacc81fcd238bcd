// Ends sessions: logout, revoke-all, the session limit of a subject, expiry.
//
// A session's end is final. Its record becomes a tombstone under the same handle, and no command
// turns a tombstone back into a session: every command on the handle finds the tombstone first.
// After a revocation or rotation, the tombstone stays at least until the session's absolute
// timeout, after which the id would be invalid anyway.

extension StateMachine {
    mutating func apply(_ revoke: RevokeSession) -> Outcome {
        guard isStorable(revoke.note) else { return .refused(.tooLarge) }
        if let digest = revoke.digest, unexpiredRecord(revoke.handle, digest) == nil {
            return .revoked(0)
        }
        // A logout with a rotated id ends the current session.
        guard let record = liveSession(of: revoke.handle) else { return .revoked(0) }
        self.revoke(record, revoke.note, at: time)
        return .revoked(1)
    }

    mutating func apply(_ revoke: RevokeSubject) -> Outcome {
        guard isStorable(revoke.note) else { return .refused(.tooLarge) }
        let exempt = revoke.except.flatMap { liveSession(of: $0) }
        var revoked = 0
        for record in liveSessions(of: revoke.subject, hash: hash(revoke.subject)) {
            guard record != exempt else { continue }
            self.revoke(record, revoke.note, at: time)
            revoked += 1
        }
        return .revoked(revoked)
    }

    /// Ends all live sessions of a group that was restored from a backup. Returns their number.
    package mutating func revokeAllSessions(_ note: RevocationNote) -> Int {
        precondition(isStorable(note))
        var revoked = 0
        for slot in 0..<records.slots where isSession(RecordID(slot)) {
            guard let record = recordIfLive(RecordID(slot)) else { continue }
            revoke(record, note, at: time)
            revoked += 1
        }
        return revoked
    }

    /// Applies the subject's session limit. Returns the number of evicted sessions, or `nil` if the
    /// login is rejected.
    mutating func enforceCap(
        for create: CreateSession,
        under policy: SessionPolicy,
        subjectHash: UInt32
    ) -> Int? {
        let limit: Int
        let canEvict: Bool
        switch create.cap.stricter(policy.cap) {
        case .unlimited: (limit, canEvict) = (Limits.sessionsPerSubject, false)
        case .rejectAbove(let cap): (limit, canEvict) = (Int(cap), false)
        case .evictAbove(let cap): (limit, canEvict) = (Int(cap), true)
        }
        let effectiveLimit = min(limit, Limits.sessionsPerSubject)
        guard effectiveLimit > 0 else { return nil }
        let listed = subjects.sessions(of: create.subject, hash: subjectHash, in: records)
        // The list may include expired sessions, so its length is an upper bound.
        guard listed.count >= effectiveLimit else { return 0 }
        let live = liveSessions(of: create.subject, hash: subjectHash)
        let excess = live.count - effectiveLimit + 1
        guard excess > 0 else { return 0 }
        guard canEvict else { return nil }
        let note = RevocationNote(reason: Array("session limit".utf8)[...])
        for record in live.prefix(excess) { revoke(record, note, at: time) }
        counters.evicted &+= UInt64(excess)
        return excess
    }

    /// How a session ended, with the data for its tombstone.
    enum Ending {
        case expired
        case revoked(RevocationNote, at: MachineTime)
        case rotated(SuccessorLink)
    }

    /// Turns a session's record into a tombstone, or removes it if the tombstone would have expired
    /// too.
    mutating func end(_ record: RecordID, _ ending: Ending) {
        let payload = records.payload(record)
        let view = SessionView(payload: payload)
        let subject = view.subject
        subjects.remove(record, subject: subject, hash: hash(subject), in: records)
        tombstones += 1
        let endedAt: MachineTime
        let deadline: MachineTime
        switch ending {
        case .expired:
            endedAt = view.deadline
            deadline = endedAt.advanced(by: Limits.expiredGrace)
        case .revoked(_, let at):
            endedAt = at
            deadline = tombstoneDeadline(of: view, endedAt: at)
        case .rotated:
            endedAt = time
            deadline = tombstoneDeadline(of: view, endedAt: time)
        }
        report(ending, of: view, at: endedAt)
        guard deadline > time else { return removeTombstone(record) }
        let tombstone = SessionLayout.tombstone(of: payload, ending, at: endedAt)
        records.replace(record, with: tombstone, deadline: deadline)
    }

    mutating func removeTombstone(_ record: RecordID) {
        let handle = SessionLayout.handle(of: records.payload(record))
        sessions.remove(record, hash: hash(handle))
        records.remove(record)
        tombstones -= 1
    }

    mutating func revoke(_ record: RecordID, _ note: RevocationNote, at endedAt: MachineTime) {
        counters.revoked &+= 1
        end(record, .revoked(note, at: endedAt))
    }

    /// Returns when the tombstone of a revoked or rotated session expires.
    func tombstoneDeadline(of session: SessionView, endedAt: MachineTime) -> MachineTime {
        let retention = max(Limits.tombstoneFloor, policy(of: session).tombstoneRetention)
        return max(session.expiresAt, endedAt.advanced(by: retention))
    }

    private mutating func report(
        _ ending: Ending,
        of session: SessionView,
        at endedAt: MachineTime
    ) {
        let kind: SessionEvent.Kind =
            switch ending {
            case .expired: .expired
            case .revoked: .revoked
            case .rotated: .rotated
            }
        var event = SessionEvent(kind, session.handle, at: endedAt)
        event.subject = session.subject
        switch ending {
        case .expired:
            let isAbsolute = session.deadline == session.expiresAt
            event.reason = Array((isAbsolute ? "absolute" : "idle").utf8)[...]
        case .revoked(let note, _):
            event.reason = note.reason
            event.actor = note.actor
        case .rotated(let link): event.successor = link.handle
        }
        events.append(event)
    }

    /// Ends the subject's expired sessions and returns the rest, oldest id first.
    private mutating func liveSessions(
        of subject: ArraySlice<UInt8>,
        hash: UInt32
    ) -> [RecordID] {
        var live: [RecordID] = []
        for record in subjects.sessions(of: subject, hash: hash, in: records) {
            if let record = recordIfLive(record) { live.append(record) }
        }
        return live
    }

    func isStorable(_ note: RevocationNote) -> Bool {
        note.reason.count <= Limits.reasonBytes && note.actor.count <= Limits.reasonBytes
    }
}
