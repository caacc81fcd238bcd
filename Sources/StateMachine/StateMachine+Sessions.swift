// Creates, touches and renews sessions. A touch records a use, which restarts the idle timeout.
//
// A session id consists of a handle, which locates the session, and a secret. The create and renew
// commands contain the digest of the secret. A wrong digest gets the same reply as an unknown
// handle, except that a create reports the handle as taken. A touch contains only handles: the
// leader has checked the secrets in `validate` before it logs the touch.
//
// An ended session leaves a tombstone under its handle. Until that expires, a retry of the create
// cannot revive the session. `StateMachine+Lookup.swift` finds the record for a handle.

import Bytes

extension StateMachine {
    // MARK: Create

    /// Creates a session. A retry returns the session that the first attempt created, or `ended` if
    /// that session has ended or was rotated.
    mutating func apply(_ create: CreateSession) -> Outcome {
        guard isStorable(create) else { return .refused(.tooLarge) }
        guard create.lifetime != .zero else { return .refused(.zeroLifetime) }
        let handleHash = hash(create.handle)
        if let existing = unexpiredRecord(create.handle, hash: handleHash) {
            return outcomeForExistingHandle(create, existing)
        }
        guard let policy = policies.policy(named: create.policy) else {
            return .refused(.unknownPolicy)
        }
        let missing = policy.missing(in: create)
        guard missing.isEmpty else { return .refused(.bindingValueMissing(missing)) }
        guard !records.isFull else { return .refused(.recordLimitReached) }
        let subjectHash = hash(create.subject)
        guard let evicted = enforceCap(for: create, under: policy, subjectHash: subjectHash) else {
            recordEvent(.limitReached, create)
            return .limitReached
        }
        let payload = SessionLayout.payload(
            of: create,
            under: policy,
            at: time,
            sequence: nextSequence
        )
        let view = SessionView(payload: payload)
        let record = records.insert(payload, deadline: view.deadline)
        sessions.insert(record, hash: handleHash)
        subjects.append(record, subject: create.subject, hash: subjectHash, in: records)
        nextSequence += 1
        counters.created &+= 1
        recordEvent(.created, create)
        return .created(view.info, evicted: evicted)
    }

    /// Returns the result of a create whose handle is in use: by the first attempt of the same
    /// request, or by another session.
    private func outcomeForExistingHandle(_ create: CreateSession, _ record: RecordID) -> Outcome {
        let payload = records.payload(record)
        guard SessionLayout.digest(of: payload) == create.digest else { return .handleTaken }
        guard records.kind(record) == .session else {
            return .ended(TombstoneView(payload: payload).end)
        }
        let view = SessionView(payload: payload)
        guard view.subject == create.subject else { return .handleTaken }
        return .created(view.info, evicted: 0)
    }

    private func isStorable(_ create: CreateSession) -> Bool {
        create.subject.count <= Limits.subjectBytes
            && create.fields.count <= Limits.fields
            && SessionLayout.variableBytes(of: create) <= Limits.sessionBytes
    }

    private mutating func recordEvent(_ kind: SessionEvent.Kind, _ create: CreateSession) {
        var event = SessionEvent(kind, create.handle, at: time)
        event.subject = create.subject
        event.ip = create.ip
        events.append(event)
    }

    // MARK: Touch

    /// Restarts the idle timeout of each live session in `handles`.
    mutating func touch(_ handles: [SessionHandle]) -> Outcome {
        var touched = 0
        for handle in handles {
            guard let record = usableSession(of: handle) else { continue }
            touch(record)
            touched += 1
        }
        counters.touched &+= UInt64(touched)
        return .touched(touched)
    }

    /// Restarts the idle timeout of a session, up to its absolute deadline.
    mutating func touch(_ record: RecordID) {
        let view = SessionView(payload: records.payload(record))
        let deadline: MachineTime
        if let idle = view.idle {
            deadline = min(TouchRule.deadline(lastTouch: time, idle: idle), view.expiresAt)
        } else {
            deadline = view.expiresAt
        }
        setLastTouch(record, deadline: deadline)
    }

    private mutating func setLastTouch(_ record: RecordID, deadline: MachineTime) {
        let now = time.millisecondsSince1970
        records.setWord(now, at: SessionLayout.lastTouch, of: record, deadline: deadline)
    }

    // MARK: Renew

    /// Restarts a session's idle timeout, and sets new timeouts if the request has any. The policy
    /// caps both timeouts.
    mutating func apply(_ renew: RenewSession) -> Outcome {
        withLiveSession(renew.handle, renew.digest) { machine, record in
            machine.renew(record, renew)
        }
    }

    private mutating func renew(_ record: RecordID, _ renew: RenewSession) -> Outcome {
        guard renew.lifetime != .zero else { return .refused(.zeroLifetime) }
        var payload = records.payload(record)
        let old = SessionView(payload: payload)
        let policy = policy(of: old)
        payload.setWord(time.millisecondsSince1970, at: SessionLayout.lastTouch)
        if let idle = renew.idle {
            payload.setWord(policy.idle(for: idle).count, at: SessionLayout.idle)
        }
        if let lifetime = renew.lifetime {
            let end = policy.end(for: lifetime, from: time, created: old.createdAt)
            payload.setWord(end.millisecondsSince1970, at: SessionLayout.expiresAt)
        }
        let view = SessionView(payload: payload)
        records.replace(record, with: payload, deadline: view.deadline)
        if renew.lifetime != nil { extendPredecessors(of: view) }
        if view.hasMovedDeadline(from: old) {
            var event = SessionEvent(.renewed, view.handle, at: time)
            event.subject = view.subject
            events.append(event)
        }
        return .renewed(view.info)
    }
}
