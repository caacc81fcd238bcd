// Kills nodes under clients that do not retry: at a standalone port, through the Sentinel ports,
// and behind haproxy.

import Bytes
import ClusterConfig
import Foundation
import TestConditions
import Testing

@Suite("Failover for plain Redis clients", .realTime)
struct FailoverTests {
    @Test(
        "the death of another node fails no write, and clients find a live one",
        .needs("haproxy")
    )
    func failover() async throws {
        // An election on a slow machine must not end a request.
        let settings = [TestCluster.sentinels, "timing: {parking: 60s, commit: 60s}"]
        try await TestCluster.with(settings: settings) { cluster in
            let proxy = try Proxy.haproxy(cluster)
            defer { proxy.process.end(by: SIGKILL) }
            // A node repeats writes once it has seen that their groups have left level 1.
            for name in cluster.names {
                try await cluster.wait {
                    let client = try RawClient(port: cluster.clusterPort(of: name))
                    client.send(command: ["HOLDFAST", "UPGRADE", "STATUS"])
                    client.finishSending()
                    return client.all().contains("level\r\n:\(ClusterLevel.latest.rawValue)")
                }
            }
            var victim = ""
            try await cluster.wait {
                let masters = try Set(cluster.names.map { try master(cluster, asking: $0) })
                victim = masters.first ?? ""
                return masters.count == 1 && !victim.isEmpty
            }
            let (survivor, third) = try {
                let others = cluster.names.filter { $0 != victim }
                return (try #require(others.first), try #require(others.last))
            }()
            let subscriber = try sentinel(cluster, survivor)
            subscriber.send(command: ["SUBSCRIBE", "+switch-master"])
            #expect((0..<6).compactMap { _ in subscriber.line() }.last == ":1")
            let client = try RawClient(port: cluster.port(of: survivor), seconds: 90)
            try write(with: client) { try cluster.crash(victim) }
            let message = (0..<7).compactMap { _ in subscriber.line() }.last ?? ""
            #expect(message.hasPrefix("sessions 127.0.0.1 "), "\(message)")
            try await cluster.wait {
                try [survivor, third].contains(master(cluster, asking: third))
            }
            for _ in cluster.names {
                try await cluster.wait {
                    (try? RawClient(port: proxy.port))?.set("a", to: "1") == "+OK"
                }
            }

            try cluster.crash(third)
            client.send(command: ["GET", "a"])
            #expect(client.line() == nil, "the client must ask a Sentinel port again")
            try await cluster.wait { try master(cluster, asking: survivor) == "" }
        }
    }

    @Test("a write that its client has given up at a paused node does not run, at any port")
    func givenUp() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let (standalone, own) = (try cluster.port(of: "n1"), try cluster.clusterPort(of: "n1"))
            let patient = try RawClient(port: standalone, seconds: 90)
            try cluster.freeze("n1")
            let scripts = [
                "SET a 1", "GET a\r\nSET a 1", "MULTI\r\nSET a 1\r\nEXEC",
                #"EVAL "redis.call('SET', KEYS[1], 1)" 1 a"#, "SESSION CREATE alice",
            ]
            let gone = try [standalone, own].flatMap { port in
                try scripts.map { script in
                    let client = try RawClient(port: port, seconds: 90)
                    client.send(script + "\r\n")
                    client.finishSending()
                    return client
                }
            }
            patient.send("SET b 1\r\n")
            // The length of the pause is the input.
            try await Task.sleep(for: .seconds(1))
            try cluster.signal("n1", SIGCONT)
            for client in gone {
                let replies = client.all()
                #expect(replies.contains("the write has waited; nothing was done"), "\(replies)")
            }
            #expect(patient.line() == "+OK")
            patient.send("EXISTS a\r\nSESSION LIST alice\r\n")
            #expect(patient.line() == ":0")
            #expect(patient.line() == "*0")
        }
    }

    @Test("a node that has no leader gives a new connection the cause, and closes it")
    func outage() async throws {
        let cluster = try TestCluster(settings: [TestCluster.sentinels, "timing: {parking: 2s}"])
        defer { cluster.remove() }
        try await NodePermits.shared.hold(1) {
            try cluster.start("n1")
            try await cluster.wait {
                guard let client = try? RawClient(port: cluster.port(of: "n1"), seconds: 90) else {
                    return false
                }
                client.send(command: ["SET", "a", "1"])
                return client.line()?.hasPrefix("-UNAVAILABLE") == true
                    && client.isClosed()
            }
        }
    }

    /// Keeps writes to all groups in flight while `fault` happens. Each must run once, in order.
    private func write(with client: RawClient, fault: () throws -> Void) throws {
        let (keys, rounds) = (24, 40)
        for _ in 0..<rounds {
            for key in 0..<keys { client.send(command: ["INCRBY", "counter \(key)", "1"]) }
        }
        for number in 0..<keys * rounds {
            if number == keys * rounds / 4 { try fault() }
            try #require(client.line() == ":\(number / keys + 1)")
        }
    }

    private func sentinel(_ cluster: TestCluster, _ name: String) throws -> RawClient {
        try RawClient(
            port: #require(cluster.configuration.node(named: name)?.sentinelPort),
            seconds: 90
        )
    }

    /// Returns the name of the master; empty if the node closes the connection instead.
    private func master(_ cluster: TestCluster, asking name: String) throws -> String {
        let client = try sentinel(cluster, name)
        client.send(command: ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "sessions"])
        let port = (0..<5).compactMap { _ in client.line() }.last
        return cluster.configuration.nodes.first { "\($0.standalonePort)" == port }?.name ?? ""
    }
}
