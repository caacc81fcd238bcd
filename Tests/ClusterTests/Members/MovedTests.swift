// Restarts all nodes with new addresses, like a cluster of containers: they find each other by the
// configuration.

import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastServer
import HoldfastWire
import TestConditions
import Testing

@Suite("A cluster that has moved", .realTime, .serialized)
struct MovedTests {
    @Test("serves at its new addresses, and sends clients there")
    func allAddresses() async throws {
        try await TestCluster.with { cluster in
            try cluster.write(0..<20)
            for name in cluster.names { _ = try cluster.terminate(name) }
            try cluster.reconfigure("host: 127.0.0.1", "host: 127.0.0.2")
            for name in cluster.names { try cluster.start(name) }
            let moved = try ClusterConfiguration(path: cluster.configurationPath)
            try await cluster.wait(or: try cluster.words("n1")) {
                await ClusterStatus.fetch(moved).isReady
            }
            for node in moved.nodes {
                let found = try await KnownCluster(seeds: [(node.host, node.clusterPort)])
                #expect(found.nodes.map(\.contact) == moved.nodes.map(\.contact))
                #expect(
                    try await hosts(in: NodeProbe.send(node, ["CLUSTER", "SLOTS"])) == ["127.0.0.2"]
                )
                // The keys of all leaders, most of them through other nodes.
                var standalone = node
                standalone.clusterPort = node.standalonePort
                for key in 0..<20 {
                    let reply = try await NodeProbe.send(
                        standalone,
                        ["GET", "key-\(key)"],
                        timeout: .seconds(60)
                    )
                    #expect(reply == .bulk(ArraySlice("\(key)".utf8)))
                }
            }
        }
    }

    @Test("forwards while only one node has restarted with the new client ports")
    func clientPorts() async throws {
        try await TestCluster.with { cluster in
            let old = try ClusterConfiguration(path: cluster.configurationPath).nodes
            // Swapped, because other ports may be in use.
            for node in old {
                let (one, other) = (node.clusterPort, node.standalonePort)
                try cluster.reconfigure("cluster-port: \(one)", "cluster-port: \(other)")
                try cluster.reconfigure("standalone-port: \(other)", "standalone-port: \(one)")
            }
            _ = try cluster.terminate("n1")
            try cluster.start("n1")
            let current =
                try [ClusterConfiguration(path: cluster.configurationPath).nodes[0]] + old[1...]
            for var node in current {
                let seed = (node.host, node.clusterPort)
                try await cluster.wait {
                    let found = try? await KnownCluster(seeds: [seed])
                    return found?.nodes.map(\.contact) == current.map(\.contact)
                }
                node.clusterPort = node.standalonePort
                for key in 0..<20 {
                    try await cluster.wait { [node] in
                        (try? await NodeProbe.send(node, ["SET", "key-\(key)", "v"])) == .ok
                    }
                }
            }
        }
    }

    @Test("the status finds nodes that do not listen at their configured ports yet")
    func statusBeforeRestart() async throws {
        try await TestCluster.with { cluster in
            var known = KnownCluster(cluster.configuration)
            for (index, port) in zip(1..., try TestCluster.freePorts(2)) {
                known.nodes[index].clusterPort = port
            }
            #expect(await !ClusterStatus.fetch(known).isReady)
            try await cluster.wait { [known] in await ClusterStatus.fetchAllMembers(known).isReady }
        }
    }

    @Test("takes writes while a preferred leader reaches the others, but they cannot reach it")
    func unreachable() async throws {
        try await TestCluster.with(settings: ["timing: {election: 1s}"]) { cluster in
            try await cluster.wait { await cluster.groupsLed(by: "n3") > 0 }
            _ = try cluster.terminate("n3")
            let old = try ClusterConfiguration(path: cluster.configurationPath).nodes[2].peerPort
            let new = try TestCluster.freePorts(1)[0]
            try cluster.reconfigure("peer-port: \(old)", "peer-port: \(new)")
            try cluster.start("n3")
            let moved = try ClusterConfiguration(path: cluster.configurationPath)
            // A node gets its groups back after three seconds.
            try await cluster.wait {
                let view = await MembershipView.fetch(moved)
                return view.resources[moved.nodes[2].id]?.uptimeMilliseconds ?? 0 > 6_000
            }
            try cluster.write(0..<20)
        }
    }

    /// Returns the hosts of CLUSTER SLOTS: the first element of each range's third item.
    private func hosts(in reply: RESPValue) -> Set<String> {
        guard case .array(let ranges) = reply else { return [] }
        return Set(
            ranges.map { range in
                guard case .array(let items) = range, items.count > 2,
                    case .array(let node) = items[2], case .bulk(let host)? = node.first
                else { return "none in \(range)" }
                return String(decoding: host, as: UTF8.self)
            }
        )
    }
}
