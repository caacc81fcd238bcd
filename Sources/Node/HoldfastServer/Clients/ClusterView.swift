// Describes the cluster to Redis Cluster clients. Each node that leads a group appears as one
// master with the slots of all groups that it leads. No replicas are listed, because only the
// leader of a group serves reads.
//
// Every slot has a node, because some clients crash on a map with gaps. During an election, a slot
// stays with the previous leader. If this node has seen no leader since it started, it names
// itself, and holds requests until there is one. Only a node that is not yet a member of any group
// returns an empty map.

import Bytes
import ClusterConfig
import HoldfastWire
import NIOCore
import NodeBasics
import RaftCore
import Routing

struct ClusterView {
    private let node: NodeContext
    private let directory: GroupDirectory
    private let localNode: NodeConfiguration
    private let members: [NodeConfiguration]
    /// Nodes that lead a group, with their slots in ascending ranges.
    private let shards: [(node: NodeConfiguration, ranges: [ClosedRange<UInt16>])]

    /// Creates the view of a client that reached this node at `address`.
    init(_ node: NodeContext, from address: SocketAddress?) {
        self.node = node
        directory = node.board.directory
        localNode = node.members.advertised(node.localNode, to: address)
        members = node.members.members.map { node.members.advertised($0, to: address) }
        let known = Set(members.map(\.id))
        var ranges: [NodeID: [ClosedRange<UInt16>]] = [:]
        for group in directory.entries.indices {
            let leader = directory.nodeForClients(ofGroup: group, hasAddress: known.contains)
            let range = directory.slots(ofGroup: group)
            var merged = ranges[leader] ?? []
            if let last = merged.last, last.upperBound + 1 == range.lowerBound {
                merged[merged.count - 1] = last.lowerBound...range.upperBound
            } else {
                merged.append(range)
            }
            ranges[leader] = merged
        }
        shards = members.compactMap { member in ranges[member.id].map { (member, $0) } }
    }

    var slotsReply: RESPValue {
        .array(
            shards.flatMap { member, ranges -> [RESPValue] in
                let address = RESPValue.array([
                    .text(member.host), .number(member.clusterPort),
                    .text(node.identifier(of: member.id)), .array([]),
                ])
                return ranges.map {
                    .array([.number($0.lowerBound), .number($0.upperBound), address])
                }
            }
        )
    }

    var shardsReply: RESPValue {
        .array(
            shards.map { member, ranges in
                var pairs: [RESPPair] = [
                    .init("id", .text(node.identifier(of: member.id))),
                    .init("ip", .text(member.host)),
                    .init("endpoint", .text(member.host)), .init("role", .text("master")),
                    .init("health", .text("online")),
                ]
                // TLS and plain connections use the same port.
                let mode = node.configuration.transport?.clients(of: member) ?? .plain
                if mode != .tls { pairs.append(.init("port", .number(member.clusterPort))) }
                if mode != .plain { pairs.append(.init("tls-port", .number(member.clusterPort))) }
                pairs.append(.init("replication-offset", .integer(0)))
                let slots = ranges.flatMap { [$0.lowerBound, $0.upperBound] }.map(RESPValue.number)
                return .map([.init("slots", .array(slots)), .init("nodes", .array([.map(pairs)]))])
            }
        )
    }

    /// One line for each shard, and one for this node if it leads no group.
    var nodesText: String {
        var lines = shards.map { shard in
            let slots = shard.ranges.map { "\($0.lowerBound)-\($0.upperBound)" }
            return line(shard.node) + " " + slots.joined(separator: " ")
        }
        if !shards.contains(where: { $0.node.id == node.id }) { lines.append(line(localNode)) }
        return lines.map { $0 + "\n" }.joined()
    }

    private func line(_ other: NodeConfiguration) -> String {
        let flags = other.id == node.id ? "myself,master" : "master"
        let address = "\(other.host):\(other.clusterPort)@\(other.peerPort)"
        let name = node.identifier(of: other.id)
        return "\(name) \(address) \(flags) - 0 0 \(other.id.rawValue) connected"
    }

    var infoText: String {
        let failed = directory.groups(ledBy: nil).reduce(0) {
            $0 + directory.slots(ofGroup: $1).count
        }
        let lines = [
            "cluster_enabled:1",
            "cluster_state:\(failed == 0 ? "ok" : "fail")",
            "cluster_slots_assigned:16384", "cluster_slots_ok:\(HashSlot.count - failed)",
            "cluster_slots_pfail:0", "cluster_slots_fail:\(failed)",
            "cluster_known_nodes:\(members.count)",
            "cluster_size:\(shards.count)",
            "cluster_current_epoch:\(node.board.snapshot().map(\.term.rawValue).max() ?? 0)",
            "cluster_my_epoch:\(node.id.rawValue)",
        ]
        return lines.map { $0 + "\r\n" }.joined()
    }
}

extension NodeContext {
    /// Returns the 40 characters that identify a node to Redis clients.
    func identifier(of id: NodeID) -> String {
        configuration.cluster.text + UInt32(truncatingIfNeeded: id.rawValue).hexadecimal
    }
}
