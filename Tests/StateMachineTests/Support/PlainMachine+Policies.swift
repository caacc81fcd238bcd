// The model of policies and misuses: a policy change checks every session at once.

import Bytes

@testable import Keyspace
@testable import StateMachine

extension PlainMachine {
    static func name(_ name: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        name.isEmpty ? bytes("default") : name
    }

    func policy(_ name: ArraySlice<UInt8>) -> SessionPolicy? {
        let name = Self.name(name)
        return policies[name]
            ?? (name == bytes("default") ? SessionPolicy(name: name, revision: 0) : nil)
    }

    func tombstoneDeadline(of session: Session) -> MachineTime {
        let tombstoneRetention =
            policies[Self.name(session.create.policy)]?.tombstoneRetention ?? .zero
        return max(session.expiresAt, time.advanced(by: max(tombstoneRetention, .seconds(600))))
    }

    static func idle(_ wanted: UInt64?, _ policy: SessionPolicy?) -> UInt64 {
        guard let most = policy?.idle?.count else { return wanted ?? 1_800_000 }
        return wanted == nil || wanted == 0 ? most : min(wanted ?? most, most)
    }

    func sessions(under name: ArraySlice<UInt8>) -> [SessionHandle] {
        entries.keys.filter { handle in
            session(handle).map { Self.name($0.create.policy) == Self.name(name) } ?? false
        }
    }

    /// Sets a policy and applies its limits to all its sessions at once.
    mutating func set(_ policy: SessionPolicy) -> Outcome {
        if let old = policies[policy.name] {
            if old == policy { return .ok }
            guard policy.overrides(old) else { return .conflict(old.revision) }
        }
        policies[policy.name] = policy
        for handle in sessions(under: policy.name) {
            guard var session = session(handle) else { continue }
            if let lifetime = policy.lifetime {
                let end = max(session.createdAt.advanced(by: lifetime), time)
                session.expiresAt = min(session.expiresAt, end)
            }
            let idle = Self.idle(session.idle, policy)
            if idle != session.idle { shorten(&session, to: idle) }
            entries[handle] = .session(session)
        }
        return .ok
    }

    /// Shortens the idle timeout. Counts unlogged uses, and ends the session neither later than
    /// before nor earlier than now.
    private func shorten(_ session: inout Session, to idle: UInt64) {
        let oldEnd = session.idleExpiresAt ?? .latest
        let unlogged = session.idle == 0 ? .max : session.granularity
        let lastUse = min(session.lastTouch.advanced(by: Milliseconds(unlogged)), time)
        session.idle = idle
        let span = Milliseconds(idle + session.granularity)
        let latest = min(max(lastUse, session.lastTouch), oldEnd.before(span))
        session.lastTouch = max(latest, time.before(span))
    }

    mutating func report(_ misuse: Misuse) {
        switch misuse.kind {
        case .mismatch:
            guard let live = liveHandle(of: misuse.handle, inGrace: true),
                var session = session(live)
            else { return }
            if policy(session.create.policy)?.binding.action == .warn { session.lastTouch = time }
            let isRecent = session.reportedAt.map { time.duration(since: $0) < .seconds(60) }
            if isRecent != true { session.reportedAt = time }
            entries[live] = .session(session)
        case .afterEnd:
            guard case .tombstone(var tombstone) = entries[misuse.handle], !tombstone.isReported,
                tombstone.link.map({ $0.graceEndsAt <= time }) ?? true
            else { return }
            tombstone.isReported = true
            entries[misuse.handle] = .tombstone(tombstone)
            guard tombstone.link != nil, let live = liveHandle(of: misuse.handle, inGrace: false),
                let session = session(live), policy(session.create.policy)?.reuse == .end
            else { return }
            _ = end(live, RevocationNote(reason: bytes("an old id was used")))
        }
    }
}

extension Milliseconds {
    static let latest = Milliseconds(.max)
}

/// Returns the shorter duration; `other` if neither is set.
func min(_ a: Milliseconds, _ b: Milliseconds, or other: Milliseconds) -> Milliseconds {
    a == .latest && b == .latest ? other : min(a, b)
}
