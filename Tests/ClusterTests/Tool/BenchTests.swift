// `holdfast bench` on a real cluster.

import Foundation
import TestConditions
import Testing

@Suite("holdfast bench", .realTime)
struct BenchTests {
    private struct Report: Decodable {
        struct Requests: Decodable {
            var count: Int
            var perSecond: Int
            var medianMicroseconds: Int
            var longestMicroseconds: Int
        }

        var reads: Requests
        var writes: Requests
        var errors: [String: Int]
        var lostConnections: Int
        var unanswered: Int

        var isFlawless: Bool { errors.isEmpty && lostConnections + unanswered == 0 }
    }

    @Test("sends requests to the leader of each group, and keeps to a rate")
    func load() async throws {
        try await TestCluster.with(settings: ["transport: {peers: tls}"]) { cluster in
            func bench(_ options: [String], seconds: Int) throws -> Report {
                let all = options + ["--seconds", "\(seconds)", "--keys", "300", "--json"]
                let done = try cluster.holdfast(
                    ["bench"] + all + ["--config", cluster.configurationPath]
                )
                // On a slow host, there are lines of progress too.
                let lines = done.text.split(separator: "\n")
                let text = try #require(lines.last { $0.hasPrefix("{") }, "\(done.text)")
                let report = try JSONDecoder().decode(Report.self, from: Data(text.utf8))
                #expect(done.code == (report.isFlawless ? 0 : 1), "\(done.text)")
                return report
            }
            /// Runs longer each time, until a busy host has let enough requests through.
            func bench(_ options: [String], until isEnough: (Report) -> Bool) throws
                -> (report: Report, seconds: Int)
            {
                for seconds in [1, 4, 16, 64] {
                    let report = try bench(options, seconds: seconds)
                    if isEnough(report) { return (report, seconds) }
                }
                throw ProcessFailure(description: "too few requests with \(options)")
            }
            // Connections have to log in.
            let user = [
                "users", "add", "a", "--role", "app", "--config", cluster.configurationPath,
            ]
            #expect(try cluster.holdfast(user).code == 0)
            for name in cluster.names {
                try await cluster.wait(or: "\(name) does not know the user") {
                    let client = try RawClient(port: cluster.port(of: name))
                    client.send(command: ["GET", "a"])
                    return client.line()?.hasPrefix("-NOAUTH") == true
                }
            }
            for options in [["--pipeline", "4"], ["--standalone"]] {
                let (report, _) = try bench(["--clients", "7"] + options) {
                    $0.reads.count > 0 && $0.writes.count > 0
                }
                #expect(report.reads.medianMicroseconds <= report.reads.longestMicroseconds)
                // On a slow host, a group may change its leader meanwhile.
                #expect(Set(report.errors.keys).isSubset(of: ["UNAVAILABLE"]))
                #expect(report.lostConnections == 0)
            }
            let slow = try bench(["--clients", "2", "--rate", "20", "--writes", "0"]) {
                $0.reads.count > 0
            }
            #expect(slow.report.writes.count == 0)
            #expect(slow.report.reads.count <= 20 * slow.seconds + 2)
            // The client cannot keep this rate, so it sends for five more seconds, which count.
            let behind = try bench(["--clients", "1", "--rate", "10000000", "--writes", "0"]) {
                $0.reads.count >= 20
            }
            let reads = behind.report.reads
            #expect((reads.perSecond - 1) * (behind.seconds + 4) <= reads.count)
        }
    }

    private struct SessionReport: Decodable {
        var logins, validations, touches, refreshes, logouts: Report.Requests
        var errors: [String: Int]
        var wrongReplies: Int
    }

    private func benchSessions(
        _ options: String,
        on cluster: TestCluster
    ) throws -> (report: SessionReport, hasSucceeded: Bool) {
        let arguments = "bench --workload sessions --json \(options)".split(separator: " ")
        let done = try cluster.holdfast(
            arguments.map(String.init) + ["--config", cluster.configurationPath]
        )
        let text = try #require(
            done.text.split(separator: "\n").last { $0.hasPrefix("{") },
            "\(done.text)"
        )
        return (try JSONDecoder().decode(SessionReport.self, from: Data(text.utf8)), done.code == 0)
    }

    @Test("the session workload sends every kind of request, and its sessions are valid")
    func sessions() async throws {
        try await TestCluster.with(settings: ["transport: {peers: tls}"]) { cluster in
            for options in ["", "--standalone"] {
                var fewest = 0
                // A slow host needs longer to reach the rare kinds.
                for seconds in [3, 9, 27] where fewest == 0 {
                    let load = "--clients 7 --pipeline 8 --keys 700 --seconds \(seconds) \(options)"
                    let (report, hasSucceeded) = try benchSessions(load, on: cluster)
                    let kinds = [report.logins, report.touches, report.refreshes, report.logouts]
                    fewest = kinds.map(\.count).min() ?? 0
                    #expect(fewest == 0 || report.validations.count > report.logins.count)
                    #expect(report.wrongReplies == 0)
                    // On a slow host, a group may change its leader meanwhile.
                    #expect(Set(report.errors.keys).isSubset(of: ["UNAVAILABLE"]))
                    #expect(hasSucceeded || !report.errors.isEmpty)
                }
                #expect(fewest > 0)
            }
        }
    }

    @Test("the session workload fails if its sessions end early")
    func endedSessions() async throws {
        try await TestCluster.with { cluster in
            // Each login ends the subject's previous session.
            let policy = ["policy", "set", "default", "--max-evict", "1"]
            #expect(
                try cluster.holdfast(policy + ["--config", cluster.configurationPath]).code == 0
            )
            let load = "--clients 2 --pipeline 8 --keys 1 --seconds 2 --standalone"
            let (report, hasSucceeded) = try benchSessions(load, on: cluster)
            #expect(report.wrongReplies > 0)
            #expect(!hasSucceeded)
        }
    }
}
