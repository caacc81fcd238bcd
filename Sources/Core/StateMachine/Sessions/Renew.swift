// SESSION RENEW, and touches. A touch records a use, which restarts the idle timeout. It contains
// only handles: the leader has checked the secrets in `validate` before it logs the touch, or an
// application has sent SESSION ALIVE TOUCH.

package import Bytes
package import Keyspace

/// A use of a session that also sets new timeouts.
package struct RenewSession: Equatable, Sendable {
    package var id: HashedID
    /// A new idle timeout; `nil` keeps the old one, zero removes it.
    package var idle: Milliseconds?
    /// A new absolute timeout from now; `nil` keeps the old one.
    package var lifetime: Milliseconds?

    package init(id: HashedID, idle: Milliseconds?, lifetime: Milliseconds?) {
        self.id = id
        self.idle = idle
        self.lifetime = lifetime
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(idle)
        writer.write(lifetime)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        idle = try reader.readOptionalDuration()
        lifetime = try reader.readOptionalDuration()
    }
}

/// Uses that were answered without a touch (`TouchRule`). They may be lost, late or repeated.
package struct Uses: Equatable, Sendable {
    /// No later than any of the uses, so that no session ends late.
    package var time: MachineTime
    package var handles: [SessionHandle]

    package init(time: MachineTime, handles: [SessionHandle]) {
        (self.time, self.handles) = (time, handles)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(time.millisecondsSince1970)
        writer.writeCount(handles.count)
        for handle in handles { writer.write(handle) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        time = MachineTime(millisecondsSince1970: try reader.readUInt64())
        handles = try reader.readHandles()
    }
}

extension StateMachine {
    /// Restarts a session's idle timeout, and sets new timeouts if the request has any. The policy
    /// caps both timeouts.
    mutating func apply(_ renew: RenewSession) -> Outcome {
        withLiveSession(renew.id) { $0.renew($1, renew) }
    }

    private mutating func renew(_ record: RecordID, _ renew: RenewSession) -> Outcome {
        guard renew.lifetime != .zero else { return .refused(.zeroLifetime) }
        var payload = records.payload(record)
        let old = SessionView(payload: payload)
        guard !old.hasRefreshTokens else { return .refused(.hasRefreshToken) }
        let policy = policy(of: old)
        payload.setWord(time.millisecondsSince1970, at: SessionLayout.lastTouch)
        if let idle = renew.idle {
            payload.setWord(policy.touchRule(for: idle).word, at: SessionLayout.idle)
        }
        if let lifetime = renew.lifetime {
            let end = policy.end(for: lifetime, from: time, created: old.createdAt)
            payload.setWord(end.millisecondsSince1970, at: SessionLayout.expiresAt)
        }
        let view = SessionView(payload: payload)
        store(view, in: record)
        if renew.lifetime != nil { extendPredecessors(of: view) }
        if view.hasMovedDeadline(from: old) {
            events.append(SessionEvent(.renewed, of: view, at: time))
        }
        return .renewed(view.info)
    }

    /// Restarts the idle timeout of each live session in `handles`.
    mutating func touch(_ handles: [SessionHandle]) -> Outcome {
        var touched = 0
        for handle in handles {
            guard let record = usableSession(of: handle) else { continue }
            touch(record, at: time)
            touched += 1
        }
        counters.touched &+= UInt64(touched)
        return .touched(touched)
    }

    /// Restarts idle timeouts from the time of the batch, but shortens none.
    mutating func apply(_ uses: Uses) -> Outcome {
        let use = min(uses.time, time)
        for handle in uses.handles {
            guard let record = usableSession(of: handle),
                SessionView(payload: records.payload(record)).lastTouch < use
            else { continue }
            touch(record, at: use)
        }
        return .ok
    }

    /// Restarts the idle timeout of a session, up to its absolute deadline.
    mutating func touch(_ record: RecordID, at use: MachineTime) {
        let view = SessionView(payload: records.payload(record))
        guard view.countsUses else { return }
        let idleEnd = view.touchRule.deadline(lastTouch: use) ?? .latest
        let deadline = min(idleEnd, view.expiresAt, view.seed?.until ?? .latest)
        let word = use.millisecondsSince1970
        records.setWord(word, at: SessionLayout.lastTouch, of: record, deadline: deadline)
    }
}
