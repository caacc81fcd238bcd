// Receives a peer's frames and passes their messages to the reactors (the node's event loops). The
// first frame must be a hello from a node that `PeerAdmissions` accepts.
//
// There are two kinds of connection, which differ after a refused hello:
//
//   - One that the peer has opened carries the peer's messages. It is closed.
//   - One that this node has opened carries only some answers (`ReturnPaths`). It is needed for
//     sending, so it stays open, and its input is ignored.
//
// Any later failure closes both kinds, because the peer's answers would be lost.
//
// States:
//
//     awaitingHello -> open         the hello is from a known peer
//     awaitingHello -> admitting    the peer is new: reading pauses until it is recorded on disk
//     admitting     -> open         the peer is recorded
//     any state     -> refused      a refused hello, an invalid frame, or a closed connection

import Bytes
import ClusterConfig
import Keyspace
import LogStore
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeStorage
import PeerWire
import RaftCore
import Requests
import Transport

final class PeerHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum State {
        case awaitingHello
        case admitting
        case open(NodeID)
        /// The connection was refused or has closed: input is ignored.
        case refused
    }

    /// The side that has opened the connection: the peer, or this node.
    enum Opener {
        case peer, node
    }

    private static let helloRule = "a hello must come first, and once"

    private let reactor: Reactor
    private let opener: Opener
    /// The node at whose address this node has opened the connection.
    private let dialed: NodeID?
    private var peerProcess: UInt64?
    private var decoder: FrameDecoder
    private var buffer = ByteBuffer()
    private var state = State.awaitingHello
    /// Set on an open connection that the peer has opened.
    private var returnPath: ReturnPath?
    /// The node that the peer's certificate names; `nil` without TLS.
    private var certifiedNode: NodeID?
    private var helloTimeout: Scheduled<Void>?

    init(reactor: Reactor, openedBy opener: Opener, dialed: NodeID? = nil) {
        (self.reactor, self.opener, self.dialed) = (reactor, opener, dialed)
        decoder = FrameDecoder(cluster: reactor.node.configuration.cluster)
    }

    func channelActive(context: ChannelHandlerContext) {
        if opener == .peer {
            let loop = context.eventLoop.assumeIsolated()
            helloTimeout = loop.scheduleTask(in: Limits.helloTimeout) {
                if case .awaitingHello = self.state { self.refuse("it sent no hello", context) }
            }
        }
        context.fireChannelActive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // Drop the input: a refused connection stays open if this node has opened it.
        if case .refused = state { return }
        var bytes = unwrapInboundIn(data)
        reactor.view.steps &+= bytes.readableBytes * Steps.requestByte
        if buffer.readableBytes == 0 {
            buffer = bytes
        } else {
            buffer.discardReadBytes()
            buffer.writeBuffer(&bytes)
        }
        readFrames(context)
    }

    private func readFrames(_ context: ChannelHandlerContext) {
        defer { reactor.flushShortTurns(askedOn: returnPath) }
        do {
            while buffer.readableBytes > 0, mayRead, let frame = try decoder.next(from: &buffer) {
                process(frame, context)
            }
            if buffer.readableBytes == 0 {
                // The socket's next read can use the storage again.
                buffer = ByteBuffer()
            } else if case .awaitingHello = state {
                guard buffer.readableBytes > Limits.beforeHelloBytesMax else { return }
                refuse("its first frames are too large for a hello", context)
            } else if mayRead {
                buffer.reserveCapacity(
                    minimumWritableBytes: decoder.bytesToReserve(in: buffer)
                )
            }
        } catch {
            refuse("\(error)", context)
        }
    }

    private var mayRead: Bool {
        switch state {
        case .awaitingHello, .open: true
        case .admitting, .refused: false
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let peer = event as? CertifiedPeer { certifiedNode = peer.node }
        context.fireUserInboundEventTriggered(event)
    }

    func channelInactive(context: ChannelHandlerContext) {
        helloTimeout?.cancel()
        helloTimeout = nil
        if case .open(let peer) = state { closed(peer) }
        state = .refused
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // A crashed peer resets its connections; its link reconnects automatically.
        context.close(promise: nil)
    }

    private func process(_ frame: Frame, _ context: ChannelHandlerContext) {
        if case .reply(let peer, let process) = frame, opener == .node {
            let (copies, channel) = (reactor.node.copies, context.channel)
            if peer == dialed { copies.opened(channel, of: peer, process: process, isLink: true) }
            return
        }
        guard case .open(let peer) = state else {
            guard case .hello(let hello) = frame else { return refuse(Self.helloRule, context) }
            return handleHello(hello, context)
        }
        switch frame {
        case .message(let group, let message):
            // Without a link to the peer, the answer is sent on this connection.
            if let path = returnPath, reactor.peers[peer] == nil {
                reactor.node.returnPaths.recordRequest(on: path)
            }
            guard isAddressedCorrectly(peer, from: message.from, to: message.to),
                isValidGroup(group)
            else {
                return refuse("a message with a wrong sender, recipient or group", context)
            }
            reactor.core.receive(message, for: group, at: MonotonicClock.now())
        case .heartbeats(let heartbeats):
            guard isAddressedCorrectly(peer, from: heartbeats.from, to: heartbeats.to),
                heartbeats.allGroups(satisfy: isValidGroup)
            else { return refuse("heartbeats with a wrong sender, recipient or group", context) }
            let now = MonotonicClock.now()
            for index in heartbeats.indices {
                let (group, message) = heartbeats[index]
                reactor.core.receive(message, for: group, at: now)
            }
        case .notice(let notice):
            guard isAddressedCorrectly(peer, from: notice.from, to: notice.to),
                notice.leads.allSatisfy({ isValidGroup($0.group) })
            else {
                return refuse("a notice with a wrong sender, recipient or group", context)
            }
            reactor.receivedNotice(notice, of: peerProcess)
        case .vitals(let vitals, let from, let to):
            guard isAddressedCorrectly(peer, from: from, to: to) else {
                return refuse("vitals with a wrong sender or recipient", context)
            }
            reactor.core.receive(vitals, from: peer)
        case .hello, .reply: refuse(Self.helloRule, context)
        }
    }

    private func isAddressedCorrectly(_ peer: NodeID, from: NodeID, to: NodeID) -> Bool {
        from == peer && to == reactor.node.id
    }

    private func isValidGroup(_ group: GroupID) -> Bool {
        Int(group.rawValue) < reactor.core.groups.count
    }

    // MARK: Admission

    private func handleHello(_ hello: Hello, _ context: ChannelHandlerContext) {
        guard certifiedNode == nil || certifiedNode == hello.node else {
            return refuse("its certificate belongs to another node", of: hello.node, context)
        }
        switch reactor.node.admissions.check(hello, at: MonotonicClock.now()) {
        case .known: open(hello, context)
        case .refused(let refusal): refuse(refusal, hello, context)
        case .new: admit(hello, context)
        }
    }

    /// Names this process to the peer, and closes the connection unless it is the member's.
    private func admitProcess(of hello: Hello, _ context: ChannelHandlerContext) -> Bool {
        let (node, now) = (reactor.node, MonotonicClock.now())
        if hello.level >= .latest {
            let reply = FrameEncoder.reply(of: node.hello)
            context.writeAndFlush(wrapOutboundOut(reply), promise: nil)
        }
        guard let process = hello.process else { return true }
        let host = context.remoteAddress?.host ?? "unknown"
        if node.copies.check.withLockedValue({ $0.admit(hello, from: host, at: now) }) {
            node.copies.opened(context.channel, of: hello.node, process: process, isLink: false)
            return true
        }
        // Until the clone is proven, this may be a restart, which deserves no warning.
        if node.copies.check.withLockedValue({ $0.clones(at: now)[hello.node] }) != nil {
            let reason = "it is a clone: another process answers at the node's address. Stop it"
            refuse(reason, of: hello.node, context)
        }
        state = .refused
        context.close(promise: nil)
        return false
    }

    private func open(_ hello: Hello, _ context: ChannelHandlerContext) {
        guard opener == .node || admitProcess(of: hello, context) else { return }
        (state, peerProcess) = (.open(hello.node), hello.process)
        reactor.node.admissions.opened(by: hello)
        reactor.peerChanged(hello.node)
        guard case .peer = opener else { return }
        let path = ReturnPath(to: hello.node, over: context.channel, node: reactor.node)
        reactor.node.returnPaths.opened(path)
        returnPath = path
    }

    private func closed(_ peer: NodeID) {
        if let path = returnPath { reactor.node.returnPaths.closed(path) }
        returnPath = nil
        reactor.node.admissions.closed(by: peer)
        reactor.peerChanged(peer)
    }

    /// Records a new peer on disk, and reads no further frame until that is done.
    private func admit(_ hello: Hello, _ context: ChannelHandlerContext) {
        state = .admitting
        let handler = NIOLoopBound(self, eventLoop: context.eventLoop)
        let bound = NIOLoopBound(context, eventLoop: context.eventLoop)
        // It fails only if the channel is closed already.
        _ = context.channel.setOption(.autoRead, value: false)
        let loop = context.eventLoop
        let admissions = reactor.node.admissions
        // The write blocks, so it runs on the snapshot thread.
        reactor.node.snapshots.perform {
            let admission: Admission?
            do throws(LogStoreError) {
                admission = try admissions.admit(hello)
            } catch {
                guard case .noSpace = error else { fatal(.disk("\(error)")) }
                admission = nil
            }
            loop.execute { handler.value.admitted(hello, admission, bound.value) }
        }
    }

    /// Resumes reading after `admit`. `admission` is `nil` if the disk was full.
    private func admitted(
        _ hello: Hello,
        _ admission: Admission?,
        _ context: ChannelHandlerContext
    ) {
        guard case .admitting = state else { return }
        switch admission {
        case .known, .new:
            open(hello, context)
            readFrames(context)
        case .refused(let refusal): refuse(refusal, hello, context)
        case nil:
            let reason = "the disk is too full to store a new peer; it will try again"
            refuse(reason, of: hello.node, context)
        }
        // It fails only if the channel is closed already.
        _ = context.channel.setOption(.autoRead, value: true)
    }

    private func refuse(
        _ refusal: Admission.Refusal,
        _ hello: Hello,
        _ context: ChannelHandlerContext
    ) {
        if case .otherIncarnation = refusal, opener == .peer { notifyOfLostDisk(hello, context) }
        if case .belowFloor = refusal { reactor.peerChanged(hello.node) }
        refuse(refusal.reason, of: hello.node, context)
    }

    /// Notifies a peer that it has lost its disk, which it may not know (`BootstrapAgreement`). The
    /// notice may be lost because the connection closes immediately, but the peer will reconnect.
    private func notifyOfLostDisk(_ hello: Hello, _ context: ChannelHandlerContext) {
        let node = reactor.node
        let version = CodecVersion(for: hello.level)
        var encoder = FrameEncoder(cluster: node.configuration.cluster, version: version)
        var bytes = context.channel.allocator.buffer(capacity: 256)
        encoder.encode(node.hello, to: hello.node, into: &bytes)
        let notice = node.notice(to: hello.node, isLowOnSpace: false)
        encoder.encode(notice, into: &bytes)
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }

    private func refuse(
        _ reason: String,
        of peer: NodeID? = nil,
        _ context: ChannelHandlerContext
    ) {
        var peer = peer
        let staysOpen = if case .awaitingHello = state { opener == .node } else { false }
        if case .open(let known) = state {
            peer = known
            closed(known)
        }
        state = .refused
        buffer = ByteBuffer()
        let address = context.remoteAddress.map { "\($0)" } ?? "unknown"
        if !staysOpen { context.close(promise: nil) }
        let node = reactor.node
        guard node.admissions.shouldLog(.refusal, of: peer, at: MonotonicClock.now()) else {
            return
        }
        node.logger.warning(
            staysOpen
                ? "ignored what a peer sent on this node's connection" : "peer connection refused",
            metadata: [
                "peer": "\(peer.map { "\($0.rawValue)" } ?? "unknown")", "from": "\(address)",
                "reason": "\(reason)",
            ]
        )
    }
}
