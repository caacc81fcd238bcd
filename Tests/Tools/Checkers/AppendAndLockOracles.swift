// Oracles for two workloads: an append-only list, and a lock with fencing numbers. Each checks a
// recorded history against fixed invariants. Unlike the search in `Linearizability.swift`, an
// oracle compares each pair of operations at most once and always finishes.

package enum AppendCall: Hashable, Sendable {
    /// Each value is appended by only one call.
    case append(UInt64)
    case read
}

package enum AppendReply: Hashable, Sendable {
    case appended
    /// The server replied that the value was not appended.
    case refused
    case list([UInt64])
}

/// Checks that a list contains every acknowledged value exactly once, in an order consistent with
/// real time, and no refused value. A later read must never return a shorter list.
package enum AppendOracle {
    package typealias Attempt = Operation<AppendCall, AppendReply>

    package static func check(_ history: [Attempt]) -> Verdict {
        var appends: [UInt64: Attempt] = [:]
        var reads: [(attempt: Attempt, list: [UInt64])] = []
        for attempt in history {
            switch (attempt.call, attempt.reply) {
            case (.append(let value), _): appends[value] = attempt
            case (.read, .list(let list)?): reads.append((attempt, list))
            default: break
            }
        }
        let longest = reads.map(\.list).max { $0.count < $1.count } ?? []
        if let violation = checkOrder(of: longest, appends) { return .broken(violation) }
        for (read, list) in reads where !longest.starts(with: list) {
            return .broken(
                "client \(read.process) read \(list), which is not a prefix of \(longest)"
            )
        }
        return checkCompleteness(reads.map { ($0.attempt, $0.list.count) }, longest, appends)
    }

    /// Returns a violation if a value was never sent, appears twice, was refused, or precedes a
    /// value that was acknowledged before it was sent.
    private static func checkOrder(of list: [UInt64], _ appends: [UInt64: Attempt]) -> String? {
        var seen: Set<UInt64> = []
        // Among the values later in the list, the one that was acknowledged first.
        var successor: (value: UInt64, replyTime: UInt64) = (0, .max)
        for value in list.reversed() {
            guard let append = appends[value] else {
                return "\(value) is in the list, but no client appended it"
            }
            guard seen.insert(value).inserted else { return "\(value) was appended twice" }
            if append.reply == .refused { return "\(value) is listed, but its append was refused" }
            if successor.replyTime < append.callTime {
                return "\(value) precedes \(successor.value) in the list, but was sent after "
                    + "\(successor.value) was acknowledged"
            }
            if append.latestEffectTime < successor.replyTime {
                successor = (value, append.latestEffectTime)
            }
        }
        return nil
    }

    /// Checks that a read contains everything acknowledged, or read, before its call.
    private static func checkCompleteness(
        _ reads: [(attempt: Attempt, count: Int)],
        _ longest: [UInt64],
        _ appends: [UInt64: Attempt]
    ) -> Verdict {
        let indexes = Dictionary(uniqueKeysWithValues: longest.enumerated().map { ($1, $0) })
        // A read called after `time` must return at least `count` values.
        var lowerBounds = reads.map { (time: $0.attempt.latestEffectTime, count: $0.count) }
        for (value, append) in appends where append.reply == .appended {
            // An acknowledged value that no read returned must come after the longest list.
            lowerBounds.append((append.latestEffectTime, (indexes[value] ?? longest.count) + 1))
        }
        lowerBounds.sort { $0.time < $1.time }
        var lowerBound = 0
        var next = 0
        for (read, count) in reads.sorted(by: { $0.attempt.callTime < $1.attempt.callTime }) {
            while next < lowerBounds.count, lowerBounds[next].time < read.callTime {
                lowerBound = max(lowerBound, lowerBounds[next].count)
                next += 1
            }
            guard count < lowerBound else { continue }
            return .broken(
                "client \(read.process) read \(count) values at \(read.callTime), after "
                    + "\(lowerBound) were acknowledged or read"
            )
        }
        return .valid
    }
}

package enum LockCall: Hashable, Sendable {
    /// Requests the lock for `lease` nanoseconds.
    case lock(lease: UInt64)
    case unlock(fence: UInt64)
}

package enum LockReply: Hashable, Sendable {
    case granted(fence: UInt64)
    /// Another client holds the lock.
    case held
    /// Whether the call released the lock.
    case unlocked(Bool)
}

/// Checks that each grant has a larger fencing number (fencing token) than all previous grants, and
/// that no two leases overlap.
package struct LockOracle {
    package typealias Attempt = Operation<LockCall, LockReply>

    private let clocks: ClockBounds

    package init(clocks: ClockBounds) { self.clocks = clocks }

    private struct Grant {
        var fence: UInt64
        var attempt: Attempt
        /// The earliest time at which the lease can have ended.
        var end: UInt64
    }

    package func check(_ history: [Attempt]) -> Verdict {
        // When the first unlock was sent, for each fencing number.
        var firstUnlockTimes: [UInt64: UInt64] = [:]
        for attempt in history {
            guard case .unlock(let fence) = attempt.call else { continue }
            firstUnlockTimes[fence] = min(firstUnlockTimes[fence] ?? .max, attempt.callTime)
        }
        var grants: [Grant] = []
        for attempt in history {
            guard case .lock(let lease) = attempt.call, case .granted(let fence)? = attempt.reply
            else { continue }
            // The lease starts no earlier than the request, but clock error can end it early.
            let leaseEnd = saturatingSubtract(saturatingAdd(attempt.callTime, lease), clocks.spread)
            let end = min(leaseEnd, firstUnlockTimes[fence] ?? .max)
            grants.append(Grant(fence: fence, attempt: attempt, end: end))
        }
        grants.sort { $0.fence < $1.fence }
        // Of the grants with smaller fencing numbers, the one that was requested last.
        var lastRequested: Grant?
        for (previous, grant) in zip(grants, grants.dropFirst()) {
            if previous.fence == grant.fence { return violation(grant, "was granted twice") }
            if previous.attempt.callTime > lastRequested?.attempt.callTime ?? 0 {
                lastRequested = previous
            }
            if let lastRequested, grant.attempt.latestEffectTime < lastRequested.attempt.callTime {
                return violation(
                    lastRequested,
                    "was granted after the larger number \(grant.fence)"
                )
            }
            if grant.attempt.latestEffectTime < previous.end {
                return violation(grant, "was granted during the lease of number \(previous.fence)")
            }
        }
        return .valid
    }

    private func violation(_ grant: Grant, _ problem: String) -> Verdict {
        .broken("fencing number \(grant.fence) of client \(grant.attempt.process) \(problem)")
    }
}
