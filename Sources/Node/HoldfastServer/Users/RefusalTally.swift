// Counts refused attempts by kind, user and address until they are reported as events
// (`EventReports`). Unauthenticated clients control the input, so both memory use and the number of
// events must be bounded.

import StateMachine

struct RefusalTally {
    private struct Source: Hashable {
        var kind: SessionEvent.Kind
        /// The logged-in user. Names from failed logins are not recorded.
        var user: [UInt8]
        var address: [UInt8]
    }

    private var counts: [Source: UInt64] = [:]

    mutating func record(
        _ kind: SessionEvent.Kind,
        by user: [UInt8] = [],
        from address: [UInt8],
        count: UInt64 = 1
    ) {
        var source = Source(kind: kind, user: user, address: address)
        // If there are too many sources, count new ones together, without user and address.
        if counts[source] == nil, counts.count >= Limits.guessSourcesMax {
            source = Source(kind: kind, user: [], address: [])
        }
        counts[source, default: 0] &+= count
    }

    /// Returns an event for each of the most active sources, and one for all others of a kind.
    /// Resets the counts.
    mutating func take(of node: String) -> [SessionEvent] {
        let sorted = counts.sorted { left, right in
            guard left.value == right.value else { return left.value > right.value }
            // Break ties by address.
            return left.key.address.lexicographicallyPrecedes(right.key.address)
        }
        counts = [:]
        var others: [SessionEvent.Kind: UInt64] = [:]
        for (source, count) in sorted.dropFirst(Limits.refusalSourcesReported) {
            others[source.kind, default: 0] &+= count
        }
        func event(_ source: Source, _ count: UInt64, _ reason: String) -> SessionEvent {
            var event = SessionEvent(
                source.kind,
                of: Array(node.utf8)[...],
                reason: Array(reason.utf8)[...],
                by: Requester(user: source.user, address: source.address)
            )
            event.count = count
            return event
        }
        return sorted.prefix(Limits.refusalSourcesReported).map { event($0.key, $0.value, "") }
            + others.sorted { $0.key.rawValue < $1.key.rawValue }.map { kind, count in
                event(Source(kind: kind, user: [], address: []), count, "other sources")
            }
    }
}
