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

struct ClusterView {
    private let node: NodeContext
    private let groups: [GroupStatus]
    private let localNode: NodeConfiguration
    private let members: [NodeConfiguration]
    /// Nodes that lead a group, with their slots in ascending ranges.
    private let shards: [(node: NodeConfiguration, ranges: [ClosedRange<UInt16>])]

    /// Creates the view of a client that reached this node at `address`.
    init(_ node: NodeContext, from address: SocketAddress?) {
        self.node = node
        groups = node.board.snapshot()
        localNode = node.members.advertised(node.localNode, to: address)
        members = node.members.members.map { node.members.advertised($0, to: address) }
        let known = Set(members.map(\.id))
        var ranges: [NodeID: [ClosedRange<UInt16>]] = [:]
        for (group, status) in groups.enumerated() {
            // Name the latest leader, or else this node. If neither is a member of the group, name
            // any member, which can redirect the client.
            let candidates = status.membership.members.map(\.id).filter(known.contains)
            let firstChoices = [status.latestLeader, node.id].compactMap(\.self)
            let leader =
                firstChoices.first(where: candidates.contains) ?? candidates.first ?? node.id
            let range = HashSlot.range(ofGroup: group, groupCount: groups.count)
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

    /// The 40 characters that identify a node to Redis clients.
    func identifier(of id: NodeID) -> String {
        node.configuration.cluster.text + UInt32(truncatingIfNeeded: id.rawValue).hexadecimal
    }

    func writeSlots(into writer: inout ReplyWriter) {
        writer.array(shards.reduce(0) { $0 + $1.ranges.count })
        for shard in shards {
            for range in shard.ranges {
                writer.array(3)
                writer.integer(Int64(range.lowerBound))
                writer.integer(Int64(range.upperBound))
                writer.array(4)
                writer.bulk(shard.node.host)
                writer.integer(Int64(shard.node.clusterPort))
                writer.bulk(identifier(of: shard.node.id))
                writer.array(0)
            }
        }
    }

    func writeShards(into writer: inout ReplyWriter) {
        writer.array(shards.count)
        for shard in shards {
            writer.map(2)
            writer.bulk("slots")
            writer.array(shard.ranges.count * 2)
            for range in shard.ranges {
                writer.integer(Int64(range.lowerBound))
                writer.integer(Int64(range.upperBound))
            }
            writer.bulk("nodes")
            writer.array(1)
            let mode = node.configuration.transport?.clients(of: shard.node) ?? .plain
            writer.map(mode == .both ? 8 : 7)
            writer.pair("id", identifier(of: shard.node.id))
            writer.pair("ip", shard.node.host)
            writer.pair("endpoint", shard.node.host)
            writer.pair("role", "master")
            writer.pair("health", "online")
            // TLS and plain connections use the same port.
            if mode != .tls { writer.pair("port", Int64(shard.node.clusterPort)) }
            if mode != .plain { writer.pair("tls-port", Int64(shard.node.clusterPort)) }
            writer.pair("replication-offset", 0)
        }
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
        return
            "\(identifier(of: other.id)) \(address) \(flags) - 0 0 \(other.id.rawValue) connected"
    }

    var infoText: String {
        let withLeader = groups.indices.filter { groups[$0].leader != nil }
        let slots = withLeader.reduce(0) {
            $0 + HashSlot.range(ofGroup: $1, groupCount: groups.count).count
        }
        let lines = [
            "cluster_enabled:1",
            "cluster_state:\(withLeader.count == groups.count ? "ok" : "fail")",
            "cluster_slots_assigned:16384", "cluster_slots_ok:\(slots)",
            "cluster_slots_pfail:0", "cluster_slots_fail:\(HashSlot.count - slots)",
            "cluster_known_nodes:\(members.count)",
            "cluster_size:\(shards.count)",
            "cluster_current_epoch:\(groups.map(\.term.rawValue).max() ?? 0)",
            "cluster_my_epoch:\(node.id.rawValue)",
        ]
        return lines.map { $0 + "\r\n" }.joined()
    }
}
