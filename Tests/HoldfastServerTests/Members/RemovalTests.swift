// When a node reports its own removal.

import NIOCore
import NIOEmbedded
import RaftCore
import Replica
import Requests
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import NodeStorage

@Suite("A node that is removed", .serialized)
struct RemovalTests {
    private let report = "this node was removed from group 0"

    @Test("a removal is not reported while it may be undone, nor after it was undone")
    func takenBack() throws {
        let bench = try TestNode(peers: [23])
        let group = try #require(bench.reactor.core.groups[0])
        let members = group.replica.raft.membership
        let others = Membership(
            members: members.members.filter { $0.id != bench.node.id },
            highestID: members.highestID
        )
        bench.reactor.membershipChanged(members, group)
        #expect(group.memberState == .member)
        bench.reactor.membershipChanged(others, group)
        bench.reactor.checkRemoval(from: group)
        #expect(group.memberState == .leaving)
        #expect(bench.words.all(with: report).isEmpty)
        // Another leader has removed the entry.
        bench.reactor.membershipChanged(members, group)
        bench.reactor.checkRemoval(from: group)
        #expect(group.memberState == .member)
        #expect(bench.words.all(with: report).isEmpty)
    }

    @Test("a removal is reported when it is applied, once; refusals begin later")
    func applied() throws {
        // Its groups have no members, so the applied membership does not contain this node.
        let bench = try TestNode(first: .join)
        let group = try #require(bench.reactor.core.groups[0])
        bench.reactor.membershipChanged(.none, group)
        #expect(group.memberState == .unknown)
        group.memberState = .member
        bench.reactor.membershipChanged(.none, group)
        for _ in 0..<3 { bench.reactor.checkRemoval(from: group) }
        #expect(group.memberState == .removed)
        #expect(bench.words.all(with: report).count == 1)
        // The haproxy of our tests leaves a node 3.5 s after it was last ready.
        bench.loop.advanceTime(by: .seconds(5))
        #expect(!bench.node.users.stage(isPlaced: true).hasLeft)
        bench.loop.advanceTime(by: .seconds(1))
        #expect(bench.node.users.stage(isPlaced: true).hasLeft)
    }

    @Test("a removal that other nodes reported is logged once, and again after a return")
    func told() throws {
        let bench = try TestNode()
        let group = try #require(bench.reactor.core.groups[0])
        let members = group.replica.raft.membership
        for times in 1...2 {
            bench.reactor.membershipChanged(members, group)
            for _ in 0..<3 { bench.reactor.reportRemoval(from: group) }
            #expect(bench.words.all(with: report).count == times)
        }
    }
}
