// One end of a simulated TCP connection. Segments arrive in order, and wait while the network is
// cut, the process is paused, or it does not read. Each is read in an event of its own, so a node
// can run a request before it sees the close behind it.

import NIOCore

final class Socket {
    enum Segment {
        case data(ByteBuffer)
        /// The peer has closed its sending side, or both.
        case end
        case reset
    }

    /// `nil` for a client.
    let node: ClusterNode?
    var servesProxy = false
    var sendsRequests = false
    weak var peer: Socket?
    /// `nil` once the socket is closed.
    var receiver: ((Segment) -> Void)?
    var isReading = true { didSet { if isReading, !oldValue { poll() } } }
    private unowned let cluster: Cluster
    private var unread = [Segment]()
    /// When the last segment that was sent arrives.
    private var arrival: UInt64 = 0
    /// Until when the network holds what is sent.
    var heldUntil: UInt64 = 0
    /// Set by a reset from this end: the kernel no longer resends what a partition has held.
    var dropsHeldData = false
    private var hasGap = false

    init(at node: ClusterNode?, in cluster: Cluster) { (self.node, self.cluster) = (node, cluster) }

    func send(_ segment: Segment) {
        guard let peer else { return }
        heldUntil = max(heldUntil, cluster.now + cluster.separation(node?.id, peer.node?.id))
        if case .data(let bytes) = segment { cluster.addToFingerprint(bytes) }
        let isHeld = sendsRequests && heldUntil > cluster.now
        arrival = max(arrival, heldUntil + cluster.latency())
        cluster.after(arrival - cluster.now) { [self] in
            if case .data(let bytes) = segment {
                if isHeld, dropsHeldData { hasGap = true }
                guard !hasGap else { return }
                if isHeld { cluster.history.delayed.append(String(buffer: bytes)) }
            }
            peer.arrived(segment)
        }
    }

    func close() { if receiver.take() != nil { send(.end) } }

    /// Breaks the connection. The peer still gets what is on its way.
    func reset() {
        guard receiver != nil else { return }
        send(.reset)
        arrived(.reset)
    }

    private func arrived(_ segment: Segment) {
        if receiver == nil, case .data = segment { return send(.reset) }
        guard node != nil else { return receiver?(segment) ?? () }
        unread.append(segment)
        if unread.count == 1 { poll() }
    }

    private func poll() {
        guard !unread.isEmpty else { return }
        node?.after(cluster.random.below(100 * Time.microsecond)) { [self] in
            guard isReading, !unread.isEmpty else { return }
            let segment = unread.removeFirst()
            receiver?(segment)
            poll()
        }
    }
}
