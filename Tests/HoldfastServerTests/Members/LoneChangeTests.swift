// Tests which changes of another group's members the event of group 0 covers.

import RaftCore
import Testing

@testable import HoldfastServer

@Suite("A change of members in one group")
struct LoneChangeTests {
    @Test("group 0 covers a change only if it has made the same one")
    func reflects() {
        let members = Membership(members: [
            Member(id: NodeID(1), role: .voter, contact: [1]),
            Member(id: NodeID(3), role: .outgoing, contact: [3]),
            Member(id: NodeID(4), role: .learner, contact: [4]),
            Member(id: NodeID(5), role: .joining, replaces: NodeID(1), contact: [5]),
        ])
        func add(_ id: UInt8, replacing old: UInt64? = nil) -> MembershipChange {
            let promotion = MembershipChange.Promotion.whenCaughtUp(
                replacing: old.map { NodeID($0) }
            )
            return .add(NodeID(UInt64(id)), contact: [id], promotion: promotion)
        }
        let covered: [MembershipChange] = [
            .remove(NodeID(2)), .remove(NodeID(3)), .promote(NodeID(1)), add(5),
            add(5, replacing: 1), add(1, replacing: 2),
            .add(NodeID(4), contact: [4], promotion: .onRequest),
        ]
        let alone: [MembershipChange] = [
            .remove(NodeID(1)), .remove(NodeID(6)), .promote(NodeID(4)), add(4), add(6),
            add(5, replacing: 4), .add(NodeID(4), contact: [9], promotion: .onRequest),
        ]
        for change in covered { #expect(members.reflects(change), "\(change)") }
        for change in alone { #expect(!members.reflects(change), "\(change)") }
    }
}
