// Restarts all nodes with new addresses, like a cluster of containers: they find each other by the
// configuration.

import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastServer
import HoldfastWire
import Testing

@Suite("A cluster that has moved", .serialized)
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
