// Parses `SESSION EVENTS`, which reads session events starting at a cursor.
//
//     SESSION EVENTS * [AFTER cursor] [COUNT n]
//     HOLDFAST EVENTS [AFTER cursor] [COUNT n]     includes administrative events
//     HOLDFAST LOG command                         between nodes: records such an event
//
// Each group has its own events. The node that receives the request asks all groups and returns one
// cursor for the next read. Between nodes the command ends with `SLOT n`, and the cursor is a
// position in that slot's group alone.

import Bytes
import HoldfastWire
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
    /// After this event.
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

/// A request for the events of one group.
package struct EventsAction: Sendable {
    package var position: EventPosition
    package var count: Int
    /// Whether to include administrative events.
    package var includesAdminEvents: Bool

    package init(position: EventPosition, count: Int, includesAdminEvents: Bool) {
        self.position = position
        self.count = count
        self.includesAdminEvents = includesAdminEvents
    }
}

extension RequestReader {
    func events(_ frame: RequestFrame) throws(RequestError) -> Operation {
        guard frame.equals(2, "*") else {
            throw RequestError("ERR events can only be read for all subjects: SESSION EVENTS * ...")
        }
        return try events(frame, from: 3, includesAdminEvents: false)
    }

    func allEvents(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try events(frame, from: 2, includesAdminEvents: true)
    }

    /// Parses `HOLDFAST LOG`. Its argument is a state machine command in base64url, which another
    /// node has already checked. The command goes to the group of slot 0.
    func logEvent(_ frame: RequestFrame) throws(RequestError) -> Operation {
        do throws(DecodeError) {
            guard let bytes = Base64URL.decode(frame.bytes(2)) else {
                throw .invalid("not base64url")
            }
            var reader = ByteReader(bytes[...])
            let command = try Command(from: &reader)
            try reader.expectEnd()
            switch command {
            case .audited, .report:
                return .keyed(slot: 0, action: .write(command, .okOrPolicyConflict))
            default: throw .invalid("not a command that records an event")
            }
        } catch {
            throw RequestError("ERR HOLDFAST LOG is for nodes: \(error)")
        }
    }

    private func events(
        _ frame: RequestFrame,
        from first: Int,
        includesAdminEvents: Bool
    ) throws(RequestError) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        var cursorText = "0"
        var count = RequestBounds.eventsDefault
        for index in stride(from: first, to: end, by: 2) {
            guard index + 1 < end else { throw .syntax }
            if frame.equals(index, "AFTER") {
                cursorText = frame.string(index + 1)
            } else if frame.equals(index, "COUNT") {
                let requested = try integer(frame, index + 1)
                guard requested > 0 else { throw RequestError("ERR COUNT must be above 0") }
                count = min(Int(clamping: requested), Limits.eventsPerRead)
            } else {
                throw .syntax
            }
        }
        let invalid = RequestError(
            "ERR invalid cursor; start with 0, or with $ for new events only"
        )
        guard let slot else {
            guard let cursor = EventCursor(cursorText) else { throw invalid }
            return .multiGroup(
                .events(cursor, count: count, includesAdminEvents: includesAdminEvents)
            )
        }
        guard let position = EventPosition(cursorText) else { throw invalid }
        let action = EventsAction(
            position: position,
            count: count,
            includesAdminEvents: includesAdminEvents
        )
        return .keyed(slot: slot, action: .read(.events(action)))
    }
}
