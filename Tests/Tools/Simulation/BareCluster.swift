// The time, the network and the disks of `BareNode`s. All times are milliseconds. `SickMachines`
// and `FullCluster` add their faults and checks.

import NodeCore
import RaftCore

class BareCluster {
    /// The server's defaults.
    static let timeouts = Timeouts(
        tickMilliseconds: 50,
        election: 10,
        parking: 100,
        commit: 200,
        diskStall: 60
    )

    let ids: [NodeID]
    var random: Stream
    private(set) var now = 0
    /// The latest process of each node.
    var nodes: [BareNode] = []
    var failure: String?
    private var queue = EventQueue<() -> Void>()
    private var lastArrivals: [[NodeID]: Int] = [:]

    init(nodeCount: Int, random: Stream) {
        (ids, self.random) = ((1...nodeCount).map { NodeID(UInt64($0)) }, random)
    }

    func node(_ id: NodeID) -> BareNode { nodes[Int(id.rawValue) - 1] }

    /// Returns the node that leads a group in the highest term.
    func leader(of group: Int) -> BareNode? {
        nodes.filter { $0.isUp && $0.raft(group).isLeader }.max {
            $0.raft(group).term < $1.raft(group).term
        }
    }

    func fail(_ reason: String) { failure = failure ?? reason }

    func after(_ delay: Int, _ event: @escaping () -> Void) {
        queue.schedule(event, at: UInt64(now + delay))
    }

    func advance(to end: Int) {
        while now < end, let (time, event) = queue.next() {
            now = Int(time)
            event()
        }
    }

    /// Breaks the reference cycles.
    func end() { queue = EventQueue() }

    /// The members of each group.
    var voters: [NodeID] { ids }
    func syncTime(at id: NodeID) -> Int { 2 }
    /// For how long the node's process is still stopped.
    func pause(of id: NodeID) -> Int { 0 }
    /// Returns how long a packet takes; `nil` if it never arrives.
    func delay(from source: BareNode, to id: NodeID) -> Int? { 1 }

    /// Delivers a packet in order, as TCP does.
    func send(from source: BareNode, to id: NodeID, _ deliver: @escaping (BareNode) -> Void) {
        guard let delay = delay(from: source, to: id) else { return }
        let arrival = max(lastArrivals[[source.id, id]] ?? 0, now + delay)
        lastArrivals[[source.id, id]] = arrival
        let target = node(id)
        target.after(arrival - now) { deliver(target) }
    }
}
