// Connects a `ForwardQueue` to the cluster port of a peer, as the server's `Forwarder` does.

import HoldfastWire
import NIOCore
import NodeCore
import RaftCore
import Requests

final class NodeForwarder {
    let lane: Forward.Lane
    private unowned let node: ClusterNode
    private var socket: Socket?
    /// Whether the peer has replied to HELLO.
    private var isOpen = false
    private var queue = ForwardQueue()
    private var parser = ReplyParser()
    /// The tick at which the peer last sent something, or requests began to wait for it.
    private var lastProgress = 0

    init(_ lane: Forward.Lane, at node: ClusterNode) { (self.lane, self.node) = (lane, node) }

    func send(_ forward: Forward) {
        node.cluster.counts[.forwards] += 1
        node.cluster.log("\(node.id.rawValue): forwards \(forward.target) to \(lane.peer.rawValue)")
        if queue.isEmpty { lastProgress = node.view.ticks }
        queue.append(
            forward.bytes,
            for: forward.target,
            ticket: forward.ticket,
            hasWaited: forward.hasWaited,
            at: node.view.ticks
        )
        node.scheduleTurn()
        guard socket == nil else { return }
        socket = node.cluster.connect(from: node, to: lane.peer, .cluster)
        socket?.receiver = receive
        socket?.send(.data(ByteBuffer(string: "HELLO 3 SETNAME \(NodeNames.forwarder)\r\n")))
    }

    func flush() {
        guard isOpen, queue.hasWaiting else { return }
        node.core.checkForPause(at: node.now)
        while let bytes = queue.takeNextToSend() { socket?.send(.data(bytes)) }
    }

    func tick() {
        let expired = queue.expire(before: node.view.ticks - Cluster.parkingTicks)
        let isAlive = node.core.peer(lane.peer)?.isAlive(at: node.view.ticks) == true
        complete(expired, isOpen || isAlive ? .busy : .notDone)
        recallIfNeeded()
        if let sign = queue.signOfLife(at: node.view.ticks) { socket?.send(.data(sign)) }
        let limit = Cluster.electionTicks + (isOpen && isAlive ? 2 * Cluster.parkingTicks : 0)
        if node.view.ticks - lastProgress > limit { stopWaiting() }
    }

    func withdraw(_ clients: Set<UInt64>) {
        complete(queue.withdraw(clients), .notDone)
        recallIfNeeded()
    }

    private func recallIfNeeded() { if queue.recall(at: node.view.ticks) { socket?.send(.end) } }

    func withdrawAll() { complete(queue.expire(before: .max), .notDone) }
    func stopWaiting() {
        guard !queue.isEmpty else { return }
        socket?.dropsHeldData = true
        disconnect()
    }

    private func receive(_ segment: Socket.Segment) {
        guard case .data(var bytes) = segment else { return disconnect() }
        parser.feed(&bytes)
        lastProgress = node.view.ticks
        while let reply = try? parser.next() {
            if let target = queue.takeReplyTarget() { complete([target], .reply(reply)) }
        }
        guard !queue.isDrained else { return disconnect(unsent: .busy) }
        guard !isOpen else { return node.scheduleTurn() }
        isOpen = true
        flush()
    }

    private func disconnect(unsent result: ForwardResult = .notDone) {
        socket.take()?.close()
        (isOpen, parser) = (false, ReplyParser())
        let (sent, unsent) = queue.removeAll()
        node.cluster.log("\(node.id.rawValue): loses \(sent.count) at \(lane.peer.rawValue)")
        node.cluster.counts[.lostForwards] += UInt64(sent.count)
        complete(sent, .lost)
        complete(unsent, result)
    }

    private func complete(_ targets: [ReplyTarget], _ result: ForwardResult) {
        for target in targets { node.view.clients[target.connection]?.forwarded(target, result) }
    }
}
