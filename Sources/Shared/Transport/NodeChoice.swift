// Finds the node of the configuration that this process runs. If no node is named, the first of
// these rules that matches any node decides:
//
//     1. The configuration has only one node.
//     2. The node's name is the machine's host name, or its first label.
//     3. The node's `host` is the machine's host name, or has one of its addresses.
//     4. The node's `host` and the machine's host name differ only in that one has a domain.
//
// It must never guess: with several matches, or if rules 2 and 3 disagree, there is no choice.

package import ClusterConfig
import Glibc
package import NodeBasics

/// What a process can find out about its machine.
package struct Machine {
    var name: String
    /// Returns whether a host has an address of this machine; `nil` if it has no address at all.
    package var has: (_ host: String) -> Bool?

    package static var this: Machine {
        var bytes = [CChar](repeating: 0, count: 256)
        // This cannot fail: the name has at most 64 bytes.
        gethostname(&bytes, bytes.count - 1)
        let name = bytes.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
        return Machine(name: String(decoding: name, as: UTF8.self)) { try? Ports.isThisMachine($0) }
    }

    fileprivate func isNamed(_ host: String) -> Bool { Self.labels(host) == Self.labels(name) }

    /// Whether one of the two names is the first label of the other.
    fileprivate func hasShortName(_ host: String) -> Bool {
        let (own, other) = (Self.labels(name), Self.labels(host))
        return own.first == other.first && min(own.count, other.count) == 1
            && !HostName.isAddress(host)
    }

    fileprivate func isNamesake(of node: NodeConfiguration) -> Bool {
        isNamed(node.name) || Self.labels(node.name) == Array(Self.labels(name).prefix(1))
    }

    private static func labels(_ name: String) -> [[UInt8]] {
        name.lowercased().utf8.split(separator: UInt8(ascii: ".")).map(Array.init)
    }
}

package enum NodeChoice {
    /// The node, and the reason for choosing it.
    case one(NodeConfiguration, because: String)
    /// Each of these nodes may be meant.
    case several([NodeConfiguration], problem: String)
    /// No node is on this machine. That may change if some hosts have no address yet.
    case noNode(problem: String, isTemporary: Bool)

    /// `option` is the value of `--node`.
    package init(option: String?, in configuration: ClusterConfiguration) throws(FatalReason) {
        if let option {
            try self.init(named: option, by: "--node", in: configuration)
        } else if let name = getenv("HOLDFAST_NODE").map({ String(cString: $0) }), !name.isEmpty {
            try self.init(named: name, by: "HOLDFAST_NODE", in: configuration)
        } else {
            self.init(on: .this, in: configuration)
        }
    }

    init(
        named name: String,
        by source: String,
        in configuration: ClusterConfiguration
    ) throws(FatalReason) {
        guard let node = configuration.node(named: name) else {
            let names = configuration.nodes.names
            throw .usage("\(source) \(name) is not in the configuration; it has \(names)")
        }
        self = .one(node, because: "named by \(source)")
    }

    init(on machine: Machine, in configuration: ClusterConfiguration) {
        let nodes = configuration.nodes
        guard nodes.count > 1 else {
            self = .one(nodes[0], because: "the only node")
            return
        }
        let namesakes = nodes.filter(machine.isNamesake)
        let byName = "it has the name of this machine"
        // Name and host agree, as in a pod, whose peers may have stale addresses or none.
        if namesakes.count == 1,
            machine.isNamed(namesakes[0].host) || machine.hasShortName(namesakes[0].host)
        {
            self = .one(namesakes[0], because: byName)
            return
        }
        let places = nodes.map {
            (node: $0, isHere: machine.isNamed($0.host) ? true : machine.has($0.host))
        }
        var hosted = places.filter { $0.isHere == true }.map(\.node)
        if hosted.isEmpty { hosted = nodes.filter { machine.hasShortName($0.host) } }
        if namesakes.count == 1, hosted.isEmpty || hosted.contains(namesakes[0]) {
            self = .one(namesakes[0], because: byName)
        } else if !namesakes.isEmpty {
            let others = hosted.filter { !namesakes.contains($0) }
            self = .several(
                namesakes + others,
                problem: "this machine has the name of \(namesakes.names)"
                    + (others.isEmpty ? "" : ", but is the host of \(others.names)")
            )
        } else if hosted.count == 1 {
            self = .one(hosted[0], because: "its host is this machine")
        } else if hosted.count > 1 {
            self = .several(hosted, problem: "this machine is the host of \(hosted.names)")
        } else {
            let list = places.map { node, isHere in
                "\(node.name) on \(node.host)" + (isHere == nil ? " (which has no address)" : "")
            }
            self = .noNode(
                problem: "no node has the name or an address of this machine, '\(machine.name)': "
                    + "the configuration has \(list.joined(separator: ", "))",
                isTemporary: places.contains { $0.isHere == nil }
            )
        }
    }

    static let advice = "Name the node with --node or HOLDFAST_NODE"

    /// Returns the chosen node, or throws the reason why there is none.
    package func require() throws(FatalReason) -> (node: NodeConfiguration, reason: String) {
        switch self {
        case .one(let node, let reason): return (node, reason)
        case .several(_, let problem): throw .usage("\(problem). \(Self.advice)")
        case .noNode(let problem, let isTemporary):
            let text = "\(problem). \(Self.advice), or correct its 'host'"
            // A supervisor does not retry after wrong arguments, but DNS may only be late.
            throw isTemporary ? .unavailable(text) : .usage(text)
        }
    }
}
