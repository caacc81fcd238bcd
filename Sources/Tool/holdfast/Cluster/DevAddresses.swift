// Tells people, scripts and the command of `holdfast dev` how to connect to its cluster.

import Bytes
import ClusterConfig
import HoldfastAdmin
import Sealing

struct DevAddresses {
    let directory: DevDirectory
    let pids: [String: CInt]
    /// The address of the proxy, if one runs.
    var proxy: String?

    private var nodes: [NodeConfiguration] { directory.configuration.nodes }
    private var host: String { HostName.isWildcard(nodes[0].host) ? "127.0.0.1" : nodes[0].host }
    private var redisURL: String { "redis://\(proxy ?? address(nodes[0].standalonePort))" }
    private var httpURL: String? { nodes[0].httpPort.map { "http://\(address($0))" } }
    private var seeds: [String] { nodes.map { address($0.clusterPort) } }

    private var sentinels: String {
        nodes.compactMap(\.sentinelPort).map(address).joined(separator: ",")
    }

    private func address(_ port: Int) -> String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    var environment: [String: String] {
        [
            "HOLDFAST_REDIS_URL": redisURL, "HOLDFAST_HTTP_URL": httpURL ?? "",
            "HOLDFAST_NODES": seeds.joined(separator: ","),
            "HOLDFAST_SENTINELS": sentinels, "HOLDFAST_CONFIG": directory.configurationPath,
        ]
    }

    var json: JSON {
        let nodes = nodes.map { node -> JSON in
            [
                "name": .text(node.name), "pid": .number(pids[node.name] ?? 0),
                "clusterPort": .number(node.clusterPort),
                "standalonePort": .number(node.standalonePort),
                "httpPort": node.httpPort.map { .number($0) } ?? .null,
                "sentinelPort": node.sentinelPort.map { .number($0) } ?? .null,
                "log": .text(directory.log(of: node)),
            ]
        }
        return [
            "redisUrl": .text(redisURL), "httpUrl": .text(httpURL),
            "seeds": .list(seeds.map { .text($0) }), "config": .text(directory.configurationPath),
            "nodes": .list(nodes),
        ]
    }

    var lines: [String] {
        let rows = [
            ("Any Redis client", redisURL),
            ("Swift and cluster clients", seeds.joined(separator: ",")),
            (
                "Sentinel clients",
                sentinels.isEmpty
                    ? "none" : "\(sentinels), master \(directory.configuration.sentinelName)"
            ),
            ("Dashboard and gateway", httpURL ?? "none"),
            ("Logs and data", directory.path),
        ]
        var commands = [
            "holdfast session create alice --node \(seeds[0].shellWord)",
            "redis-cli -u \(redisURL.shellWord) SESSION CREATE alice",
            "holdfast status --config \(directory.configurationPath.shellWord)",
        ]
        if nodes.count > 1, let node = nodes.last, let pid = pids[node.name] {
            commands.append("kill -9 \(pid)    # crashes \(node.name); the others take over")
        }
        let size = nodes.count == 1 ? "one node" : "\(nodes.count) nodes"
        let end = directory.isTemporary ? "and deletes its data" : "and keeps its data"
        return ["Holdfast \(Release.version) is ready, with \(size).", ""]
            + columns(rows.map { ["", $0, $1] })
            + ["", "Try it in another terminal:", ""] + commands.map { "  " + $0 }
            + ["", "Ctrl-C stops the cluster \(end)."]
    }
}
