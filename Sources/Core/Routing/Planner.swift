// Decides which nodes hold each group, and which of them leads it. In order of priority:
//
//     1. A group's replicas are in distinct zones.
//     2. The nodes of a zone hold equally many, give or take one.
//     3. Few replicas move.
//     4. Groups share the same few sets of nodes. That keeps frames and syncs batched, and makes it
//        less likely that two failed nodes have a group in common.
//
// Group 0 is on every node, so only its voters are chosen. They count as load, since one of them
// leads it, but they never move for balance.

package import RaftCore

/// Where one group is, or should be.
package struct GroupPlan: Hashable, Sendable {
    /// In ascending order.
    package var voters: [NodeID]
    package var leader: NodeID?

    package init(voters: [NodeID] = [], leader: NodeID? = nil) {
        self.voters = voters
        self.leader = leader
    }
}

/// Why the groups cannot be placed.
package struct PlanError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

package struct Planner {
    private let ids: [NodeID]
    /// By position in `ids`, as all nodes below. A node without a zone is one of its own.
    private let zones: [Int]
    private let replicas: Int
    /// The voters of each group.
    private var holders: [[Int]] = []
    private var loads: [Int]
    /// For each pair of nodes, the number of groups that both hold.
    private var shared: [[Int]]

    package init(_ nodes: [NodeID: String?], replicas: Int) throws(PlanError) {
        ids = nodes.keys.sorted()
        let names = ids.map { nodes[$0] ?? nil }
        if let bare = names.firstIndex(of: nil), names.contains(where: { $0 != nil }) {
            throw PlanError(
                "node \(ids[bare].rawValue) has no zone, but others have: give every node a "
                    + "'zone', or none"
            )
        }
        zones = names.indices.map { index in
            names[index].flatMap { names.firstIndex(of: $0) } ?? index
        }
        for (count, what) in [(ids.count, "nodes"), (Set(zones).count, "zones")]
        where count < replicas {
            throw PlanError("\(replicas) replicas need \(replicas) \(what), not \(count)")
        }
        self.replicas = replicas
        loads = ids.map { _ in 0 }
        shared = Array(repeating: loads, count: ids.count)
    }

    /// Returns the plan of each group, given where it is now. A plan that is in force stays.
    package func plan(from current: [GroupPlan]) -> [GroupPlan] {
        var planner = self
        let before = current.map { $0.voters.compactMap(ids.firstIndex) }
        planner.holders = current.map { _ in [] }
        for group in current.indices { planner.fill(group, from: before[group]) }
        for group in current.indices { planner.fill(group, from: Array(ids.indices)) }
        while planner.balanceOnce(before) {}
        let leaders = planner.leaders(keeping: current.map { $0.leader.flatMap(ids.firstIndex) })
        return zip(planner.holders, leaders).map { voters, leader in
            GroupPlan(voters: voters.sorted().map { ids[$0] }, leader: ids[leader])
        }
    }

    // MARK: Replicas

    private func fits(_ node: Int, _ group: Int, replacing old: Int? = nil) -> Bool {
        !holders[group].contains { $0 != old && zones[$0] == zones[node] }
    }

    private func affinity(of node: Int, to group: Int, besides old: Int? = nil) -> Int {
        holders[group].reduce(0) { $1 == old ? $0 : $0 + shared[node][$1] }
    }

    private mutating func count(_ node: Int, in group: Int, _ step: Int) {
        loads[node] += step
        for other in holders[group] where other != node {
            shared[node][other] += step
            shared[other][node] += step
        }
    }

    /// Adds the least loaded candidates, until the group has its replicas or none fits.
    private mutating func fill(_ group: Int, from candidates: [Int]) {
        while holders[group].count < replicas {
            let best = candidates.filter { fits($0, group) }.min { first, second in
                (loads[first], -affinity(of: first, to: group), first)
                    < (loads[second], -affinity(of: second, to: group), second)
            }
            guard let best else { return }
            holders[group].append(best)
            count(best, in: group, 1)
        }
    }

    /// Moves a replica to a node that has at least two fewer. Returns `false` if none can move.
    /// Each move lowers the sum of the squared loads, so the moves come to an end.
    private mutating func balanceOnce(_ before: [[Int]]) -> Bool {
        for old in ids.indices.sorted(by: { (-loads[$0], $0) < (-loads[$1], $1) }) {
            let targets = ids.indices.filter { loads[$0] + 2 <= loads[old] }
            var best: (rank: (Int, Int, Int, Int), group: Int, new: Int)?
            for group in holders.indices.dropFirst().reversed() where holders[group].contains(old) {
                for new in targets where fits(new, group, replacing: old) {
                    let copies =
                        (before[group].contains(old) ? 1 : 0)
                        - (before[group].contains(new) ? 1 : 0)
                    let loss =
                        affinity(of: old, to: group, besides: old)
                        - affinity(of: new, to: group, besides: old)
                    let rank = (loads[new], copies, zones[new] == zones[old] ? 0 : 1, loss)
                    if best.map({ rank < $0.rank }) ?? true { best = (rank, group, new) }
                }
            }
            guard let (_, group, new) = best else { continue }
            count(old, in: group, -1)
            holders[group] = holders[group].map { $0 == old ? new : $0 }
            count(new, in: group, 1)
            return true
        }
        return false
    }

    // MARK: Leaders

    private func leaders(keeping current: [Int?]) -> [Int] {
        var led = ids.map { _ in 0 }
        func leastBusy(_ group: Int) -> Int {
            holders[group].min { (led[$0], $0) < (led[$1], $1) } ?? 0
        }
        var leaders: [Int] = []
        for (group, leader) in current.enumerated() {
            leaders.append(holders[group].first { $0 == leader } ?? leastBusy(group))
            led[leaders[group]] += 1
        }
        // Group 0 goes last: the Sentinel ports send clients to its leader.
        while let group = leaders.indices.last(where: { led[leastBusy($0)] + 2 <= led[leaders[$0]] }
        ) {
            let new = leastBusy(group)
            led[leaders[group]] -= 1
            led[new] += 1
            leaders[group] = new
        }
        return leaders
    }
}
