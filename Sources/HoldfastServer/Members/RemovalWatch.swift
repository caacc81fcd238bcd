// Detects that this node was removed from a group. The group stops sending to a removed node and
// rejects its pre-votes; that does no harm, but the operator should know. If this node has known no
// leader of a group for a while, it finds the leader through the other nodes and checks the
// leader's member list.

import ClusterStatus
import HoldfastWire
import NIOCore
import RaftCore
import Routing

struct RemovalWatch {
    let context: NodeContext
    let reactors: [Reactor]

    private static let interval = Duration.seconds(3)

    /// Polls until the task is cancelled.
    func run() async {
        var previouslyLeaderless: Set<Int> = []
        var previouslyRemoved: Set<Int> = []
        while !Task.isCancelled {
            do {
                // No message notifies a node of its removal, so it polls the other nodes.
                try await Task.sleep(for: Self.interval)
            } catch {
                return
            }
            let groups = context.board.snapshot()
            let leaderless = Set(groups.indices.filter { isLeaderless(groups[$0]) })
            let candidates = leaderless.intersection(previouslyLeaderless)
            previouslyLeaderless = leaderless
            let removed = candidates.isEmpty ? [] : await removals(among: candidates)
            // The removal may not be committed yet, and may be undone: report it only if two
            // consecutive checks find it.
            for group in removed.intersection(previouslyRemoved) { report(group) }
            previouslyRemoved = removed
        }
    }

    /// Whether this node is a member, as far as it knows, but knows no leader.
    private func isLeaderless(_ group: GroupStatus) -> Bool {
        group.leader == nil && group.membership[context.id] != nil
    }

    /// Returns the groups whose leaders report that this node is not a member any more.
    private func removals(among groups: Set<Int>) async -> Set<Int> {
        let view = await MembershipView.fetch(
            KnownCluster(context.configuration, context.encryption),
            known: context.members.members
        )
        return groups.filter { number in
            // A placed group that has moved away is dropped instead.
            guard let group = view.groups[number], number == 0 || group.placedLeader == nil else {
                return false
            }
            // An id above `highestID` was never added, so it cannot have been removed.
            return group[context.id] == nil && group.highestID >= context.id.rawValue
        }
    }

    private func report(_ number: Int) {
        let group = GroupID(UInt16(number))
        let reactor = reactors[context.board.directory[group].reactor]
        reactor.loop.execute { reactor.reportRemoval(from: reactor.localGroup(group)) }
    }
}
