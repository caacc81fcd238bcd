// Decides which nodes the proxy uses, from their answers to HOLDFAST PULSE.
//
//     standing   the node                                           its links
//     good       answers, is ready, and knows the current leader    stay, and new ones go there
//     poor       is not good, while another node is                 leave if nothing is lost
//     gone       is silent while another answers, or is no member   leave
//
// Only a comparison accuses a node. So a pause of the proxy, an election or a general overload
// moves nothing.

import Bytes
import Commands

struct NodeRanking {
    enum Standing { case good, poor, gone }

    struct Node {
        /// The operator's address, and the one that the cluster announces if that differs.
        var addresses: [Pulse.Member]
        /// The failed connections since the start, which choose among them.
        var failures = 0
        /// Its latest answer; `nil` without a connection.
        var pulse: Pulse?
        /// Why the last connection has ended.
        var failure: String?
        var answeredAt = Int.min
        /// The tick since which it owes an answer and has sent nothing.
        var silentSince: Int?
        var isBehind = false

        var id: UInt64 { addresses[0].id }
        var address: Pulse.Member { addresses[failures % addresses.count] }
    }

    private(set) var nodes: [Node]
    /// `nil` until the first answer, unless the operator has named it.
    private(set) var cluster: String?
    /// The clusters that restores have replaced. One of their nodes may still run.
    private var replaced: Set<String> = []
    private(set) var level = ClusterLevel.first
    var hasSlack: Bool { nodes.contains { $0.pulse?.hasSlack == true } }
    private var term: UInt64 = 0
    private var rotation = 0
    var ticks = 0

    init(_ members: [Pulse.Member], cluster: String?) {
        (nodes, self.cluster) = (members.map { Node(addresses: [$0]) }, cluster)
    }

    subscript(id: UInt64) -> Node? { nodes.first { $0.id == id } }

    private mutating func change(_ id: UInt64, _ body: (inout Node) -> Void) {
        if let index = nodes.firstIndex(where: { $0.id == id }) { body(&nodes[index]) }
    }

    // MARK: Input

    /// Takes new members, and the present addresses of known ones.
    mutating func learn(_ members: [Pulse.Member]) {
        for member in members {
            if self[member.id] == nil { nodes.append(Node(addresses: [member])) }
            change(member.id) { $0.addresses[0] = member }
        }
    }

    mutating func asked(_ id: UInt64) {
        change(id) { [ticks] in $0.silentSince = $0.silentSince ?? ticks }
    }

    /// Notes bytes on any link: a busy node may answer its clients before the question.
    mutating func received(from id: UInt64) {
        change(id) { [ticks] in if $0.silentSince != nil { $0.silentSince = ticks } }
    }

    mutating func lost(_ id: UInt64, because reason: String) {
        asked(id)
        change(id) {
            if $0.pulse == nil { $0.failures += 1 }
            ($0.pulse, $0.failure) = (nil, reason)
        }
    }

    /// Takes an answer. Returns the reason if another process has the node's address.
    mutating func answered(_ id: UInt64, with pulse: Pulse) -> String? {
        if let cluster, pulse.cluster != cluster {
            guard pulse.restoredFrom == cluster || replaced.contains(pulse.restoredFrom),
                !replaced.contains(pulse.cluster), nodes.allSatisfy({ $0.pulse?.leader ?? 0 == 0 })
            else { return "belongs to cluster \(pulse.cluster), not to \(cluster)" }
            replaced.insert(cluster)
            term = 0
            for index in nodes.indices { nodes[index].pulse = nil }
        }
        cluster = pulse.cluster
        guard pulse.node == id else { return "has id \(pulse.node), not \(id)" }
        change(id) { [ticks] in ($0.pulse, $0.answeredAt, $0.silentSince) = (pulse, ticks, nil) }
        level = max(level, pulse.level)
        guard pulse.isReady, pulse.leader != 0, pulse.term >= term, !pulse.members.isEmpty else {
            return nil
        }
        term = pulse.term
        nodes = pulse.members.map { member in
            guard var node = self[member.id] else { return Node(addresses: [member]) }
            node.addresses = [node.addresses[0], member]
            return node
        }
        return nil
    }

    /// Finds the nodes that lack the leader of a majority, among the answers since `tick`.
    mutating func compare(since tick: Int) {
        let terms = nodes.filter { $0.answeredAt >= tick }.compactMap(\.pulse?.term).sorted(by: >)
        let agreed = terms.dropFirst(nodes.count / 2).first ?? 0
        for index in nodes.indices where nodes[index].answeredAt >= tick {
            nodes[index].isBehind = nodes[index].pulse.map { $0.term < agreed } ?? false
        }
    }

    // MARK: Judgments

    private func isSilent(_ node: Node) -> Bool {
        guard let since = node.silentSince, ticks - since >= ProxyLimits.silentTicks else {
            return false
        }
        return nodes.contains { $0.answeredAt >= since + ProxyLimits.quickPulseTicks }
    }

    /// Returns why new links avoid a node; `nil` if it is good.
    func problem(of node: Node) -> String? {
        guard let pulse = node.pulse else { return node.failure ?? "has not answered yet" }
        if isSilent(node) { return "is silent" }
        if !pulse.isReady { return "is starting, stopping or unfit" }
        if level < .floor { return "has an old format: run 'holdfast upgrade finalize'" }
        return node.isBehind ? "has lost the leader" : nil
    }

    func standing(of id: UInt64) -> Standing {
        guard let node = self[id], !isSilent(node) else { return .gone }
        return problem(of: node) == nil || !hasGoodNode ? .good : .poor
    }

    var hasGoodNode: Bool { nodes.contains { problem(of: $0) == nil } }

    /// Whether an answer is late, and the others must be asked to judge that.
    var hasDoubt: Bool {
        nodes.contains {
            ticks - ($0.silentSince ?? ticks) >= ProxyLimits.quickPulseTicks && !isSilent($0)
        }
    }

    /// Returns the good node that leads a database, if there is one.
    func leader(of database: Int64) -> UInt64? {
        nodes.first { $0.pulse?.leads(database: database) == true && problem(of: $0) == nil }?.id
    }

    /// Returns the nodes for a new link, best first. `failed` has just failed the client.
    mutating func candidates(for database: Int64, avoiding failed: UInt64?) -> [Pulse.Member] {
        var choice = nodes.filter { problem(of: $0) == nil }
        if choice.isEmpty { choice = nodes.filter { $0.pulse != nil && !isSilent($0) } }
        if choice.count > 1 { choice.removeAll { $0.id == failed } }
        if let home = choice.first(where: { $0.pulse?.leads(database: database) == true }) {
            return [home.address]
        }
        rotation += 1
        return choice.indices.map { choice[($0 + rotation) % choice.count].address }
    }
}
