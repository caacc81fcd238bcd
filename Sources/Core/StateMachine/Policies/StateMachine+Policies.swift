// Sets policies, ends all sessions of a policy, and runs the sweep: an incremental pass over all
// records that applies such a change to existing sessions (see `PolicyTable`).

import Keyspace

extension StateMachine {
    func policy(of session: SessionView) -> SessionPolicy {
        // The fallback is never used: the policy existed when the session was created, and policies
        // are never removed.
        policies.policy(named: session.policy) ?? .builtIn
    }

    /// Sets a policy. If the stored policy supersedes it, returns `conflict` with the stored
    /// revision.
    mutating func set(_ policy: SessionPolicy) -> Outcome {
        let existing = policies.record(named: policy.name)
        if let existing {
            if existing.policy == policy { return .ok }
            guard policy.overrides(existing.policy) else {
                return .conflict(existing.policy.revision)
            }
        }
        guard sweep == nil else { return .refused(.policyChangeInProgress) }
        var record = existing ?? PolicyRecord(policy: policy, changedAt: time)
        record.policy = policy
        record.policy.name = Array(policy.name)[...]
        record.changedAt = time
        guard policies.set(record, at: level) else { return .refused(.tooManyPolicies) }
        beginSweep()
        return .ok
    }

    /// Ends all existing sessions of a policy. A retry of the latest such request has no effect.
    mutating func apply(_ end: EndPolicy) -> Outcome {
        guard isStorable(end.note) else { return .refused(.tooLarge) }
        guard let policy = policies.policy(named: end.name) else { return .refused(.unknownPolicy) }
        var record =
            policies.record(named: end.name) ?? PolicyRecord(policy: policy, changedAt: time)
        if end.request != nil, record.endRequest == end.request { return .ok }
        guard sweep == nil else { return .refused(.policyChangeInProgress) }
        record.endedBelowSequence = nextSequence
        record.endedAt = time
        record.note = end.note.copied
        record.endRequest = end.request
        guard policies.set(record, at: level) else { return .refused(.tooManyPolicies) }
        beginSweep()
        return .ok
    }

    /// Starts a sweep. In a small group it completes immediately.
    mutating func beginSweep() {
        sweep = 0
        continueSweep()
    }

    /// Applies policies to the next records, if a sweep is running.
    mutating func continueSweep() {
        guard let first = sweep else { return }
        let end = min(Int(first) + Limits.sweepStepsPerEntry, records.slots)
        // Rotations below level 3 have left their secrets; the step to that level starts a sweep.
        let isErasing = level.has(.erasedSecrets)
        for slot in Int(first)..<max(end, Int(first)) {
            applyPolicy(to: RecordID(slot))
            if isErasing { scheduleErasure(in: RecordID(slot)) }
            sweep = RecordID(slot + 1)
        }
        if end == records.slots { sweep = nil }
    }

    /// Returns what the sweep will do with a record that it has not reached, or the end of its
    /// parent.
    private func pendingVerdict(on record: RecordID, _ payload: [UInt8]) -> PolicyVerdict {
        guard payload.first == RecordKind.session.rawValue else { return .unchanged }
        let session = SessionView(payload: payload)
        if session.isChild, let verdict = verdict(onChild: session) { return verdict }
        guard let sweep, record >= sweep else { return .unchanged }
        return policies.verdict(on: session)
    }

    /// Applies the policy to a session that the sweep has not reached, before any other change.
    mutating func applyPolicy(to record: RecordID) {
        switch pendingVerdict(on: record, records.payload(record)) {
        case .unchanged: break
        case .clamped(let payload): store(SessionView(payload: payload), in: record)
        case .ended(let note, let time): revoke(record, note, at: time)
        }
    }

    /// Whether the record is a session. Returns `false` for a tombstone, a value or a free slot.
    func isSession(_ record: RecordID) -> Bool {
        records.payload(record).first == RecordKind.session.rawValue
    }

    /// Returns the session with any pending policy change applied; `nil` if it has ended.
    func liveView(_ record: RecordID) -> SessionView? {
        guard let payload = visiblePayload(record), payload.first == RecordKind.session.rawValue
        else {
            return nil
        }
        let view = SessionView(payload: payload)
        return view.deadline > time ? view : nil
    }

    /// Returns the payload with any pending policy change applied; `nil` for an expired tombstone.
    func visiblePayload(_ record: RecordID) -> [UInt8]? {
        let payload = records.payload(record)
        switch pendingVerdict(on: record, payload) {
        case .unchanged:
            let isTombstone = payload.first == RecordKind.tombstone.rawValue
            return isTombstone && isExpired(record) ? nil : payload
        case .clamped(let payload): return payload
        case .ended(let note, let endedAt):
            let end = tombstoneDeadline(of: SessionView(payload: payload), endedAt: endedAt)
            guard end > time else { return nil }
            return SessionLayout.tombstone(
                of: payload,
                .revoked(note, at: endedAt),
                at: endedAt,
                retention: storedRetention(of: SessionView(payload: payload))
            )
        }
    }
}
