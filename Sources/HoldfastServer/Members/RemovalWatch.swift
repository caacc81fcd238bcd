// Detects that this node was removed from a group. The group stops sending to a removed node and
// rejects its pre-votes; that does no harm, but the operator should know. So if this node has known
// no leader of a group for a while, it asks the leader, which it finds through the other nodes,
// whether it is still a member.

import HoldfastWire
import Links
import NIOCore
import RaftCore

struct RemovalWatch {
    let context: NodeContext
    let reactors: [Reactor]

    private static let interval = Duration.seconds(3)

    func run() async {
        var silent: Set<Int> = []
        var doubted: Set<Int> = []
        while !Task.isCancelled {
            do {
                // A removed node may never be told, so it asks the others regularly.
                try await Task.sleep(for: Self.interval)
            } catch {
                return
            }
            let groups = context.board.snapshot()
            let now = Set(groups.indices.filter { isSilent(groups[$0]) })
            let asked = now.intersection(silent)
            silent = now
            guard !asked.isEmpty else { continue }
            let removed = await removals(among: asked)
            // The removal may not be committed yet, and may be undone: report it only if two
            // consecutive checks find it.
            for group in removed.intersection(doubted) { report(group) }
            doubted = removed
        }
    }

    /// Whether this node is a member, as far as it knows, but knows no leader.
    private func isSilent(_ group: GroupStatus) -> Bool {
        group.leader == nil && group.membership[context.id] != nil
    }

    /// Returns the groups whose leaders report that this node is not a member any more.
    private func removals(among groups: Set<Int>) async -> Set<Int> {
        let view = await MembershipView.ask(
            KnownCluster(context.configuration, context.encryption),
            known: context.members.members
        )
        return groups.filter { number in
            guard let group = view.groups[number] else { return false }
            return group[context.id] == nil && group.highestID >= context.id.rawValue
        }
    }

    private func report(_ number: Int) {
        let reactor = reactors[number % reactors.count]
        reactor.loop.execute {
            reactor.reportRemoval(from: reactor.own(GroupID(UInt16(number))))
        }
    }
}
