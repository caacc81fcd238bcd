// Detects that this node was removed from a group. The group stops sending to a removed node and
// rejects its pre-votes; meanwhile the requests of its clients wait. If this node has known no
// leader of a group for a while, it finds the leader through the other nodes and checks the
// leader's member list.

import ClusterStatus
import NIOCore
import NodeCore
import RaftCore
import Requests
import Routing

struct RemovalWatch {
    let context: NodeContext
    let reactors: [Reactor]

    /// Lets balancers leave a removed node before it refuses requests, which Django takes for a
    /// logout. Meanwhile the members refuse what it forwards.
    static let grace = Duration.seconds(6)
    /// A removal is reported two of these after a poll has found no leader.
    private static let interval = grace / 2

    /// Polls until the task is cancelled.
    func run() async {
        var previouslyLeaderless: Set<Int> = []
        var previouslyRemoved: [GroupMembers] = []
        // No message notifies a node of its removal, so it polls the other nodes.
        while (try? await Task.sleep(for: Self.interval)) != nil {
            guard !context.users.access.stage.hasLeft else { continue }
            let groups = context.board.snapshot()
            let leaderless = Set(groups.indices.filter { isLeaderless(groups[$0]) })
            let candidates = leaderless.intersection(previouslyLeaderless)
            previouslyLeaderless = leaderless
            let removed = candidates.isEmpty ? [] : await removals(among: candidates)
            // A removal may be undone until its leader has committed the log that contained it.
            for now in removed {
                let isCommitted = previouslyRemoved.contains {
                    $0.group == now.group && $0.term == now.term && $0.last <= now.commit
                }
                if isCommitted { report(now.group) }
            }
            previouslyRemoved = removed
        }
    }

    /// Whether this node has the group, but knows no leader. After a restart its own log may
    /// already lack it as a member.
    private func isLeaderless(_ group: GroupStatus) -> Bool {
        group.leader == nil && !group.isAbsent && !group.membership.members.isEmpty
    }

    /// Returns the groups whose leaders report that this node is not a member any more.
    private func removals(among groups: Set<Int>) async -> [GroupMembers] {
        let view = await MembershipView.fetch(
            KnownCluster(context.configuration, context.encryption),
            known: context.members.members
        )
        return groups.compactMap { view.groups[$0] }.filter { group in
            // A placed group that has moved away is dropped instead.
            guard group.group == 0 || group.placedLeader == nil else { return false }
            // An id above `highestID` was never added, so it cannot have been removed.
            return group[context.id] == nil && group.highestID >= context.id.rawValue
        }
    }

    private func report(_ number: Int) {
        let group = GroupID(UInt16(number))
        let reactor = reactors[context.board.directory[group].reactor]
        reactor.loop.execute { reactor.reportRemoval(from: reactor.core[group]) }
    }
}
