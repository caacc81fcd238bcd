// Sends answers on the connections that peers have opened, if this node has no usable link of its
// own to such a peer.
//
// A node may get requests, such as for its vote, from a member that its own log does not list yet.
// If that member has the data that the group needs, the group cannot elect a leader without the
// answer. So the answer must not depend on knowing the member's address.
//
// A heartbeat that is answered at once is answered on its connection too: each direction then
// carries the TCP acknowledgements of the other, which halves the packets of a read.
//
// This node sends its hello on such a connection only with the first answer. Like `PeerLink`, it
// drops messages that cannot be sent. Any reactor (event loop) may send.

import ClusterConfig
import NIOConcurrencyHelpers
import NIOCore
import NodeStorage
import PeerWire
import RaftCore

final class ReturnPaths: Sendable {
    /// The connections of each peer, which has one for each of its reactors. Answers use the last:
    /// the one that was opened, or carried a request, most recently.
    private let paths = NIOLockedValueBox<[NodeID: [NIOLoopBound<ReturnPath>]]>([:])

    /// Adds a connection. Call `opened`, `recordRequest` and `closed` on the loop of the path.
    func opened(_ path: ReturnPath) {
        let bound = NIOLoopBound(path, eventLoop: path.loop)
        paths.withLockedValue { $0[path.peer, default: []].append(bound) }
    }

    /// Makes `path` the preferred connection to its peer.
    func recordRequest(on path: ReturnPath) {
        paths.withLockedValue { paths in
            guard let last = paths[path.peer]?.last, !Self.isSame(last, path) else { return }
            paths[path.peer]?.removeAll { Self.isSame($0, path) }
            paths[path.peer]?.append(NIOLoopBound(path, eventLoop: path.loop))
        }
    }

    func closed(_ path: ReturnPath) {
        paths.withLockedValue { paths in
            paths[path.peer]?.removeAll { Self.isSame($0, path) }
            if paths[path.peer]?.isEmpty == true { paths[path.peer] = nil }
        }
    }

    private static func isSame(_ bound: NIOLoopBound<ReturnPath>, _ path: ReturnPath) -> Bool {
        // `value` may be read only on its own loop, and a path of another loop is not `path`.
        bound.eventLoop.inEventLoop && bound.value === path
    }

    func send(_ message: Message, group: GroupID) {
        guard let path = paths.withLockedValue({ $0[message.to]?.last }) else { return }
        path.eventLoop.execute { path.value.send(message, group: group) }
    }
}

/// The sending side of a connection that a peer has opened. Used on its event loop only.
final class ReturnPath {
    let peer: NodeID
    private let channel: any Channel
    private let node: NodeContext
    private var hasSentHello = false
    /// A peer ignores a connection forever after refusing a hello, as it may when `send` sends the
    /// first.
    private var takesHeartbeats = true

    init(to peer: NodeID, over channel: any Channel, node: NodeContext) {
        self.peer = peer
        self.channel = channel
        self.node = node
    }

    /// Returns the connection, ready for responses to heartbeats; `nil` if it cannot take them.
    func channelForHeartbeats(_ encoder: inout FrameEncoder) -> (any Channel)? {
        guard takesHeartbeats, channel.isWritable else { return nil }
        if !hasSentHello {
            hasSentHello = true
            var bytes = ByteBuffer()
            encoder.encode(node.hello, to: peer, into: &bytes)
            channel.write(bytes, promise: nil)
        }
        return channel
    }

    fileprivate var loop: any EventLoop { channel.eventLoop }

    fileprivate func send(_ message: Message, group: GroupID) {
        guard channel.isWritable else { return }
        // Few messages are sent this way, and most connections carry none, so no buffers are kept.
        var encoder = FrameEncoder(
            cluster: node.configuration.cluster,
            version: node.admissions.version(of: peer)
        )
        var bytes = channel.allocator.buffer(capacity: 256)
        if !hasSentHello { encoder.encode(node.hello, to: peer, into: &bytes) }
        encoder.encode(message, group: group, into: &bytes)
        encoder.finishTurn(into: &bytes)
        if !hasSentHello { (hasSentHello, takesHeartbeats) = (true, false) }
        channel.writeAndFlush(bytes, promise: nil)
    }
}
