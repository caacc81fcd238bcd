// Collects the newest events of the cluster for the dashboard, from the leaders of the groups. If a
// leader does not answer, this node's replica is read: without a majority, an operator most wants
// to know what was changed.
//
// It must never keep an event between requests: the event would outlive FORGET and the age limit.

import Bytes
import ClusterStatus
import Commands
import HoldfastWire
import HttpPort
import NIOCore
import NIOPosix
import NodeCore
import Replica
import Routing
import StateMachine

/// The newest events of several groups, newest first.
struct EventLists: Sendable {
    private(set) var rows: [EventList: [RESPValue]] = [:]
    /// The groups whose events are lacking.
    var missingCount = 0
    /// The groups whose events are from this node's replica, which may be behind.
    var unconfirmedCount = 0

    /// Adds a reply of `HOLDFAST RECENT`.
    mutating func add(_ reply: RESPValue) {
        for list in EventList.allCases {
            if case .array(let more) = ReplyFields(reply)[list.rawValue] { add(more, to: list) }
        }
    }

    mutating func merge(_ other: EventLists) {
        for (list, more) in other.rows { add(more, to: list) }
        missingCount += other.missingCount
        unconfirmedCount += other.unconfirmedCount
    }

    private mutating func add(_ more: [RESPValue], to list: EventList) {
        let all = rows[list, default: []] + more
        let timed = all.map { (row: $0, time: ReplyFields($0).number("at") ?? 0) }
        // The sort is stable: of a group's events with the same time, the later one stays in front.
        let sorted = timed.sorted { $0.time > $1.time }.map(\.row)
        rows[list] = list.trimmed(sorted) { ReplyFields($0).text("kind") }
    }

    var json: JSON {
        var members: [(key: String, value: JSON)] = [
            ("complete", .flag(missingCount == 0)), ("missingGroups", .number(missingCount)),
            ("unconfirmedGroups", .number(unconfirmedCount)),
        ]
        for list in EventList.allCases {
            members.append((list.rawValue, JSON(RESPValue.array(rows[list] ?? []))))
        }
        return .object(members)
    }
}

struct RecentEvents: Sendable {
    let node: NodeContext
    let client: LocalClient

    /// Asks all leaders side by side, and each for one group at a time, so that the requests of
    /// clients run in between.
    func read() async -> EventLists {
        let groups = node.board.snapshot()
        return await withTaskGroup(of: EventLists.self) { tasks in
            for numbers in Dictionary(grouping: groups.indices, by: { groups[$0].leader }).values {
                tasks.addTask { await read(numbers, of: groups) }
            }
            var all = EventLists()
            for await lists in tasks { all.merge(lists) }
            return all
        }
    }

    private func read(_ numbers: [Int], of groups: [GroupStatus]) async -> EventLists {
        let deadline = ContinuousClock.now + Limits.recentEventsTime
        var lists = EventLists()
        lists.missingCount = numbers.count
        var isLeaderSilent = false
        for number in numbers where ContinuousClock.now < deadline {
            let reply = isLeaderSilent ? nil : await askLeader(of: number)
            isLeaderSilent = reply == nil
            if let reply, reply.asError == nil {
                lists.add(reply)
            } else {
                guard !groups[number].isAbsent, let own = await readReplica(of: number) else {
                    continue
                }
                lists.add(own)
                lists.unconfirmedCount += 1
            }
            lists.missingCount -= 1
        }
        return lists
    }

    private func askLeader(of group: Int) async -> RESPValue? {
        let slot = node.board.directory.slots(ofGroup: group).lowerBound
        return try? await client.send(
            ["HOLDFAST", "RECENT", "\(slot)"],
            within: HttpPort.Limits.probeTimeout,
            as: .node
        )
    }

    /// Returns `nil` if the group's reactor does not answer in time.
    private func readReplica(of group: Int) async -> RESPValue? {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let result = loop.makePromise(of: StateMachine?.self)
        let timeout = loop.scheduleTask(in: TimeAmount(HttpPort.Limits.probeTimeout)) {
            result.succeed(nil)
        }
        defer { timeout.cancel() }
        client.withGroup(group) { result.succeed($0.replica.machine) }
        // The search runs on a copy, outside the reactor.
        return try? await result.futureResult.get().map {
            EventList.all(in: $0, of: node.users.applications)
        }
    }
}
