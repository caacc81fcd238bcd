// Checks that the alert rules and the Grafana dashboard in docs/monitoring use existing metrics.

import ClusterStatus
import Foundation
import TestConditions
import TestKit
import Testing

@Suite("Alert rules and dashboards", .realTime, .serialized)
struct MonitoringTests {
    private static let directory = URL.checkout("docs/monitoring")

    /// Returns the names of our metrics in a text.
    private static func names(in text: String) -> Set<String> {
        let words = text.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.map(String.init)
        return Set(words.filter { $0.hasPrefix("holdfast_") || $0.hasPrefix("process_") })
    }

    /// Sends reads that are forwarded or split among groups, while the nodes probe each other.
    private static func expectEachRequestCountsOnce(_ cluster: TestCluster) async throws {
        let keys = (0..<20).map { "k\($0)" }
        let requests = keys.map { "GET \($0)" } + ["MGET " + keys.joined(separator: " "), "QUIT"]
        func reads() async throws -> UInt64 {
            var status: ClusterStatus?
            try await cluster.wait {
                status = await ClusterStatus.fetch(cluster.configuration)
                return status?.nodes.allSatisfy { $0.problem == nil } == true
            }
            return status?.nodes.reduce(0) { $0 + $1.reads.count } ?? 0
        }
        let before = try await reads()
        let client = try RawClient(port: cluster.port(of: "n1"))
        client.send(requests.map { $0 + "\r\n" }.joined())
        #expect(client.all().hasSuffix("+OK\r\n"))
        for path in ["/readyz", "/dashboard/policies"] { _ = try HttpTests.get(path, cluster) }
        #expect(try HttpTests.events(cluster).contains("suspicious"))
        #expect(try await reads() - before == UInt64(keys.count + 1))
    }

    @Test("every metric that they use exists on a running node, and counts each request once")
    func names() async throws {
        try await TestCluster.with(settings: ["transport: {peers: tls, clients: both}"]) {
            cluster in
            try cluster.write(0..<3)
            try await Self.expectEachRequestCountsOnce(cluster)
            // Only errors that have occurred are reported.
            let client = try RawClient(port: cluster.port(of: "n1"))
            client.send("nonsense\r\n")
            #expect(client.line()?.hasPrefix("-ERR") == true)
            // Nodes measure the round trips at intervals.
            try await cluster.wait {
                try HttpTests.get("/metrics", cluster).text.contains("round_trip_seconds{")
            }
            let samples = try HttpTests.get("/metrics", cluster).text.split(separator: "\n")
                .filter { !$0.hasPrefix("#") }
            // Only a clone gives this one a sample.
            let told = Self.names(in: samples.joined(separator: "\n")).union(["holdfast_clone"])
            for file in ["holdfast.rules.yml", "grafana.json"] {
                let url = Self.directory.appendingPathComponent(file)
                let named = Self.names(in: try String(contentsOf: url, encoding: .utf8))
                #expect(named.count > 10)
                #expect(named.subtracting(told) == [], "\(file)")
            }
        }
    }

    @Test("each request of a pipeline counts for its own command, and so does each error")
    func commands() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            func replies(_ lines: [String]) throws -> String {
                let client = try RawClient(port: cluster.port(of: "n1"))
                client.send((lines + ["QUIT"]).map { $0 + "\r\n" }.joined())
                return client.all()
            }
            let requests = [
                "SET a 1", "GET a", "SELECT 16", "GET a", "SESSION LIST x", "ACL HELP", "nonsense",
                "MGET a b",
            ]
            _ = try replies(requests)
            let info = try replies(["INFO commandstats errorstats"]).split(separator: "\r\n")
            func fields(_ name: String) -> [Substring] {
                info.first { $0.hasPrefix(name + ":") }?.split { $0 == ":" || $0 == "," } ?? []
            }
            for (name, calls, failures) in [
                ("set", 1, 0), ("get", 2, 0), ("select", 1, 1), ("session|list", 1, 0),
                ("acl", 1, 0), ("mget", 1, 0),
            ] {
                let found = fields("cmdstat_" + name)
                #expect(found.contains("calls=\(calls)"), "\(name): \(found)")
                #expect(found.contains("failed_calls=\(failures)"), "\(name): \(found)")
            }
            #expect(fields("errorstat_ERR").contains("count=2"), "\(info)")
            // A text that cannot be an id counts as a guess too, with the address that the client
            // gave.
            _ = try replies(["SESSION VALIDATE guess IP 203.0.113.9", "SESSION VALIDATE guess"])
            let guesses = try replies(["INFO holdfast"])
            #expect(guesses.contains("unknown_ids:2\r\n"), "\(guesses)")
            let times = try replies(["LATENCY HISTOGRAM get", "SLOWLOG LEN", "SLOWLOG GET"])
            #expect(times.contains("$5\r\ncalls\r\n:2\r\n"), "\(times)")
            #expect(!times.contains("-ERR"), "\(times)")
        }
    }
}
