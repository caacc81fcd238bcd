// Checks the histories of keys and sessions with simple rules that visit each operation once or
// twice. These oracles find fewer bugs than the search in `Linearizability.swift`, but they always
// finish, and their reports are easy to read.

/// Checks a key that one client writes with increasing values and no expiry. A read must not return
/// a value older than any that was acknowledged or read before its call. Only operations that
/// completed before the first unanswered write are checked.
package enum FloorOracle {
    package static func check(
        _ history: [Operation<RegisterCall, RegisterReply>]
    ) -> Verdict {
        // A write without a reply can still take effect later and restore an older value.
        let limit = history.filter { $0.reply == nil && $0.call != .get }.map(\.callTime).min()
        let history = history.filter { $0.latestEffectTime < limit ?? .max }
        let floors = floors(in: history)
        var reads: [(callTime: UInt64, process: Int, value: UInt64)] = []
        for operation in history {
            guard operation.call == .get, case .value(let value)? = operation.reply else {
                continue
            }
            reads.append((operation.callTime, operation.process, value ?? 0))
        }
        reads.sort { $0.callTime < $1.callTime }
        var floor: UInt64 = 0
        var next = 0
        for read in reads {
            while next < floors.count, floors[next].time < read.callTime {
                floor = floors[next].value
                next += 1
            }
            if read.value < floor {
                return .broken(
                    "client \(read.process) read \(read.value) at \(read.callTime), after "
                        + "\(floor) was acknowledged or read"
                )
            }
        }
        return .valid
    }

    /// Returns the floors, sorted by time: a read called after `time` must return at least `value`.
    private static func floors(
        in history: [Operation<RegisterCall, RegisterReply>]
    ) -> [(time: UInt64, value: UInt64)] {
        var floors: [(time: UInt64, value: UInt64)] = []
        for operation in history {
            guard let returned = operation.returned, let reply = operation.reply else { continue }
            switch (operation.call, reply) {
            case (.set(let set), .ok): floors.append((returned, set.value))
            case (.get, .value(let value)): floors.append((returned, value ?? 0))
            default: break
            }
        }
        floors.sort { $0.time < $1.time }
        for index in floors.indices.dropFirst() {
            floors[index].value = max(floors[index].value, floors[index - 1].value)
        }
        return floors
    }
}

/// Checks the sessions of a subject:
/// - A login creates a session only once, unless the session may have been forgotten in between.
/// - No session is valid after its end was acknowledged or seen.
/// - No session expires before its timeouts.
package struct SessionOracle {
    private let clocks: ClockBounds
    private let rules: SessionRules

    package init(clocks: ClockBounds, rules: SessionRules) {
        self.clocks = clocks
        self.rules = rules
    }

    /// The facts that the history establishes about one session.
    private struct Evidence {
        /// When the session's end was first acknowledged or seen.
        var endObservedAt = UInt64.max
        /// When its first login was called, answered or not.
        var firstLogin = UInt64.max
        /// The first answered login: the session's creation time, and when it was answered.
        var created: (createdAt: UInt64, returned: UInt64)?
        /// The idle timeout; 0 for none.
        var idle: UInt64 = 0
        /// The absolute timeout.
        var lifetime: UInt64 = 0
        var isRenewed = false
        /// The session has, or may have, a successor under which it continues.
        var isRotated = false
        /// The reply time and call time of each successful use.
        var uses: [(returned: UInt64, callTime: UInt64)] = []

        mutating func addLogin(at time: UInt64) { firstLogin = min(firstLogin, time) }
        mutating func addEnd(at time: UInt64) { endObservedAt = min(endObservedAt, time) }
    }

    package func check(_ history: [SessionModel.Attempt]) -> Verdict {
        let ordered = history.sorted { $0.latestEffectTime < $1.latestEffectTime }
        var sessions = logins(in: history)
        for attempt in ordered {
            if let violation = collect(attempt, &sessions) { return .broken(violation) }
        }
        for attempt in ordered {
            if let violation = check(attempt, sessions) { return .broken(violation) }
        }
        return .valid
    }

    /// Finds the logins and rotations of each session. Must run first: an attempt without a reply
    /// comes last in the order of replies, and may have taken effect long before.
    private func logins(in history: [SessionModel.Attempt]) -> [Int: Evidence] {
        var sessions: [Int: Evidence] = [:]
        for attempt in history {
            switch attempt.call {
            case .create(let create):
                sessions[create.session, default: Evidence()].addLogin(at: attempt.callTime)
            case .rotate(let id, _, _): sessions[id, default: Evidence()].isRotated = true
            default: break
            }
        }
        return sessions
    }

    /// Adds an attempt to the evidence. Returns a violation if a session was created twice.
    private func collect(
        _ attempt: SessionModel.Attempt,
        _ sessions: inout [Int: Evidence]
    ) -> String? {
        if case .renew(let id, _, _) = attempt.call {
            sessions[id, default: Evidence()].isRenewed = true
        }
        guard let returned = attempt.returned, let reply = attempt.reply else { return nil }
        switch (attempt.call, reply) {
        case (.create(let create), .created(let createdAt, _)):
            var session = sessions[create.session, default: Evidence()]
            defer { sessions[create.session] = session }
            session.idle = create.idle
            session.lifetime = create.life
            let mayBeRecreation = canBeRecreated(create, session.firstLogin, returned)
            if let first = session.created {
                if first.createdAt == createdAt { return nil }
                guard mayBeRecreation else {
                    return
                        "session \(create.session) was created twice: "
                        + "\(first.createdAt), \(createdAt)"
                }
            } else {
                session.created = (createdAt, returned)
            }
            // The observed end may belong to an earlier session with this id, whose login may never
            // have been answered.
            if mayBeRecreation { session.endObservedAt = .max }
        case (.validate(let id, isUse: true), .valid):
            sessions[id, default: Evidence()].uses.append((returned, attempt.callTime))
        case (.revoke(let id), .count(1)), (.validate(let id, _), .revoked),
            (.validate(let id, _), .expired), (.renew(let id, _, _), .revoked),
            (.renew(let id, _, _), .expired):
            sessions[id, default: Evidence()].addEnd(at: returned)
        case (.revokeAll(let except), .count):
            // Count only sessions that certainly existed before the call. Skip rotated sessions,
            // because `except` may be their successor.
            for id in created(before: attempt.callTime, in: sessions) where id != except {
                sessions[id]?.addEnd(at: returned)
            }
        case (.endPolicy, .ended):
            for id in created(before: attempt.callTime, in: sessions) {
                sessions[id]?.addEnd(at: returned)
            }
        default: break
        }
        return nil
    }

    /// Returns the sessions that certainly existed at `called` and are never rotated.
    private func created(before called: UInt64, in sessions: [Int: Evidence]) -> [Int] {
        sessions.keys.sorted().filter { id in
            guard let session = sessions[id], let created = session.created else { return false }
            return created.returned < called && !session.isRotated
        }
    }

    /// Whether a delayed login may have recreated the session after the original expired and its
    /// tombstone was removed.
    private func canBeRecreated(_ create: SessionCreate, _ first: UInt64, _ latest: UInt64) -> Bool
    {
        let shortest = create.idle == 0 ? create.life : min(create.idle, create.life)
        let end = clocks.end(after: shortest, within: Window(from: first, to: latest))
        return clocks.mayHaveExpired(end.advanced(by: rules.expiredGrace), by: latest)
    }

    /// Returns a violation if the session was valid after its end, or expired too early.
    private func check(
        _ attempt: SessionModel.Attempt,
        _ sessions: [Int: Evidence]
    ) -> String? {
        switch (attempt.call, attempt.reply) {
        case (.validate(let id, _), .valid), (.renew(let id, _, _), .renewed),
            (.set(let id, _, _), .version), (.take(let id, _), .field):
            guard let session = sessions[id], session.endObservedAt < attempt.callTime else {
                return nil
            }
            return "session \(id) was valid for client \(attempt.process) at \(attempt.callTime), "
                + "after its end was acknowledged at \(session.endObservedAt)"
        case (.validate(let id, _), .expired):
            guard let session = sessions[id], !session.isRenewed, session.created != nil else {
                return nil
            }
            var from = saturatingAdd(session.firstLogin, session.lifetime)
            if session.idle > 0 {
                let lastUse = session.uses.filter { $0.returned < attempt.callTime }.map(\.callTime)
                    .max()
                from = min(from, saturatingAdd(lastUse ?? session.firstLogin, session.idle))
            }
            let end = Window(from: saturatingSubtract(from, clocks.spread), to: .max)
            guard !clocks.mayHaveExpired(end, by: attempt.latestEffectTime) else { return nil }
            return "session \(id) expired for client \(attempt.process) "
                + "at \(attempt.latestEffectTime), too early"
        default: return nil
        }
    }
}
