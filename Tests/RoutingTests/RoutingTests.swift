import RaftCore
import Routing
import Testing

@Suite("Routing")
struct RoutingTests {
    /// Node 1 with two reactors. It has no address of node 9.
    private var directory = GroupDirectory(of: NodeID(1), groupCount: 4, reactorCount: 2)

    private mutating func update(
        _ group: UInt16,
        _ members: [UInt64],
        leader: UInt64?,
        at time: UInt64 = 0
    ) {
        directory.update(
            GroupID(group),
            members: members.map { NodeID($0) },
            leader: leader.map { NodeID($0) },
            at: Instant(time)
        )
    }

    private func route(
        _ group: UInt16,
        _ replica: Route.LocalReplica,
        _ elsewhere: Route.Elsewhere,
        attempt: Int = 0
    ) -> Route {
        directory.route(
            to: GroupID(group),
            from: 0,
            replica: replica,
            elsewhere: elsewhere,
            attempt: attempt
        ) { $0 != NodeID(9) }
    }

    @Test("a request goes to the reactor of its group, whose replica decides")
    func local() {
        #expect(route(1, .absent, .forward) == .reactor(1))
    }

    @Test("a follower forwards, redirects or refuses, and holds a request until it has the address")
    func follower() {
        #expect(route(0, .follows(NodeID(2)), .forward) == .forward(NodeID(2)))
        #expect(route(0, .follows(NodeID(2)), .redirect) == .redirect(NodeID(2)))
        #expect(route(0, .follows(NodeID(2)), .refuse) == .refuse(leader: NodeID(2)))
        #expect(route(0, .follows(NodeID(9)), .forward) == .hold)
        #expect(route(0, .follows(NodeID(9)), .redirect) == .hold)
    }

    @Test("the hint of the highest term counts, until its node no longer claims the group")
    mutating func hints() {
        let group = GroupID(2)
        let changes = [(4, 5), (4, 5), (3, 4), (5, 6), (4, nil), (5, nil)].map {
            (node: UInt64, term: UInt64?) in
            let hasChanged = directory.hint(
                NodeID(node),
                leads: term.map { [group: Term($0)] } ?? [:]
            )
            return "\(hasChanged) \(directory[group].hint?.rawValue ?? 0)"
        }
        #expect(changes == ["true 4", "false 4", "false 4", "true 5", "false 5", "true 0"])
        update(2, [], leader: 5)
        #expect(directory.nodeForClients(ofGroup: 2) { _ in true } == NodeID(5))
    }

    @Test("after a removal, retries ask each other member in turn")
    mutating func absent() {
        let group: UInt16 = 0
        #expect(route(group, .absent, .forward) == .refuse(leader: nil))
        update(group, [1, 2, 3], leader: nil)
        let routes = (0..<3).map { route(group, .absent, .forward, attempt: $0) }
        #expect(routes == [2, 3, 2].map { .forward(NodeID($0)) })
        #expect(route(group, .absent, .refuse) == .refuse(leader: nil))
    }

    @Test("a slot map keeps the previous leader during an election, while that is a member")
    mutating func slotMap() {
        func named(_ directory: GroupDirectory) -> UInt64 {
            directory.nodeForClients(ofGroup: 0) { $0 != NodeID(9) }.rawValue
        }
        update(0, [2, 1, 3], leader: nil)
        #expect(named(directory) == 1)
        update(0, [2, 1, 3], leader: 3)
        #expect(directory.groups(ledBy: NodeID(3)) == [0])
        update(0, [2, 1, 3], leader: nil, at: 5)
        update(0, [2, 1, 3], leader: nil, at: 6)
        #expect(named(directory) == 3)
        #expect(directory[GroupID(0)].leaderlessSince == Instant(5))
        update(0, [9, 2], leader: nil)
        #expect(named(directory) == 2)
    }
}
