// The positions of a reader of events, and their text forms.

package import StateMachine

extension EventID {
    /// Parses `index-ordinal`: a log index, and the number of the event within that entry.
    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let index = UInt64(parts[0]), let ordinal = UInt32(parts[1]) else {
            return nil
        }
        self.init(index: index, ordinal: ordinal)
    }

    package var text: String { "\(index)-\(ordinal)" }

    /// A position beyond all possible events. Reading from it reports missed events.
    fileprivate static let unreachable = EventID(index: .max, ordinal: 0)
}

/// A reader's position in the events of one group.
package enum EventPosition: Equatable, Sendable {
    /// Before the oldest event that is kept.
    case start
    /// After the newest event: only later events are returned.
    case end
    case after(EventID)

    package init?(_ text: String) {
        switch text {
        case "0": self = .start
        case "$": self = .end
        default:
            guard let id = EventID(text) else { return nil }
            self = .after(id)
        }
    }

    package var text: String {
        switch self {
        case .start: "0"
        case .end: "$"
        case .after(let id): id.text
        }
    }
}

/// A reader's position in all groups. As text it is `0`, `$`, or the cluster's number and one event
/// id per group: `c5d1f0a97b3e2468.120-0.98-2`.
package enum EventCursor: Equatable, Sendable {
    case start
    case end
    /// After the given event in each group of cluster number `cluster`. A cluster restored from a
    /// backup has a different number, because its log diverges from the original.
    case after([EventID], cluster: UInt64)

    /// Returns `nil` if the text is not a valid cursor.
    package init?(_ text: String) {
        if text == "0" || text == "$" {
            self = text == "0" ? .start : .end
            return
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count > 1, let name = parts.first, name.first == "c",
            let cluster = UInt64(name.dropFirst(), radix: 16)
        else { return nil }
        let ids = parts.dropFirst().compactMap { EventID($0) }
        guard ids.count == parts.count - 1 else { return nil }
        self = .after(ids, cluster: cluster)
    }

    package var text: String {
        switch self {
        case .start: "0"
        case .end: "$"
        case .after(let ids, let cluster):
            (["c" + String(cluster, radix: 16)] + ids.map(\.text)).joined(separator: ".")
        }
    }

    /// Returns the position in one group. A cursor from a different cluster yields `unreachable`,
    /// so the read reports missed events.
    package func position(
        of group: Int,
        groupCount: Int,
        cluster localCluster: UInt64
    ) -> EventPosition {
        switch self {
        case .start: return .start
        case .end: return .end
        case .after(let ids, let cluster):
            let isFromThisCluster = cluster == localCluster && ids.count == groupCount
            return .after(isFromThisCluster ? ids[group] : .unreachable)
        }
    }
}
