// Maps each hash slot to its leader, from CLUSTER SLOTS replies and MOVED redirections. The map is
// only a hint: it may be outdated, and then a call needs another attempt.

import HoldfastWire

/// The leader of each slot, as far as this client knows.
struct SlotMap: Sendable {
    /// Every node that was named as a leader, each once. After a redirection, one may lead no slot.
    private(set) var nodes: [NodeAddress] = []
    /// For each slot, the index in `nodes` of its leader, or `noNode`.
    private var leaders: [UInt16]

    private static let noNode = UInt16.max

    init() { leaders = Array(repeating: Self.noNode, count: HashSlot.count) }

    /// Reads a CLUSTER SLOTS reply: an array of `[start, end, [host, port, …], …]` of which only
    /// the first node matters. Returns `nil` for a malformed or empty reply: a partitioned node
    /// knows no leaders, and its reply must not erase the client's map.
    init?(reply: RESPValue, answeredBy origin: NodeAddress) {
        self.init()
        guard case .array(let ranges) = reply, 1...Limits.rangesMax ~= ranges.count else {
            return nil
        }
        for range in ranges {
            guard
                case .array(let parts) = range, parts.count >= 3,
                case .integer(let start) = parts[0], case .integer(let end) = parts[1],
                case .array(let node) = parts[2], node.count >= 2,
                case .integer(let port) = node[1], 1...65_535 ~= port,
                0 <= start, start <= end, end < HashSlot.count
            else { return nil }
            // If the host is empty or `?` (unknown), use the host of the node that replied.
            let host = node[0].text ?? ""
            let address = NodeAddress(
                host: host.isEmpty || host == "?" ? origin.host : host,
                port: Int(port)
            )
            guard let index = index(of: address) else { return nil }
            for slot in Int(start)...Int(end) { leaders[slot] = index }
        }
    }

    /// Returns the leader of a slot; `nil` if none is known.
    func leader(of slot: UInt16) -> NodeAddress? {
        let index = leaders[Int(slot)]
        return index == Self.noNode ? nil : nodes[Int(index)]
    }

    /// Records a redirection. Ignored if the map already has the maximum number of nodes.
    mutating func learn(leader: NodeAddress, of slot: UInt16) {
        guard let index = index(of: leader) else { return }
        leaders[Int(slot)] = index
    }

    /// Returns the index of an address in `nodes`, appending it if it is new; `nil` if `nodes` is
    /// full.
    private mutating func index(of address: NodeAddress) -> UInt16? {
        if let index = nodes.firstIndex(of: address) { return UInt16(index) }
        guard nodes.count < Limits.nodesMax else { return nil }
        nodes.append(address)
        return UInt16(nodes.count - 1)
    }
}
