// Clients that behave unlike our client library: HTTP on a client port, a sending side that is
// closed early, connections that are never closed, transactions.

import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("Unusual clients of a node", .realTime, .serialized)
struct UnusualClientTests {
    @Test("nothing that a web page sends is executed")
    func webPage() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let port = try cluster.port(of: "n1")
            let client = try RawClient(port: port)
            client.send(command: ["SET", "k", "mine"])
            #expect(client.line() == "+OK")
            for method in ["POST", "PUT", "GET"] {
                let page = try RawClient(port: port)
                page.send("\(method) / HTTP/1.1\r\nHost: localhost\r\n\r\nSET k theirs\r\n")
                #expect(page.line() == nil, "\(method) has an answer")
            }
            client.send(command: ["GET", "k"])
            #expect(client.bulk() == "mine")
            try await cluster.wait(for: "sent HTTP", from: "n1")
        }
    }

    @Test("a client that closes its sending side gets all its replies")
    func halfClosed() async throws {
        // A write that has waited for half an election timeout would be dropped.
        let settings = ["timing: {election: 4s}"]
        try await TestCluster.with(nodeCount: 1, settings: settings) { cluster in
            for port in [try cluster.port(of: "n1"), try cluster.clusterPort(of: "n1")] {
                for _ in 0..<20 {
                    let client = try RawClient(port: port)
                    client.send("PING\r\nSET a 1\r\nGET a\r\nSESSION CREATE bob\r\nPING\r\n")
                    client.finishSending()
                    #expect(client.line() == "+PONG")
                    #expect(client.line() == "+OK")
                    #expect(client.bulk() == "1")
                    #expect(client.line() == "*14")
                    var last: String?
                    while let line = client.line() { last = line }
                    #expect(last == "+PONG")
                }
            }
            // More than the sockets hold before the client reads.
            let big = try RawClient(port: cluster.port(of: "n1"))
            let value = String(repeating: "b", count: 1_000_000)
            big.send(command: ["SET", "big", value])
            #expect(big.line() == "+OK")
            for _ in 0..<20 { big.send(command: ["GET", "big"]) }
            big.finishSending()
            for _ in 0..<20 { #expect(big.text()?.utf8.count == value.utf8.count) }
            #expect(big.isClosed())
            // A connection without requests closes at once.
            let idle = try RawClient(port: cluster.port(of: "n1"))
            idle.finishSending()
            #expect(idle.isClosed())
        }
    }

    @Test("leaked connections of an application block neither other nodes nor the operator")
    func leak() async throws {
        try await TestCluster.with(settings: ["limits: {clients: 20}"]) { cluster in
            let key = "k"
            let owner = try cluster.holdfast(
                ["leader", "--config", cluster.configurationPath, "--", key]
            )
            let leader = owner.text.trimmingCharacters(in: .whitespacesAndNewlines)
            let other = try #require(cluster.names.first { $0 != leader })
            let port = try cluster.clusterPort(of: leader)
            let leaked = try (0..<100).map { _ in try RawClient(port: port) }
            let client = try RawClient(port: cluster.port(of: other))
            client.send(command: ["SET", key, "1"])
            #expect(client.line() == "+OK")
            let status = await ClusterStatus.fetch(cluster.configuration)
            #expect(status.nodes.allSatisfy { $0.problem == nil })
            // Another connection of an application is still refused.
            let late = try RawClient(port: port)
            late.send(command: ["GET", key])
            #expect(late.line() == "-ERR max number of clients reached")
            #expect(leaked.count == 100)
        }
    }

    @Test("a transaction across the slots of a spread database does nothing")
    func transaction() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let client = try RawClient(port: cluster.port(of: "n1"))
            client.send("MULTI\r\nSET a 1\r\nSET b 2\r\nEXEC\r\nEXISTS a b\r\n")
            let lines = (0..<5).map { _ in client.line() ?? "nothing" }
            #expect(lines[0] == "+OK" && lines[1] == "+QUEUED")
            #expect(lines[2].hasPrefix("-CROSSSLOT"))
            #expect(lines[3].hasPrefix("-EXECABORT"))
            #expect(lines[4] == ":0")
        }
    }

    @Test("clients get a map without gaps, also right after startup and without a majority")
    func clusterMap() async throws {
        try await TestCluster.with { cluster in
            func slots(of name: String) throws -> Int {
                let client = try RawClient(port: cluster.clusterPort(of: name))
                client.send(command: ["CLUSTER", "NODES"])
                let lines = try #require(client.text()).split(separator: "\n")
                let ranges = lines.flatMap { $0.split(separator: " ").dropFirst(8) }
                return ranges.reduce(0) { sum, range in
                    let ends = range.split(separator: "-").compactMap { Int($0) }
                    return sum + (ends.count == 2 ? ends[1] - ends[0] + 1 : 0)
                }
            }
            #expect(try slots(of: "n1") == 16_384)
            for name in cluster.names { try cluster.crash(name) }
            try cluster.start("n1")
            let node = try #require(cluster.configuration.nodes.first)
            try await cluster.wait { (try? await NodeProbe.send(node, ["PING"])) != nil }
            #expect(try slots(of: "n1") == 16_384)
        }
    }
}
