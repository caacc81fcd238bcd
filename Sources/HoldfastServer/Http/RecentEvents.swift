// Collects the newest events of the cluster for the dashboard, from this node's own replicas. So
// they are available without a majority, when an operator most wants to know what was changed.
//
// An event log can only be read forward. This reader keeps a position in each group, and catches up
// when the dashboard asks, in slices that leave the reactors time for clients.

import Bytes
import Commands
import Keyspace
import NIOCore
import NIOPosix
import Replica
import StateMachine

/// The newest events of all groups, newest first, in two lists: logins and logouts are so frequent
/// that they would displace all others.
struct EventLists: Sendable {
    /// Administrative changes, refused attempts, and misuse of sessions.
    private(set) var notable: [SessionEvent] = []
    /// The ordinary life of sessions.
    private(set) var routine: [SessionEvent] = []

    /// Adds the next events of one group, oldest first.
    mutating func add(_ events: [SessionEvent]) {
        Self.merge(events.filter { !$0.isRoutine }, into: &notable)
        Self.merge(events.filter(\.isRoutine), into: &routine)
    }

    private static func merge(_ events: [SessionEvent], into list: inout [SessionEvent]) {
        // The sort is stable: of two events with the same time, the later one stays in front.
        let all = Array(events.suffix(Limits.recentEventsKept).reversed()) + list
        list = Array(all.sorted { $0.time > $1.time }.prefix(Limits.recentEventsKept))
    }
}

actor RecentEvents {
    private let client: LocalClient
    /// By group: the last event that was read; `nil` before the first.
    private var positions: [EventID?]
    private var lists = EventLists()
    /// The group to read next. It is kept between requests, so that no busy group starves another.
    private var nextGroup = 0

    init(_ client: LocalClient, groupCount: Int) {
        self.client = client
        positions = Array(repeating: nil, count: groupCount)
    }

    /// Returns the lists, and whether they are complete: if time ran out, newer events are missing.
    func json() async -> JSON {
        let isComplete = await catchUp()
        return [
            "complete": .flag(isComplete), "notable": .list(lists.notable.map(\.json)),
            "routine": .list(lists.routine.map(\.json)),
        ]
    }

    private func catchUp() async -> Bool {
        let deadline = ContinuousClock.now + Limits.recentEventsTime
        var unfinished = Set(positions.indices)
        while !unfinished.isEmpty, ContinuousClock.now < deadline {
            let group = nextGroup
            nextGroup = (group + 1) % positions.count
            guard unfinished.contains(group) else { continue }
            let position = positions[group]
            guard let events = await read(group, after: position) else { return false }
            // Another request may have read the same events meanwhile.
            guard positions[group] == position else { continue }
            lists.add(events)
            positions[group] = events.last?.id ?? position
            if events.count < Limits.recentEventsPerRead { unfinished.remove(group) }
        }
        return unfinished.isEmpty
    }

    /// Returns the next events of a group; `nil` if its reactor does not answer in time.
    private func read(_ group: Int, after position: EventID?) async -> [SessionEvent]? {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let result = loop.makePromise(of: [SessionEvent]?.self)
        let timeout = loop.scheduleTask(in: TimeAmount(Limits.probeTimeout)) { result.succeed(nil) }
        defer { timeout.cancel() }
        client.withGroup(group) { local in
            local.replica.withMachine { machine in
                let limit = Limits.recentEventsPerRead
                var events = machine.events(
                    after: position,
                    limit: limit,
                    includesAdminEvents: true
                )
                // The log has dropped the position: continue at its oldest event.
                if events == nil {
                    events = machine.events(after: nil, limit: limit, includesAdminEvents: true)
                }
                result.succeed(events)
            }
        }
        return try? await result.futureResult.get()
    }
}

extension SessionEvent {
    fileprivate var isRoutine: Bool {
        [.created, .renewed, .rotated, .expired, .revoked].contains(kind)
    }

    fileprivate var json: JSON {
        func text(_ bytes: ArraySlice<UInt8>) -> JSON {
            .text(String(decoding: bytes, as: UTF8.self))
        }
        return [
            "kind": .text(kind.wireName), "at": .number(time.millisecondsSince1970),
            "subject": text(subject), "reason": text(reason), "by": text(actor), "ip": text(ip),
            "count": .number(count),
        ]
    }
}
