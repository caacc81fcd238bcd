// Keeps a node from leaving a placed cluster while a group needs it. Group 0 lists the nodes, but
// its leader does not know the members of groups that it does not hold, so it asks their leaders.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import NIOCore
import NodeCore
import RaftCore

struct Departure: Sendable {
    private let request: ChangeRequest
    private let leaving: NodeID
    private let reactor: Reactor

    /// Returns `nil` unless this node would take a member out of a placed group 0.
    init?(_ request: ChangeRequest, at reactor: Reactor) {
        switch request.change {
        case .remove(let id), .add(_, _, .whenCaughtUp(let id?)): leaving = id
        case .add, .promote, .place: return nil
        }
        guard request.group.rawValue == 0, reactor.node.board.isPlaced else { return nil }
        self.request = request
        self.reactor = reactor
    }

    /// Submits the change, or refuses it.
    func check() {
        let node = reactor.node
        var others = KnownCluster(node.configuration, node.encryption)
        // A silent node would cost a timeout, and leads no group for long.
        others.nodes = node.members.members.filter {
            reactor.core.peer($0.id)?.isAlive(at: reactor.ticks) == true
        }
        Task { [others] in
            var view = await MembershipView.fetch(others, following: false)
            view.add(GroupMembers.all(NodeCommands.members(at: node)) ?? [], from: node.localNode)
            let refusal = refusal(in: view)
            reactor.loop.execute {
                guard let refusal else { return reactor.submit(request) }
                reactor.core.send(.error(refusal), to: request.target)
            }
        }
    }

    private func refusal(in view: MembershipView) -> String? {
        let (id, held) = (leaving.rawValue, view.groups(needing: leaving))
        guard held.isEmpty else {
            return "INPROGRESS node \(id) is still needed in \(held.asGroups); to move them "
                + "first, run: holdfast members remove --node id:\(id)"
        }
        guard !view.leaderless.isEmpty else { return nil }
        return "INPROGRESS node \(id) may be needed in \(view.leaderless.asGroups), where no "
            + "leader answers\(view.causes)"
    }
}
