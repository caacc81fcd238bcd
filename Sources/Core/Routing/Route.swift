// Decides where a request for a group goes next. It is a pure function of the directory, the
// request, and the state of the local replica.

package import RaftCore

/// The next step of a request. Nothing has been executed yet.
package enum Route: Equatable, Sendable {
    /// To the reactor that runs the replica, which routes the request again.
    case reactor(Int)
    /// To another node, on the client's behalf.
    case forward(NodeID)
    /// Back to the client, with the node that it should ask.
    case redirect(NodeID)
    /// Nowhere until the next tick: the address of the node to ask is not known yet.
    case hold
    /// Nowhere: another node leads or, for `nil`, this node is not a member and can name no other.
    case refuse(leader: NodeID?)

    /// What a request wants if another node has to serve it.
    package enum Elsewhere: Sendable {
        case forward
        case redirect
        /// The reply would differ at another node, as for a backup or a count of keys.
        case refuse
    }

    /// Why the replica on the routing reactor does not serve a request.
    package enum LocalReplica: Sendable {
        case follows(NodeID)
        /// It was removed from its group, or belongs to another reactor.
        case absent
    }
}

extension GroupDirectory {
    /// Returns the route of a request that is on `reactor`. `attempt` must vary between retries.
    package func route(
        to group: GroupID,
        from reactor: Int,
        replica: Route.LocalReplica,
        elsewhere: Route.Elsewhere,
        attempt: Int,
        hasAddress: (NodeID) -> Bool
    ) -> Route {
        let owner = entries[Int(group.rawValue)].reactor
        guard owner == reactor else { return .reactor(owner) }
        let node: NodeID
        switch replica {
        case .follows(let leader): node = leader
        case .absent:
            // Any member finds the leader. A retry asks another one, in case this one is down.
            let others = self[group].members.filter { $0 != localNode }
            guard !others.isEmpty, elsewhere != .refuse else { return .refuse(leader: nil) }
            node = others[attempt % others.count]
        }
        switch elsewhere {
        case .refuse: return .refuse(leader: node)
        case .forward: return hasAddress(node) ? .forward(node) : .hold
        case .redirect: return hasAddress(node) ? .redirect(node) : .hold
        }
    }
}
