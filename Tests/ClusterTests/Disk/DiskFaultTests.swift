// Lets every call that a node makes to its disk fail, once or permanently: the first one, the
// second one, and so on until a run needs fewer calls. After each, the node has ended with its exit
// code or continued, and nothing that it acknowledged is missing. By default only a few calls of
// each phase are tried, with one kind of fault for each in turn; HOLDFAST_TORTURE=1 tries every
// call.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("A node whose disk fails", .realTime, .serialized)
struct DiskFaultTests {
    private struct Tally {
        var cases = 0
        var ended = 0
        var acknowledged = 0
    }

    @Test(
        "the Nth call fails, once or permanently, before or after it took effect: nothing is lost",
        .nodes(1)
    )
    func everyCall() async throws {
        for plan in DiskTrial.plans {
            let phase = plan.phase
            var tally = Tally()
            let name = "disk errors, phase \(phase)"
            let last = try await DiskTrial.forEachCall(of: name, step: plan.step) { at in
                try await tryAll(at: at, phase, &tally)
            }
            print(
                """
                \(name): \(tally.cases) cases, calls 1 to \(last), \
                \(tally.ended) ended the node, \(tally.acknowledged) writes acknowledged, none lost
                """
            )
            #expect(tally.cases >= plan.casesMin)
        }
    }

    @Test(
        "a snapshot that the disk does not accept is given up, and the node continues",
        .nodes(1)
    )
    func snapshot() async throws {
        for at in [1, 3] {
            let fault = DiskFault(kind: .lost, at: at, call: "sync_file_range")
            let trial = try DiskTrial(fault, .checkpoint)
            defer { trial.remove() }
            try await trial.run()
            #expect(try trial.struck().map(\.call) == ["sync_file_range"])
            #expect(try trial.words.contains("cannot store a snapshot"))
            try trial.crash()
            try await trial.check()
        }
    }

    @Test("a failed sync of the directory ends the node, also while it restores a deleted file")
    func directorySync() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 1) { cluster in
            try cluster.crash("n1")
            let (data, armed) = (cluster.data("n1"), cluster.directory + "/armed")
            let environment = DiskFault(kind: .error, at: 1, file: data, call: "fsync").environment(
                directory: data,
                armed: armed,
                report: cluster.directory + "/report"
            )
            try cluster.start("n1", environment: environment)
            try await cluster.waitUntilReady()
            #expect(FileManager.default.createFile(atPath: armed, contents: nil))
            try FileManager.default.removeItem(atPath: data + "/identity")
            try await cluster.wait { try cluster.ended("n1") == 74 }
            #expect(try cluster.words("n1").contains("fsync of \(data) failed"))
        }
    }

    @Test("if a disk hangs, other nodes lead, and the node reports that and finally stops")
    func hang() async throws {
        let settings = ["timing: {disk-stall: 500ms, disk-stop: 4s}"]
        try await TestCluster.with(settings: settings) { cluster in
            let victim = "n2"
            let armed = cluster.directory + "/armed"
            try cluster.crash(victim)
            let fault = DiskFault(kind: .hang, at: 1, milliseconds: 60_000)
            try cluster.start(
                victim,
                environment: fault.environment(
                    directory: cluster.data(victim),
                    armed: armed,
                    report: cluster.directory + "/report"
                )
            )
            try await cluster.waitUntilReady()
            // It gets back the groups for which it is the preferred leader.
            var key = ""
            try await cluster.wait {
                for number in 0..<12 {
                    key = "hang-\(number)"
                    if try await cluster.leader(of: key) == victim { return true }
                }
                return false
            }
            #expect(FileManager.default.createFile(atPath: armed, contents: nil))
            let client = try RawClient(port: cluster.port(of: victim))
            client.send(command: ["SET", key, "1"])
            try await cluster.wait(for: "disk write stalled", from: victim)
            let status = await ClusterStatus.fetch(cluster.configuration)
            #expect(status.nodes.first { $0.name == victim }?.disk == .stalled)
            try await cluster.wait { try await cluster.leader(of: key) != victim }
            var code: Int32?
            try await cluster.wait {
                code = try cluster.ended(victim)
                return code != nil
            }
            #expect(code == 74)
            #expect(try cluster.words(victim).contains("timing.disk-stop"))
        }
    }

    @Test("a checkpoint starts after the writes that it moves were answered")
    func checkpoint() async throws {
        let settings = ["timing: {disk-stall: 500ms, disk-stop: 1s}"]
        try await TestCluster.with(nodeCount: 1, groupCount: 1, settings: settings) { cluster in
            try cluster.crash("n1")
            let report = cluster.directory + "/report"
            let armed = cluster.directory + "/armed"
            let fault = DiskFault(
                kind: .hang,
                at: 1,
                file: cluster.data("n1") + "/log.db",
                call: "pwrite",
                milliseconds: 60_000
            )
            let environment = fault.environment(
                directory: cluster.data("n1"),
                armed: armed,
                report: report
            )
            try cluster.start("n1", environment: environment)
            try await cluster.waitUntilReady()
            #expect(FileManager.default.createFile(atPath: armed, contents: nil))
            var writer = try RawClient(port: cluster.port(of: "n1"))
            var written = 0
            repeat {
                written += 1
                writer.send(command: ["SET", "key-\(written)", TestCluster.filling])
            } while writer.line() == "+OK" && written < 200
            #expect(FileManager.default.fileExists(atPath: report), "no checkpoint")
            try await cluster.wait { try cluster.ended("n1") == 74 }

            // The write without an answer was not stored: it came after the checkpoint had started.
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            writer = try RawClient(port: cluster.port(of: "n1"))
            writer.send(command: ["EXISTS", "key-\(written)", "key-\(written - 1)"])
            #expect(writer.line() == ":1")
        }
    }

    /// Returns `false` if a run has fewer calls.
    private func tryAll(
        at: Int,
        _ phase: DiskTrial.Phase,
        _ tally: inout Tally
    ) async throws -> Bool {
        let always = [
            DiskFault(kind: .error, at: at), DiskFault(kind: .error, at: at, isForever: true),
        ]
        let inTurns = [
            DiskFault(kind: .late, at: at), DiskFault(kind: .lost, at: at),
            DiskFault(kind: .error, at: at, errno: ENOSPC),
        ]
        let all = always + inTurns
        // All of them at each call would take hours.
        let chosen =
            DiskTrial.isLong
            ? always + [inTurns[at % inTurns.count]] : [all[tally.cases % all.count]]
        for fault in chosen {
            let trial = try DiskTrial(fault, phase)
            defer { trial.remove() }
            try await trial.run()
            let struck = try trial.struck()
            if let code = trial.code, code != 0 || phase != .stop {
                let words = try trial.words
                #expect(!struck.isEmpty, "it ended by itself with \(code): \(words)")
                #expect(code == 74, "\(fault), \(struck): \(words)")
                // One line names the problem and its cause.
                let reasons = words.split(separator: "\n").filter { $0.hasPrefix("holdfastd: ") }
                #expect(reasons.count == 1, "\(words)")
                tally.ended += 1
            } else {
                let mayGoOn = struck.allSatisfy { !$0.isFatal }
                #expect(mayGoOn, "\(fault), \(struck): the node goes on")
            }
            try trial.crash()
            try await trial.check()
            if struck.isEmpty { return false }
            tally.cases += 1
            tally.acknowledged += trial.acknowledged
        }
        return true
    }
}
