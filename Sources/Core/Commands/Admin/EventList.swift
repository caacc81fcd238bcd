// Sorts the newest events into the lists of the dashboard. `HOLDFAST RECENT` reads one group's.

import Bytes
package import HoldfastWire
import Keyspace
package import StateMachine

extension CommandTable {
    static let recentEvents: [CommandRow] = [
        .init(
            "HOLDFAST RECENT slot",
            "Returns the newest events of one group, for the dashboard.",
            .node,
            RequestReader.recentEvents
        )
    ]
}

extension RequestReader {
    func recentEvents(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let read: @Sendable (StateMachine) -> RESPValue = { [applications] in
            EventList.all(in: $0, of: applications)
        }
        return .keyed(slot: try slot(frame, 2), action: .read(read, over: .events))
    }
}

/// A list of the dashboard. There are several, so that frequent events do not displace rare ones.
package enum EventList: String, CaseIterable, Sendable {
    /// Signs of a theft.
    case suspicious
    /// Administrative changes, and refusals of the cluster's users.
    case changes
    /// Events that honest users cause too: moves, new devices, stale cookies and session limits.
    case notices
    /// The ordinary life of sessions.
    case routine

    /// Maximum rows of a list; in `suspicious`, of each kind.
    package static let rowsMax = 50
    /// The events of each sign that are read in a group. A session may repeat one every minute.
    private static let suspiciousEventsMax = 1_000

    private init(_ topic: EventTopic) {
        switch topic.kind {
        case .created, .renewed, .rotated, .expired, .revoked: self = .routine
        case .twoPlaces, .mismatch, .idsGuessed: self = .suspicious
        case _ where topic.isReuse: self = .suspicious
        default: self = topic.kind.isSessionEvent ? .notices : .changes
        }
    }

    /// Returns a map with the rows of each list, newest first.
    package static func all(in machine: StateMachine, of applications: ApplicationTable)
        -> RESPValue
    {
        .map(
            allCases.map {
                RESPPair(key: .text($0.rawValue), value: .array($0.rows(machine, applications)))
            }
        )
    }

    /// Returns the first rows that fit into this list.
    package func trimmed<Row>(_ rows: [Row], kind: (Row) -> String?) -> [Row] {
        guard self == .suspicious else { return Array(rows.prefix(Self.rowsMax)) }
        var counts: [String?: Int] = [:]
        return rows.filter { row in
            let name = kind(row)
            counts[name, default: 0] += 1
            return counts[name, default: 0] <= Self.rowsMax
        }
    }

    private func rows(_ machine: StateMachine, _ applications: ApplicationTable) -> [RESPValue] {
        let topics = EventTopic.all.filter { EventList($0) == self }
        guard self == .suspicious else {
            return machine.newestEvents(limit: Self.rowsMax, of: topics)
                .map { .map($0.row(applications, machine.dateOffset)) }
        }
        // A flood of guesses or mismatches must not hide the other signs.
        let events = topics.flatMap {
            machine.newestEvents(limit: Self.suspiciousEventsMax, of: [$0])
        }
        .sorted { $0.id > $1.id }
        // FORGET leaves events without a subject. An operator can do nothing about them.
        let named = events.filter { !$0.subject.isEmpty || !$0.ip.isEmpty }
        let signs = trimmed(Self.withoutRepeats(named)) { $0.kind.wireName }
        var states = machine.liveness(of: signs.map(\.handle), in: nil, now: .zero)[...]
        return signs.map { event in
            // The handle by which the session can be ended. After very long chains of rotations the
            // last states are missing, and those sessions may live.
            let session: RESPValue =
                switch states.popFirst() {
                case .alive(let current, _, _): .handle(current)
                case .ended: .null
                case .expiring, nil: event.kind.isSessionEvent ? .handle(event.handle) : .null
                }
            return .map(event.row(applications, machine.dateOffset) + [.init("session", session)])
        }
    }

    /// Keeps the first event of each kind and session, or guessing address, with the count of all.
    private static func withoutRepeats(_ events: [SessionEvent]) -> [SessionEvent] {
        struct Source: Hashable {
            let kind: SessionEvent.Kind
            let handle: SessionHandle
            let address: ArraySlice<UInt8>
        }
        var kept: [SessionEvent] = []
        var indices: [Source: Int] = [:]
        for var event in events {
            let address = event.kind.isSessionEvent ? [] : event.ip
            let source = Source(kind: event.kind, handle: event.handle, address: address)
            event.count = max(event.count, 1)
            if let index = indices[source] {
                kept[index].count &+= event.count
            } else {
                indices[source] = kept.count
                kept.append(event)
            }
        }
        return kept
    }
}

extension SessionEvent {
    fileprivate func row(_ applications: ApplicationTable, _ offset: DateOffset) -> [RESPPair] {
        [
            .init("kind", .text(kind.wireName)), .init("at", .date(of: time, by: offset)),
            .init("subject", .bulk(subject)), .init("reason", .bulk(reason)),
            .init("by", .bulk(actor)), .init("ip", .bulk(ip)), .init("count", .number(count)),
        ] + incidentPairs + applications.pair(naming: owner)
    }
}
