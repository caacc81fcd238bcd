// Runs clusters whose groups are on three of four nodes, with an operator's commands. The scenarios
// of scripts/chaos add load, zones and crashes.

import ClusterStatus
import Foundation
import HoldfastClient
import RaftCore
import TestConditions
import Testing

@Suite("Groups on some of the nodes", .realTime, .serialized)
struct PlacementTests {
    private static let settings = ["replicas: 3", "snapshot: {entries: 20, trailing: 0}"]

    private func rebalance(_ cluster: TestCluster, _ flags: String...) throws -> (
        code: Int32, text: String
    ) {
        try cluster.holdfast(["rebalance", "--config", cluster.configurationPath] + flags)
    }

    /// Returns the number of groups of which a node has a log; `nil` if it does not answer.
    private func held(by name: String, _ cluster: TestCluster) async -> Int? {
        let node = await ClusterStatus.fetch(cluster.configuration).nodes.first { $0.name == name }
        return node?.problem == nil ? node?.groups.count { $0.last > 0 } : nil
    }

    /// Waits until the events of the dashboard at n2 contain all `parts`.
    private func waitForEvents(_ parts: [String], _ cluster: TestCluster) async throws {
        var text = ""
        try await cluster.wait(or: text) {
            text = try HttpTests.events(at: "n2", cluster)
            return parts.allSatisfy { text.contains($0) }
        }
    }

    @Test("any node serves every key, through a drain, a return, and a restore into more groups")
    func life() async throws {
        try await TestCluster.with(nodeCount: 4, groupCount: 4, settings: Self.settings) {
            cluster in
            try cluster.write(0..<60)
            let drained = try rebalance(cluster, "--drain", "n2")
            #expect(drained.code == 0, "\(drained)")
            try await cluster.wait(or: "n2 keeps groups") { await held(by: "n2", cluster) == 1 }
            try cluster.expect(0..<60, at: "n2")
            // One in each group.
            let subjects = ["a", "b", "c", "d"]
            try await cluster.withClient { client in
                for subject in subjects { _ = try await client.sessions.create(for: subject) }
            }
            try await waitForEvents(subjects.map { #""subject":"\#($0)""# }, cluster)
            for name in ["n1", "n3", "n4"] { try cluster.crash(name) }
            try await waitForEvents([#""missingGroups":3"#, #""unconfirmedGroups":1"#], cluster)
            for name in ["n1", "n3", "n4"] { try cluster.start(name) }
            try await cluster.waitUntilReady()

            try cluster.crash("n2")
            let without = try rebalance(cluster, "--dry-run")
            #expect(without.code == 0 && without.text.contains("gets no groups"), "\(without)")
            try cluster.start("n2")
            try cluster.crash("n3")
            let refused = try rebalance(cluster)
            #expect(refused.code == 1 && refused.text.contains("n3 does not answer"), "\(refused)")
            try cluster.start("n3")
            try await cluster.waitUntilReady()
            let few = try rebalance(cluster, "--drain", "n1", "--drain", "n2")
            #expect(few.code == 1 && few.text.contains("need 3 nodes, not 2"), "\(few)")
            let back = try rebalance(cluster)
            #expect(back.code == 0, "\(back)")
            #expect(await held(by: "n2", cluster) == 4)

            let file = cluster.data("backup")
            #expect(try cluster.backup(to: file).code == 0)
            for name in cluster.names { try cluster.crash(name) }
            let words = [
                "backup", file + "2", "--config", cluster.configurationPath, "--from",
                cluster.data("n3"),
            ]
            let partial = try cluster.holdfast(words)
            #expect(partial.code == 65 && partial.text.contains("is incomplete"), "\(partial)")
            #expect(try cluster.holdfast(words + ["--from", cluster.data("n2")]).code == 0)

            try cluster.reconfigure("11111111222", "99999999222")
            try cluster.reconfigure("groups: 4", "groups: 8")
            try cluster.readConfigurationAgain()
            for name in cluster.names {
                try FileManager.default.removeItem(atPath: cluster.data(name))
                #expect(try cluster.restore(name, from: file).code == 78)
                let restored = try cluster.restore(name, from: file, ["--groups", "8"])
                #expect(restored.code == 0, "\(restored)")
                try cluster.start(name)
            }
            try await cluster.waitUntilReady()
            try cluster.expect(0..<60, at: "n4")
            #expect(await held(by: "n4", cluster) ?? 8 < 8)
        }
    }

    @Test("a node cannot leave group 0 alone, and the commands that refusals suggest work")
    func departure() async throws {
        try await TestCluster.with(nodeCount: 5, groupCount: 4, settings: Self.settings) {
            cluster in
            func follow(_ said: String, adding options: [String] = []) throws {
                let advice = try #require(said.firstMatch(of: /: holdfast ([^\n]+)/), "\(said)").1
                let result = try cluster.holdfast(
                    advice.split(separator: " ").map(String.init) + options
                )
                #expect(result.code == 0, "\(result)")
            }
            try cluster.write(0..<40)
            let client = try RawClient(port: cluster.clusterPort(of: "n1"))
            client.send(command: ["HOLDFAST", "MEMBERS", "REMOVE", "0", "5"])
            try follow(client.line() ?? "", adding: ["--config", cluster.configurationPath])
            let view = await MembershipView.fetch(KnownCluster(cluster.configuration))
            #expect(view.roles(of: NodeID(5)).isEmpty)

            try cluster.crash("n4")
            try await cluster.waitUntilWritable(at: "n1")
            try follow(try rebalance(cluster).text)
            try cluster.expect(0..<40, at: "n1")

            try cluster.reconfigure(" id: 4\n", " id: 9\n")
            let status = try cluster.holdfast([
                "status", "--json", "--config", cluster.configurationPath,
            ])
            #expect(
                status.text.contains(#""level":"warning""#),
                "a dead member that the file lacks"
            )
            try cluster.reconfigure(" id: 3\n", " id: 8\n")
            let list = try cluster.holdfast([
                "members", "list", "--config", cluster.configurationPath,
            ])
            #expect(list.text.contains("id 3 answers at the address of id 8"), "\(list)")
        }
    }

    @Test(
        "a power cut while a node drops or gets a group loses nothing"
    )
    func powerCuts() async throws {
        let timing = "timing: {tick: 20ms, heartbeat: 40ms, election: 300ms}"
        try await TestCluster.with(nodeCount: 4, groupCount: 3, settings: Self.settings + [timing])
        { cluster in
            try cluster.write(0..<90)
            var cuts = 0
            for at in DiskTrial.isLong ? Array(1...45) : [9] {
                for flags in [["--drain", "n2"], []] {
                    let (armed, report) = (
                        cluster.directory + "/armed", cluster.directory + "/report"
                    )
                    let fault = DiskFault(kind: .cut, at: at, seed: UInt64(at))
                    try? FileManager.default.removeItem(atPath: armed)
                    #expect(try cluster.terminate("n2") == 0)
                    try cluster.start(
                        "n2",
                        environment: fault.environment(
                            directory: cluster.data("n2"),
                            armed: armed,
                            report: report
                        )
                    )
                    try await cluster.waitUntilReady()
                    try "".write(toFile: armed, atomically: true, encoding: .utf8)
                    cuts += try await move(cluster, flags) ? 1 : 0
                    try cluster.expect(0..<90, at: "n2")
                }
            }
            print("power cuts during moves: \(cuts), nothing is missing")
            #expect(cuts >= (DiskTrial.isLong ? 20 : 1))
        }
    }

    /// Runs `rebalance` until n2 has the groups of the plan. Returns whether its power was cut.
    private func move(_ cluster: TestCluster, _ flags: [String]) async throws -> Bool {
        let tool = NodeProcess()
        let start = {
            try tool.start(
                ["rebalance", "--config", cluster.configurationPath] + flags,
                log: cluster.log("tool"),
                program: "holdfast"
            )
        }
        try start()
        defer { tool.end(by: SIGKILL) }
        var wasCut = false
        try await cluster.wait(
            or: "the move does not end: \(try cluster.words("tool").suffix(500))"
        ) {
            if let code = try cluster.ended("n2") {
                let words = try cluster.words("n2").suffix(1_000)
                try #require(code == DiskFault.cutCode && !wasCut, "\(words)")
                wasCut = true
                try cluster.start("n2")
            }
            if let code = tool.ended(), code != 0 { try start() }
            guard tool.ended() == 0, let count = await held(by: "n2", cluster) else { return false }
            guard flags.isEmpty else {
                // The log is dropped before the snapshots.
                let snapshots = try cluster.snapshots(at: "n2").filter { !$0.hasPrefix("00000") }
                return count == 1 && snapshots.count == 2
                    && snapshots.allSatisfy { $0.hasSuffix("00000.snapshot") }
            }
            return count > 1
        }
        return wasCut
    }
}
