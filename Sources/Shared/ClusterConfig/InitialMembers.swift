// Decides the members with which the groups of a new or restored cluster begin.

package import RaftCore
package import Routing

package struct InitialMembers: Hashable, Sendable {
    /// By group; or a single one, which holds for all groups.
    package let memberships: [Membership]

    /// Those of a node that joins a running cluster.
    package static let none = InitialMembers([.none])

    package init(_ memberships: [Membership]) { self.memberships = memberships }

    package var isPlaced: Bool { memberships.first?.isPlaced == true }

    /// Returns the members with which `node` starts a group: none if it does not hold the group.
    package func of(_ group: GroupID, at node: NodeID) -> Membership {
        guard isPlaced else { return memberships.first ?? .none }
        let membership = memberships.dropFirst(Int(group.rawValue)).first ?? .none
        return membership[node] == nil ? .none : membership
    }
}

extension ClusterConfiguration {
    /// Returns the planner for these nodes; `nil` without `replicas`.
    package func planner(for nodes: [NodeConfiguration]) throws(PlanError) -> Planner? {
        if replicas != nil, let (one, other) = nodes.zonesThatDifferInCase {
            throw PlanError(
                "the zones '\(one)' and '\(other)' differ only in case: spell them "
                    + "alike if they are one zone, or else rename one"
            )
        }
        return try plannerWithZonesAsSpelled(for: nodes)
    }

    /// Accepts zones that differ only in case: a cluster that already runs with them must start.
    func plannerWithZonesAsSpelled(for nodes: [NodeConfiguration]) throws(PlanError)
        -> Planner?
    {
        guard let replicas else { return nil }
        let zones = Dictionary(nodes.map { ($0.id, $0.zone) }) { first, _ in first }
        return try Planner(zones, replicas: replicas)
    }

    package func initialMembers(on nodes: [NodeConfiguration]) throws(PlanError)
        -> InitialMembers
    {
        guard let planner = try planner(for: nodes) else {
            return InitialMembers([Membership(bootstrap: nodes)])
        }
        let plans = planner.plan(from: Array(repeating: GroupPlan(), count: groupCount))
        return InitialMembers(
            plans.enumerated().map { group, plan in
                let holders = nodes.filter { group == 0 || plan.voters.contains($0.id) }
                return Membership(
                    members: holders.map {
                        $0.member(plan.voters.contains($0.id) ? .voter : .learner)
                    },
                    placedLeader: plan.leader
                )
            }
        )
    }
}

extension [NodeConfiguration] {
    /// Two spellings of what is probably one zone, which could then get a group's majority.
    package var zonesThatDifferInCase: (String, String)? {
        var spellings: [String: String] = [:]
        for zone in compactMap(\.zone) {
            if let other = spellings.updateValue(zone, forKey: zone.lowercased()), other != zone {
                return (other, zone)
            }
        }
        return nil
    }
}

extension NodeConfiguration {
    package func member(_ role: MemberRole) -> Member {
        Member(id: id, role: role, contact: Array(contact.utf8))
    }
}

extension Membership {
    package init(bootstrap nodes: [NodeConfiguration]) {
        self.init(members: nodes.map { $0.member(.voter) })
    }
}
