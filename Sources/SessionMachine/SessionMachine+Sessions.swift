// Creates, touches and renews sessions, and looks them up for the other commands.
//
// A session id consists of a handle, which locates the session, and a secret. Create and renew
// carry the digest of the secret. A wrong digest gets the same reply as an unknown handle, except
// that a create reports the handle as taken. A touch carries only handles: the leader has checked
// the secrets in `validate` before it logs the touch.

import Bytes

extension SessionMachine {
    /// Creates a session. A retry returns the session that the first attempt created.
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
            report(.limitReached, create)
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
        report(.created, create)
        return .created(view.info, evicted: evicted)
    }

    private mutating func report(_ kind: SessionEvent.Kind, _ create: CreateSession) {
        var event = SessionEvent(kind, create.handle, at: time)
        event.subject = create.subject
        event.ip = create.ip
        events.append(event)
    }

    /// Returns the policy of a session.
    func policy(of session: SessionView) -> SessionPolicy {
        // Not `nil`: the policy existed at the login, and policies are never removed.
        policies.policy(named: session.policy) ?? .builtIn
    }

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

    /// Restarts a session's idle timeout, and sets new timeouts if the request has any. The policy
    /// caps both timeouts.
    mutating func apply(_ renew: RenewSession) -> Outcome {
        withLiveSession(renew.handle, renew.digest) { $0.renew($1, renew) }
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

    /// Returns the record of `handle`, session or tombstone, even if expired.
    func storedRecord(_ handle: SessionHandle, hash: UInt32) -> RecordID? {
        for entry in sessions.candidates(for: hash) where entry.hash == hash {
            if SessionLayout.hasHandle(records.payload(entry.record), handle) {
                return entry.record
            }
        }
        return nil
    }

    /// Looks up `handle`, first expiring its record if due. Returns a live session, a tombstone or
    /// `nil`.
    mutating func unexpiredRecord(_ handle: SessionHandle, hash: UInt32) -> RecordID? {
        guard let record = storedRecord(handle, hash: hash) else { return nil }
        // A pending policy change can end the session, and even free its record.
        applyPolicy(to: record)
        guard !records.isFree(record) else { return nil }
        guard isExpired(record) else { return record }
        expireIfDue(record)
        // The session is now a tombstone, or removed if the tombstone would have expired too.
        return storedRecord(handle, hash: hash)
    }

    /// Like `unexpiredRecord(_:hash:)`, but returns `nil` unless the secret's digest matches.
    mutating func unexpiredRecord(
        _ handle: SessionHandle,
        _ digest: SecretDigest
    ) -> RecordID? {
        guard let record = unexpiredRecord(handle, hash: hash(handle)),
            SessionLayout.digest(of: records.payload(record)) == digest
        else { return nil }
        return record
    }

    /// Applies `command` to the live session with this handle and secret or, in the grace period of
    /// a rotated id, to its successor. Without one, returns `sessionNotFound` or `ended`.
    mutating func withLiveSession(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        _ command: (inout SessionMachine, RecordID) -> Outcome
    ) -> Outcome {
        guard let record = unexpiredRecord(handle, digest) else { return .sessionNotFound }
        guard records.kind(record) == .tombstone else { return command(&self, record) }
        let tombstone = TombstoneView(payload: records.payload(record))
        guard let live = liveSuccessor(inGrace: tombstone) else { return .ended(tombstone.end) }
        return command(&self, live)
    }

    /// Returns the live successor of a rotated id during its grace period.
    private mutating func liveSuccessor(inGrace tombstone: TombstoneView) -> RecordID? {
        guard let link = tombstone.link, link.graceEndsAt > time else { return nil }
        return liveSuccessor(of: link)
    }

    /// Returns the live session that a handle may use: its own or, in the grace period, its
    /// successor.
    mutating func usableSession(of handle: SessionHandle) -> RecordID? {
        guard let record = unexpiredRecord(handle, hash: hash(handle)) else { return nil }
        guard records.kind(record) == .tombstone else { return record }
        return liveSuccessor(inGrace: TombstoneView(payload: records.payload(record)))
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
        touchRecord(record, deadline: deadline)
    }

    private mutating func touchRecord(_ record: RecordID, deadline: MachineTime) {
        let now = time.millisecondsSince1970
        records.setWord(now, at: SessionLayout.lastTouch, of: record, deadline: deadline)
    }

    /// Returns the result of a create whose handle is in use.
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
}
