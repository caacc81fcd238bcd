// A cluster that grows and shrinks while it works. Members are changed by `holdfast members`, as an
// operator would.

import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastClient
import HoldfastServer
import RaftCore
import TestConditions
import Testing

@Suite("A cluster whose members change", .realTime, .serialized)
struct GrowthTests {
    private static let workers = 8

    @Test("three nodes grow to five and shrink to three others under load, and lose nothing")
    func growAndShrink() async throws {
        try await TestCluster.withClient(spareCount: 2) { cluster, client in
            let load = Load(client: client)
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<Self.workers {
                    group.addTask { await load.run(worker: worker) }
                }
                defer { load.stop() }
                try await grow(cluster, load)
                try await shrink(cluster, load)
            }
            try await judge(load)
            try await spread(cluster)
        }
    }

    private func grow(_ cluster: TestCluster, _ load: Load) async throws {
        for name in ["n4", "n5"] {
            try await cluster.wait(forLogins: 30, of: load)
            try await cluster.startJoining(name)
            // A learner never has the newest writes, but the command ends all the same.
            if name == "n4" { try await change(cluster, ["add", "--node", name, "--learner"]) }
            try await change(cluster, ["add", "--node", name])
        }
        let view = try await membership(of: cluster)
        for node in cluster.grown.nodes {
            #expect(view.roles(of: node.id) == [MemberRole](repeating: .voter, count: 6))
        }
        // Of five nodes, two may fail.
        try cluster.crash("n1")
        try cluster.crash("n2")
        try cluster.start("n1")
        try cluster.start("n2")
    }

    private func shrink(_ cluster: TestCluster, _ load: Load) async throws {
        for name in ["n1", "n2"] {
            try await cluster.wait(forLogins: 30, of: load)
            try await change(cluster, ["remove", "--node", name])
        }
        for name in ["n1", "n2"] {
            try await cluster.wait(for: "was removed from group 5", from: name)
            #expect(try cluster.terminate(name) == 0)
        }
        let (code, text) = try cluster.members(["list"])
        #expect(code == 0)
        #expect(text.contains("removed"), "\(text)")
        let view = try await membership(of: cluster)
        #expect(view.isRemoved(NodeID(1)))
        #expect(view.roles(of: NodeID(2)).isEmpty)
        // A used id cannot be used again.
        try await cluster.startJoining("n1")
        let (again, refusal) = try cluster.members(["add", "--node", "n1"])
        #expect(again == 1)
        #expect(refusal.contains("IDUSED"), "\(refusal)")
        #expect(try cluster.terminate("n1") == 0)
    }

    @Test("a node that does not run, or that has members of its own, is not added")
    func notNew() async throws {
        try await TestCluster.with(nodeCount: 1, spareCount: 2) { cluster in
            let (code, text) = try cluster.members(["add", "--node", "n2"])
            #expect(code == 1)
            #expect(text.contains("n2 does not answer"), "\(text)")
            // As if the operator had forgotten --join: the node waits to start a new cluster.
            try await cluster.startJoining("n3", flags: [])
            let (second, refusal) = try cluster.members(["add", "--node", "n3"])
            #expect(second == 1)
            #expect(refusal.contains("without --join"), "\(refusal)")
            let (third, unknown) = try cluster.members(["add", "--node", "n9"])
            #expect(third == 64)
            #expect(unknown.contains("n1, n2, n3"), "\(unknown)")
            // No node ever had this id: nothing is done, and the command says so.
            for words in [["remove", "--node", "33"], ["replace", "--node", "33", "--by", "n2"]] {
                let (code, text) = try cluster.members(words)
                #expect(code == 1)
                #expect(text.contains("no node 33 was ever a member"), "\(text)")
            }
            // The last voter stays.
            let (fourth, last) = try cluster.members(["remove", "--node", "n1"])
            #expect(fourth == 1)
            #expect(last.contains("LASTVOTER"), "\(last)")
        }
    }

    @Test("a node is not removed if the others would lose their quorum, unless forced")
    func danger() async throws {
        try await TestCluster.with { cluster in
            try cluster.crash("n3")
            let (code, text) = try cluster.members(["remove", "--node", "n2"])
            #expect(code == 1)
            #expect(text.contains("unavailable"), "\(text)")
            // The lost node can be removed.
            #expect(try cluster.members(["remove", "--node", "n3"]).code == 0)
            try await cluster.waitUntilReady()
            // Removing it again succeeds, by its id too.
            #expect(try cluster.members(["remove", "--node", "3"]).code == 0)
            try cluster.crash("n1")
            try cluster.crash("n2")
            let (fourth, nobody) = try cluster.members(["remove", "--node", "n2", "--no-wait"])
            #expect(fourth == 1)
            #expect(nobody.contains("no group has accepted the change (n1: "), "\(nobody)")
        }
    }

    @Test("a learner gets all data, has no vote, and is promoted by a second command")
    func learner() async throws {
        try await TestCluster.with(nodeCount: 1, spareCount: 1) { cluster in
            try await cluster.startJoining("n2")
            try await change(cluster, ["add", "--node", "n2", "--learner"])
            let view = try await membership(of: cluster)
            #expect(view.roles(of: NodeID(2)) == [MemberRole](repeating: .learner, count: 6))
            // It is not needed for a quorum.
            try cluster.crash("n2")
            let client = try RawClient(port: cluster.configuration.nodes[0].clusterPort)
            client.send(command: ["SET", "k", "v"])
            #expect(client.line() == "+OK")
            try await cluster.startJoining("n2")
            try await change(cluster, ["add", "--node", "n2"])
            let after = try await membership(of: cluster)
            #expect(after.roles(of: NodeID(2)) == [MemberRole](repeating: .voter, count: 6))
            // Six groups changed, but the trail contains each change once.
            let trail = cluster.directory + "/audit.log"
            let follow = ["audit", "follow", trail, "--once", "--config", cluster.grownPath]
            #expect(try cluster.holdfast(follow).code == 0)
            let changes = try String(contentsOfFile: trail, encoding: .utf8)
                .matches(of: /"kind":"(member-[a-z]+)","subject":"2"/).map { String($0.1) }
            #expect(changes == ["member-added", "member-promoted"])
        }
    }

    /// Its snapshots are from a time when it was the only node.
    @Test("the first node of a cluster that has grown can repair a lost log, like any other node")
    func firstLosesItsLog() async throws {
        try await TestCluster.with(nodeCount: 1, spareCount: 2) { cluster in
            try cluster.write(0..<60)
            let backup = ["backup", cluster.data("cut") + ".hfbk", "--config"]
            #expect(try cluster.holdfast(backup + [cluster.configurationPath]).code == 0)
            for name in ["n2", "n3"] {
                try await cluster.startJoining(name)
                try await change(cluster, ["add", "--node", name])
            }
            try cluster.crash("n1")
            try FileManager.default.removeItem(atPath: cluster.data("n1") + "/log.db")
            try await cluster.startJoining("n1", flags: [])
            try await cluster.wait(for: "the log is damaged", from: "n1")
            try await cluster.wait {
                let status = await ClusterStatus.fetch(cluster.grown)
                return status.isReady && status.nodes.allSatisfy { $0.repairing == 0 }
            }
        }
    }

    /// The leader contacts it, but it does not know the leader's address.
    @Test("a node can join if its configuration contains no other node")
    func joinsAlone() async throws {
        try await TestCluster.with(spareCount: 1) { cluster in
            let alone = try cluster.configuration(ofAlone: "n4")
            try await cluster.startJoining("n4", knowing: alone)
            try await change(cluster, ["add", "--node", "n4"])
            let view = try await membership(of: cluster)
            #expect(view.roles(of: NodeID(4)) == [MemberRole](repeating: .voter, count: 6))
        }
    }

    /// Returns the members, as soon as a leader of every group reports them. A group has no report
    /// during an election, or if its leader stalls for a second.
    private func membership(of cluster: TestCluster) async throws -> MembershipView {
        var view = await MembershipView.fetch(cluster.grown)
        try await cluster.wait(or: "a group has no leader that answers: \(view.problems)") {
            if view.groups.allSatisfy({ $0 != nil }) { return true }
            view = await MembershipView.fetch(cluster.grown)
            return false
        }
        return view
    }

    private func change(_ cluster: TestCluster, _ words: [String]) async throws {
        let start = ContinuousClock.now
        let (code, text) = try cluster.members(words)
        #expect(code == 0, "\(words): \(text)")
        #expect(text.contains("done: "))
        print("members \(words.joined(separator: " ")): \(ContinuousClock.now - start)")
        // Repeating a completed change succeeds.
        #expect(try cluster.members(words).code == 0)
    }

    /// Waits until the leaders are spread evenly over the three remaining nodes.
    private func spread(_ cluster: TestCluster) async throws {
        var leaders: [UInt64] = []
        // On a busy host a node may count as sick, and then leads nothing for up to four minutes.
        try await cluster.wait(minutes: 5, or: "leaders are not balanced: \(leaders)") {
            leaders = await MembershipView.fetch(cluster.grown).groups.map { $0?.leader ?? 0 }
            return leaders == [3, 4, 5, 3, 4, 5]
        }
    }

    private func judge(_ load: Load) async throws {
        let ledger = try await load.check()
        print(
            """
            acknowledged while members changed: \(ledger.created) logins, \
            \(ledger.revocations) logouts, \(ledger.written) values; \
            \(ledger.validated) validations, \(ledger.failed) failed calls
            """
        )
        #expect(ledger.broken.prefix(5) == [])
        #expect(ledger.created >= 120, "too little was asked for this to prove anything")
        #expect(ledger.revocations >= 25)
        #expect(ledger.written >= 100)
    }
}
