// Cuts the power before any call that a node makes to its disk: data that was not synced is lost,
// completely or in parts, and names that were not made durable are as before. The node starts again
// with everything that it acknowledged. By default only every few calls are tried;
// HOLDFAST_TORTURE=1 tries each, with several seeds.

import Foundation
import TestConditions
import Testing

@Suite("A node whose power is cut", .realTime, .serialized)
struct PowerCutTests {
    @Test(
        "before the Nth call to the disk, at startup, at work or at a stop: nothing is lost",
        .nodes(1)
    )
    func everyCall() async throws {
        for plan in DiskTrial.plans {
            let phase = plan.phase
            var cuts = 0
            var acknowledged = 0
            var struck: Set<String> = []
            let name = "power cuts, phase \(phase)"
            let last = try await DiskTrial.forEachCall(of: name, step: plan.step) { at in
                for seed in 1...plan.seeds {
                    let mixed = UInt64(at * 8 + seed)
                    let trial = try DiskTrial(DiskFault(kind: .cut, at: at, seed: mixed), phase)
                    defer { trial.remove() }
                    try await trial.run()
                    let calls = try trial.struck()
                    let isStruck = !calls.isEmpty
                    struck.formUnion(calls.map(\.path))
                    let words = try trial.words
                    let unstruckCode: Int32? = phase == .stop ? 0 : nil
                    #expect(trial.code == (isStruck ? DiskFault.cutCode : unstruckCode), "\(words)")
                    try trial.crash()
                    try await trial.check()
                    guard isStruck else { return false }
                    cuts += 1
                    acknowledged += trial.acknowledged
                }
                return true
            }
            print(
                """
                \(name): \(cuts) cuts, calls 1 to \(last), \
                \(acknowledged) writes acknowledged, none lost
                """
            )
            #expect(cuts >= plan.casesMin)
            #expect(phase != .checkpoint || struck.contains("/log.db"), "\(struck)")
        }
    }

    /// After a failed write, Linux treats the data as written, and programs can still read it.
    @Test(
        "after a failed sync and a restart: nothing that the new process has read is lost",
        .nodes(1)
    )
    func forgotten() async throws {
        var cuts = 0
        for at in [1, 2, 9] {
            let fault = DiskFault(kind: .forgotten, at: at, call: "fdatasync")
            let trial = try DiskTrial(fault, .work)
            defer { trial.remove() }
            try await trial.run()
            #expect(trial.code == 74)
            #expect(try trial.struck().map(\.path) == ["/log.db-wal"])
            let acknowledged = trial.acknowledged
            try await trial.goOn(with: DiskFault(kind: .cut, at: at, seed: UInt64(at)))
            let words = try trial.words
            #expect(trial.code == DiskFault.cutCode, "\(words)")
            #expect(trial.acknowledged >= acknowledged + 10)
            try await trial.check()
            cuts += 1
        }
        #expect(cuts == 3)
    }

    @Test("startup makes recovered data durable before it reads the data", .nodes(1))
    func writtenAgain() async throws {
        // Nothing hangs: each call is only recorded.
        let trial = try DiskTrial(DiskFault(kind: .hang, at: 1, isForever: true), .restart)
        defer { trial.remove() }
        try await trial.run()
        let written = try trial.struck().filter {
            ["pwrite", "fsync", "fdatasync"].contains($0.call)
        }
        #expect(
            written.prefix(7).map { "\($0.call) \($0.path)" } == [
                "fsync /snapshots", "pwrite /log.db-wal", "fdatasync /log.db-wal", "pwrite /votes",
                "fdatasync /votes", "pwrite /votes", "fdatasync /votes",
            ]
        )
        try trial.crash()
        try await trial.check()
    }

    @Test("of all nodes of a cluster at once, under load: nothing that was acknowledged is lost")
    func allNodes() async throws {
        let settings = ["snapshot: {entries: 60, trailing: 5}"]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            let load = Load(client: client)
            var cuts = 0
            let rounds = DiskTrial.isLong ? 60 : 2
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<6 { group.addTask { await load.run(worker: worker) } }
                defer { load.stop() }
                for round in 1...rounds { cuts += try await cutAll(cluster, load, round) }
            }
            let ledger = try await load.check()
            print(
                """
                power cuts of all nodes: \(rounds) times, \(cuts) cuts; acknowledged: \
                \(ledger.created) logins, \(ledger.revocations) logouts, none lost
                """
            )
            #expect(ledger.broken.prefix(5) == [])
            #expect(ledger.created >= 40 * rounds)
            #expect(ledger.revocations >= 6 * rounds)
            #expect(cuts >= 3 * rounds / 2)
        }
    }

    /// Cuts the power of all nodes. Returns how many of them were writing; a node that had nothing
    /// to write is killed.
    private func cutAll(_ cluster: TestCluster, _ load: Load, _ round: Int) async throws -> Int {
        let armed = cluster.directory + "/armed-\(round)"
        for name in cluster.names { try cluster.crash(name) }
        for (place, name) in cluster.names.enumerated() {
            // Each node ends within twelve calls, so all of them end within milliseconds.
            let at = 1 + (round * 5 + place * 7) % 12
            let fault = DiskFault(kind: .cut, at: at, seed: UInt64(round * 8 + place))
            let environment = fault.environment(
                directory: cluster.data(name),
                armed: armed,
                report: cluster.directory + "/report"
            )
            try cluster.start(name, environment: environment)
        }
        try await cluster.waitUntilReady()
        try await cluster.wait(forLogins: 40, of: load)
        #expect(FileManager.default.createFile(atPath: armed, contents: nil))
        var codes: [Int32] = []
        for name in cluster.names {
            for _ in 0..<100 {
                if let code = try cluster.ended(name) {
                    codes.append(code)
                    break
                }
                try await Task.sleep(for: .milliseconds(20))
            }
            try cluster.crash(name)
        }
        #expect(codes.allSatisfy { $0 == DiskFault.cutCode }, "\(codes)")
        for name in cluster.names { try cluster.start(name) }
        try await cluster.waitUntilReady()
        return codes.count
    }
}
