// Writes the section `nodes` of a configuration file: for a new cluster, and with a further or a
// replaced node. The other sections keep their text.

import Bytes
package import ClusterConfig
package import NodeBasics
import RaftCore
import TextFiles

package struct NodeList {
    package private(set) var configuration: ClusterConfiguration
    /// The highest id that the cluster has ever had.
    private let highestID: UInt64

    package init(_ configuration: ClusterConfiguration, highestID: UInt64) {
        (self.configuration, self.highestID) = (configuration, highestID)
    }

    private var nextID: NodeID { NodeID(max(highestID, configuration.nodes.last?.number ?? 0) + 1) }

    /// Adds a node with the ports of the last one, unless an earlier run has. Returns its name.
    package mutating func add(host: String, name: String?, zone: String?, data: String?)
        throws(FatalReason) -> String
    {
        let host = try NewCluster.parseHost(host)
        if let known = configuration.nodes.last(where: { $0.host == host }) {
            guard known.number > highestID else {
                throw .usage(
                    "\(host) has the node \(known.name): pass --replace \(known.name) for a "
                        + "new disk there"
                )
            }
            return known.name
        }
        // The parser accepts no empty list.
        var node = configuration.nodes[configuration.nodes.count - 1]
        guard zone != nil || node.zone == nil else {
            throw .usage("the nodes have zones: name that of \(host) with --zone")
        }
        (node.name, node.id) = (name ?? "n\(nextID.rawValue)", nextID)
        (node.zone, node.leadsLast, node.joins) = (zone, false, true)
        node.move(to: host, data: data)
        configuration.nodes.append(node)
        return node.name
    }

    /// Gives a node a new id, unless an earlier run has.
    package mutating func replace(_ name: String, host: String?, zone: String?, data: String?)
        throws(FatalReason)
    {
        guard let index = configuration.nodes.firstIndex(where: { $0.name == name }) else {
            throw .usage("the configuration has no node '\(name)'")
        }
        var node = configuration.nodes[index]
        if node.number <= highestID { node.id = nextID }
        (node.zone, node.joins) = (zone ?? node.zone, true)
        node.move(to: try host.map(NewCluster.parseHost) ?? node.host, data: data)
        configuration.nodes[index] = node
        configuration.nodes.sort { $0.id < $1.id }
    }

    /// Gives the nodes these hosts, in the order of their ids.
    mutating func move(to hosts: [String]) throws(FatalReason) {
        guard hosts.count == configuration.nodes.count else {
            throw .usage("--hosts needs one host for each of \(configuration.nodes.names)")
        }
        for (index, host) in hosts.enumerated() {
            configuration.nodes[index].move(to: try NewCluster.parseHost(host), data: nil)
        }
    }

    /// Returns the text of the file at `path` with these nodes.
    package func written(into text: String, path: String) throws(FatalReason) -> String {
        var lines = text.trimmedLines
        if let start = lines.firstIndex(where: { $0.utf8.starts(with: "nodes:".utf8) }) {
            let rest = lines[(start + 1)...].prefix { " -#]".utf8.contains($0.utf8.first ?? 0x20) }
            // Comments at the end belong to the next section.
            let end = rest.lastIndex { !$0.isEmpty && !$0.utf8.starts(with: "#".utf8) } ?? start
            lines.replaceSubrange(
                start...end,
                with: ["nodes:"] + configuration.nodes.flatMap(\.yamlLines)
            )
        }
        let new = lines.joined(separator: "\n")
        do {
            if try ClusterConfiguration(yaml: new, file: path) == configuration { return new }
        } catch {
            throw .usage("the configuration would be invalid: \(error.problem)")
        }
        throw .configuration("'nodes' does not begin a line of \(path): edit that list by hand")
    }
}

extension NodeConfiguration {
    fileprivate mutating func move(to host: String, data: String?) {
        if host != self.host, listen.map(HostName.isWildcard) != true {
            listen = NewCluster.listenAddress(for: host)
        }
        (self.host, dataDirectory) = (host, data ?? dataDirectory)
    }

    /// The node as an item of `nodes`.
    var yamlLines: [String] {
        let fields: [(String, String?)] = [
            ("id", "\(number)"), ("host", host), ("listen", listen), ("zone", zone),
            ("cluster-port", "\(clusterPort)"), ("standalone-port", "\(standalonePort)"),
            ("peer-port", "\(peerPort)"), ("http-port", httpPort.map(String.init)),
            ("sentinel-port", sentinelPort.map(String.init)), ("data", dataDirectory),
            ("leads", leadsLast ? "last" : nil), ("join", joins ? "true" : nil),
        ]
        return ["  - name: \(name.yamlScalar)"]
            + fields.compactMap { key, value in value.map { "    \(key): \($0.yamlScalar)" } }
    }
}

extension String {
    /// The text as YAML, in quotes unless it is safe without.
    var yamlScalar: String {
        let safe = "abcdefghijklmnopqrstuvwxyz0123456789./_-".utf8
        let isSafe = utf8.allSatisfy { safe.contains($0) } && !["", "-", "null"].contains(self)
        return isSafe ? self : JSON.quote(self)
    }
}
