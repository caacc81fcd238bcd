import ClusterConfig
import Foundation
import RaftCore
import Testing

@testable import ClusterStatus
@testable import HoldfastAdmin

private func behind(
    _ match: UInt64,
    lacks: UInt64 = 1_000,
    bytes: UInt64? = nil
) -> GroupProgress {
    .waiting(CatchingUp(match: match, lacks: lacks, snapshotBytes: bytes))
}

@Suite("Following a change of members")
struct MembershipWatchTests {
    private let start = ContinuousClock.now

    private func second(_ number: Int) -> ContinuousClock.Instant {
        start.advanced(by: .seconds(number))
    }

    /// Makes one check per second; returns the verdict of the last one.
    private func verdict(_ checks: [[GroupProgress]]) -> MembershipWatch.Verdict {
        var watch = MembershipWatch(.untilIdle(.seconds(60)), at: start)
        var verdict = MembershipWatch.Verdict.checkAgain
        for (number, look) in checks.enumerated() {
            verdict = watch.record(look, at: second(number + 1))
        }
        return verdict
    }

    @Test("the change is stuck after a minute without progress, however many checks there were")
    func clock() {
        for checks in [1, 10, 1_000] {
            var watch = MembershipWatch(.untilIdle(.seconds(60)), at: start)
            #expect(watch.record([behind(5)], at: second(1)) == .checkAgain)
            for look in 1...checks {
                let time = second(1).advanced(by: .milliseconds(59_999 * look / checks))
                #expect(watch.record([behind(5)], at: time) == .checkAgain)
            }
            #expect(watch.record([behind(5)], at: second(61)) == .stuck)
        }
    }

    @Test("a change in the number of missing entries is not progress")
    func lacks() {
        let checks = (1...60).map { [behind(7, lacks: UInt64($0) * 100)] }
        #expect(verdict(checks + [[behind(7, lacks: 1)]]) == .stuck)
    }

    @Test("each new entry, byte or finished group is progress")
    func progress() {
        let still = [behind(7, bytes: 10), .waiting(nil), .done]
        let idle = [[GroupProgress]](repeating: still, count: 55)
        #expect(verdict(idle + idle) == .stuck)
        let more: [[GroupProgress]] = [
            [behind(8, bytes: 10), .waiting(nil), .done],
            [behind(7, bytes: 11), .waiting(nil), .done],
            [behind(7, bytes: 10), .done, .done],
        ]
        for look in more { #expect(verdict(idle + [look] + idle) == .checkAgain) }
    }

    @Test("replacing lost data is not progress, but a second snapshot is")
    func again() {
        let bytes = [10, 20, 0] as [UInt64]
        let rounds = (0..<70).map { [behind(7, bytes: bytes[$0 % 3])] }
        #expect(verdict(rounds) == .stuck)
        // The first one was installed, and a second transfer begins.
        let first = [behind(7, bytes: 20)]
        let idle = [[GroupProgress]](repeating: [behind(100)], count: 55)
        #expect(verdict([first] + idle + [[behind(100, bytes: 1)]] + idle) == .checkAgain)
    }

    @Test("groups that alternate between done and not done are not progress")
    func flapping() {
        let rounds: [[GroupProgress]] = (0..<70).map { $0 % 2 == 0 ? [.noLeader] : [.waiting(nil)] }
        #expect(verdict(rounds) == .stuck)
        let done: [[GroupProgress]] = (0..<70).map { number in
            [number % 2 == 0 ? .done : .waiting(nil), .waiting(nil)]
        }
        #expect(verdict(done) == .stuck)
    }

    @Test("if no group has accepted the command, the change has not begun")
    func notBegun() {
        #expect(verdict(Array(repeating: [.noLeader, .notBegun], count: 61)) == .notBegun)
        let checks: [[GroupProgress]] = Array(repeating: [.noLeader, .notBegun], count: 60)
        #expect(verdict([[.noLeader, .waiting(nil)]] + checks) == .stuck)
    }

    @Test("without waiting there are a few checks, which show whether all groups have accepted")
    func noWait() {
        let silent: [GroupProgress] = [.noLeader, .notBegun]
        for (checks, expected) in [
            ([silent, silent, silent], MembershipWatch.Verdict.notBegun),
            ([silent, [.noLeader, .waiting(nil)], silent], .partlyBegun),
            ([silent, [.done, .noLeader], silent], .partlyBegun),
            ([silent, [.done, .noLeader], [.noLeader, .waiting(nil)]], .begun),
            ([silent, [.done, .needsCommand(nil)], [.done, .noLeader]], .needsCommand),
            ([[.done, .needsCommand(nil)], [.done, .waiting(nil)]], .begun),
            ([silent, [.done, .done]], .done),
            ([silent, [.noLeader, .refused("no")]], .refused(group: 1, "no")),
        ] {
            var watch = MembershipWatch(.checks(3), at: start)
            for look in checks.dropLast() { #expect(watch.record(look, at: start) == .checkAgain) }
            #expect(watch.record(checks[checks.count - 1], at: start) == expected)
        }
    }

    @Test("the summary for the operator has entries and bytes")
    func summary() {
        let progress: [GroupProgress] = [
            .done, .noLeader, .notBegun, behind(5, lacks: 70), behind(0, lacks: 9, bytes: 4_096),
            behind(5, lacks: 0), .waiting(nil),
        ]
        #expect(
            progress.summary
                == """
                1 of 7 groups done; 1 without a leader; 1 not started; missing entries by group: \
                3: 70, 4: 9 (4096 bytes of a snapshot received)
                """
        )
        let many = [GroupProgress](repeating: behind(1, lacks: 2), count: 7)
        #expect(many.summary.hasSuffix("5: 2, ..."))
    }
}

@Suite("The steps of a change of members")
struct MembershipDriverTests {
    /// Nodes 1 to 3, and a fourth that is to be added.
    private let configuration: ClusterConfiguration

    init() throws {
        let nodes = (1...4).map { id in
            "  - {name: n\(id), id: \(id), host: 127.0.0.1, cluster-port: \(id)1, "
                + "standalone-port: \(id)2, peer-port: \(id)3}"
        }
        let lines = [
            "cluster-id: 11111111222233334444555555555555", "groups: 2",
            "at-rest: {encryption: off}", "nodes:",
        ]
        let yaml = (lines + nodes).joined(separator: "\n")
        configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
    }

    private func group(
        _ number: Int,
        highest: UInt64,
        _ members: [ListedMember]
    ) -> GroupMembers {
        GroupMembers(
            group: number,
            role: "leader",
            term: 3,
            leader: 1,
            commit: 900,
            last: 900,
            highestID: highest,
            members: members
        )
    }

    private func voter(_ id: UInt64) -> ListedMember {
        ListedMember(id: NodeID(id), role: .voter, node: configuration.node(NodeID(id)), match: 900)
    }

    /// All nodes answer; the fourth is not in any group.
    private func view(_ groups: [GroupMembers]) -> MembershipView {
        var view = MembershipView(groups: groups)
        for node in configuration.nodes { view.reports[node.id] = groups }
        view.reports[NodeID(4)] = groups.map { group($0.group, highest: 0, []) }
        view.nodes = configuration.nodes
        return view
    }

    @Test("a member that has yet to answer a new leader does not lack the whole log")
    func lag() {
        var (silent, slow) = (voter(2), voter(3))
        (silent.match, slow.match) = (0, 700)
        let group = group(0, highest: 3, [voter(1), silent, slow])
        var view = view([group])
        view.reports[NodeID(2)]?[0].commit = 898
        #expect([1, 2, 3].map { view.lag(of: NodeID($0), in: group) } == [0, 2, 200])
    }

    private func actions(
        _ goal: MembershipGoal,
        _ groups: [GroupMembers]
    ) -> [GroupAction] {
        let driver = MembershipDriver(goal: goal)
        return groups.map { driver.next($0, view(groups)) }
    }

    @Test("a cancelled backup stops instead of retrying")
    func cancelledBackup() async {
        var cluster = KnownCluster(configuration)
        // Without nodes, no connection is opened and no leader is found.
        cluster.nodes = []
        let path = NSTemporaryDirectory() + "holdfast-backup-\(UUID().uuidString)"
        let task = Task { [cluster] () async -> String in
            withUnsafeCurrentTask { current in
                if let current { current.cancel() }
            }
            let backup = BackupRun(cluster) { _, _, _ in }
            do {
                _ = try await backup.run(to: path)
                return "completed"
            } catch {
                return "\(error)"
            }
        }
        let outcome = await task.value
        #expect(outcome.contains("the backup was cancelled"))
    }

    @Test("a backup that finds no leader reports why nodes did not answer")
    func backupWithoutLeader() {
        var node = NodeReport()
        node.name = "n1"
        func reason() -> String {
            BackupRun.noLeaderReason(ClusterStatus(nodes: [node], groupCount: 1))
        }
        #expect(reason() == "no node leads it")
        node.problem = ProbeError("wrong password")
        #expect(reason() == "no node that answers leads it (n1: wrong password)")
    }

    @Test("a number that is one node's name and another's id is refused")
    func numericNames() {
        var nodes = configuration.nodes
        for (index, name) in ["0", "1", "3", "7"].enumerated() { nodes[index].name = name }
        func meaning(_ text: String, highestID: UInt64 = 4) -> NodeArgument {
            NodeArgument(text, among: nodes, highestID: highestID)
        }
        let ids: [String: UInt64] = [
            "0": 1, "2": 2, "3": 3, "7": 4, "9": 9, "id:1": 1, "name:1": 2,
        ]
        for (text, id) in ids { #expect(meaning(text) == .node(NodeID(id)), "\(text)") }
        for text in ["n1", "name:2", "id:x", ""] { #expect(meaning(text) == .unknown) }
        // The second one may be the id of a member that the configuration lacks.
        let refused = [meaning("1", highestID: 0), meaning("7", highestID: 7)]
        #expect(refused.allSatisfy { if case .ambiguous = $0 { true } else { false } })
    }

    @Test("removing or replacing a node id that never existed is refused")
    func unheardOf() {
        let groups = [0, 1].map { group($0, highest: 3, [voter(1), voter(2), voter(3)]) }
        let refusal = GroupAction.refused(
            "no node 33 was ever a member of this cluster; 'holdfast members list' "
                + "lists the members"
        )
        let fourth = configuration.nodes[3]
        #expect(actions(.absent(NodeID(33)), groups) == [refusal, refusal])
        let zero = actions(.absent(NodeID(0)), groups)
        #expect(zero.allSatisfy { if case .refused = $0 { true } else { false } })
        #expect(actions(.replaced(NodeID(33), by: fourth), groups) == [refusal, refusal])
        #expect(
            actions(.absent(NodeID(3)), groups)
                == [.command(["REMOVE", "0", "3"]), .command(["REMOVE", "1", "3"])]
        )
        #expect(
            actions(.replaced(NodeID(3), by: fourth), [groups[0]])
                == [.command(["ADD", "0", "4", fourth.contact, "REPLACES", "3"])]
        )
    }

    @Test("a node that was removed before cannot be replaced, unless its replacement has begun")
    func nobodyToReplace() {
        let fourth = configuration.nodes[3]
        let two = group(0, highest: 3, [voter(1), voter(2)])
        let refused = actions(.replaced(NodeID(3), by: fourth), [two])
        #expect(refused.allSatisfy { if case .refused = $0 { true } else { false } })
        let done = group(1, highest: 4, [voter(1), voter(2), voter(4)])
        let actions = actions(.replaced(NodeID(3), by: fourth), [two, done])
        #expect(actions == [.command(["ADD", "0", "4", fourth.contact]), .settled])
    }

    @Test("removing a former member again succeeds without a command")
    func gone() {
        let groups = [0, 1].map { group($0, highest: 3, [voter(1), voter(2)]) }
        #expect(actions(.absent(NodeID(3)), groups) == [.settled, .settled])
        // One group does not know a node that the others know.
        let mixed = [group(0, highest: 4, [voter(1), voter(2), voter(4)]), groups[1]]
        #expect(
            actions(.absent(NodeID(4)), mixed) == [.command(["REMOVE", "0", "4"]), .settled]
        )
    }

    @Test("a node that was added only by a leader without a majority is added again")
    func lostAddition() {
        let fourth = configuration.nodes[3]
        let known = group(0, highest: 3, [voter(1), voter(2), voter(3)])
        func next(_ role: MemberRole) -> GroupAction {
            var own = voter(4)
            own.role = role
            var view = view([known])
            view.reports[NodeID(4)] = [group(0, highest: 4, known.members + [own])]
            let driver = MembershipDriver(goal: .voter(fourth))
            return driver.next(known, view)
        }
        #expect(next(.joining) == .command(["ADD", "0", "4", fourth.contact]))
        #expect(next(.learner) == .command(["ADD", "0", "4", fourth.contact]))
        guard case .refused(let text) = next(.voter) else {
            return #expect(Bool(false), "a founder of another cluster was added")
        }
        #expect(text.contains("without --join"))
    }

    @Test("a lagging learner, or one that replaces a node, needs a later command")
    func laterCommand() {
        let fourth = configuration.nodes[3]
        func needs(
            _ goal: MembershipGoal,
            new role: MemberRole,
            isCaughtUp: Bool = false,
            replaces: NodeID? = nil,
            old oldRole: MemberRole = .voter
        ) -> Bool {
            var (old, new) = (voter(3), voter(4))
            old.role = oldRole
            new.role = role
            new.isCaughtUp = isCaughtUp
            new.replaces = replaces
            let driver = MembershipDriver(goal: goal)
            return driver.needsLaterCommand(group(0, highest: 4, [voter(1), voter(2), old, new]))
        }
        #expect(needs(.voter(fourth), new: .learner))
        #expect(!needs(.voter(fourth), new: .learner, isCaughtUp: true))
        #expect(!needs(.voter(fourth), new: .joining))
        #expect(!needs(.learner(fourth), new: .learner))
        let replaced = MembershipGoal.replaced(NodeID(3), by: fourth)
        #expect(needs(replaced, new: .learner, isCaughtUp: true))
        #expect(needs(replaced, new: .incoming))
        #expect(needs(replaced, new: .joining, old: .learner))
        #expect(needs(replaced, new: .joining))
        #expect(!needs(replaced, new: .joining, replaces: NodeID(3)))
        #expect(!needs(replaced, new: .incoming, old: .outgoing))
        #expect(!needs(replaced, new: .voter))
    }

    @Test("while a member catches up, its progress is reported")
    func catchingUp() {
        var joining = voter(4)
        joining.role = .joining
        joining.match = 200
        joining.snapshotBytes = 4_096
        let groups = [group(0, highest: 4, [voter(1), voter(2), voter(3), joining])]
        let expected = CatchingUp(match: 200, lacks: 700, snapshotBytes: 4_096)
        #expect(actions(.voter(configuration.nodes[3]), groups) == [.waiting(expected)])
    }

    /// Under load it always lacks the latest entries, so only the leader can decide this.
    @Test("a learner is done when its leader reports it as caught up, even if it lacks entries")
    func learner() {
        var learner = voter(4)
        learner.role = .learner
        learner.match = 200
        let fourth = configuration.nodes[3]
        func next(_ goal: MembershipGoal) -> [GroupAction] {
            actions(goal, [group(0, highest: 4, [voter(1), voter(2), voter(3), learner])])
        }
        let behind = GroupAction.waiting(CatchingUp(match: 200, lacks: 700))
        #expect(next(.learner(fourth)) == [behind])
        #expect(next(.voter(fourth)) == [behind])
        learner.isCaughtUp = true
        #expect(next(.learner(fourth)) == [.settled])
        #expect(next(.voter(fourth)) == [.command(["PROMOTE", "0", "4"])])
    }
}
