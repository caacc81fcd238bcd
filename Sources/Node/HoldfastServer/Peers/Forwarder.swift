// Forwards client requests from one reactor to the cluster port of one peer. `ForwardQueue` decides
// their order. Each `Forward.Lane` has its own forwarder.
//
//   idle -> connecting -> handshaking -> open -> idle
//
// If the connection breaks, unsent requests are returned as `notDone`, and sent requests without a
// reply as `lost`: only the caller knows whether these can be repeated.
//
// A connection that a firewall has silently dropped still looks open. The kernel closes it if sent
// data is not acknowledged (`ackTimeout`), and `tick` closes it if replies take too long.

import ClusterConfig
import Commands
import Fitness
import Glibc
import HoldfastWire
import NIOCore
import NodeBasics
import NodeCore
import RaftCore
import Requests
import Transport

final class Forwarder {
    private enum State {
        case idle
        case connecting
        /// This node logs in and names itself. Requests wait for the last reply.
        case handshaking(any Channel, HandshakeStep)
        case open(any Channel)
        case closed
    }

    /// The awaited reply.
    private enum HandshakeStep {
        case nonce, login, hello, origin
    }

    private let peer: NodeConfiguration
    private unowned let reactor: Reactor
    private var state = State.idle
    private var queue = ForwardQueue()
    private var parser = ReplyParser()
    /// The tick at which the peer last sent something, or requests began to wait for it.
    private var lastProgress = 0
    /// The client that pays for the incomplete reply in `parser`.
    private var charged: (connection: UInt64, bytes: Int)?

    init(to peer: NodeConfiguration, reactor: Reactor) {
        self.peer = peer
        self.reactor = reactor
    }

    func send(_ forward: Forward) {
        let target = forward.target
        if case .closed = state { return complete([target], .notDone) }
        guard queue.waitingBytes < Limits.forwardedBytesMax else {
            return complete([target], .busy)
        }
        if queue.isEmpty { lastProgress = reactor.ticks }
        queue.append(
            forward.bytes,
            for: target,
            ticket: forward.ticket,
            hasWaited: forward.hasWaited,
            at: reactor.ticks
        )
        if case .idle = state { connect() }
        reactor.scheduleTurn()
    }

    /// Sends the queued requests, combining small ones into one write.
    func flush() {
        guard case .open(let channel) = state, queue.hasWaiting else { return }
        // As late as possible: nothing takes a request back once it is sent.
        reactor.core.checkForPause(at: MonotonicClock.now())
        while channel.isWritable, var bytes = queue.takeNextToSend() {
            while bytes.readableBytes < Limits.forwardedWriteBytes,
                let next = queue.takeNextToSend()
            {
                bytes.writeImmutableBuffer(next)
            }
            channel.write(bytes, promise: nil)
        }
        channel.flush()
    }

    /// Returns the unsent requests that have waited too long, and closes the connection if the peer
    /// has stopped replying.
    func tick() {
        let timing = reactor.node.configuration.timing
        let expired = queue.expire(before: reactor.ticks - timing.parkingTicks)
        let isOpen = if case .open = state { true } else { false }
        let isAlive = reactor.core.peer(peer.id)?.isAlive(at: reactor.ticks) == true
        // A live peer that has accepted the connection is busy, even if the handshake is not done.
        complete(expired, isOpen || (isAlive && channel != nil) ? .busy : .notDone)
        // The kernel of a frozen peer accepts connections. Its groups may have new leaders by now.
        if !isOpen, !isAlive { complete(queue.expire(before: .max), .notDone) }
        guard let channel, !queue.isEmpty else { return }
        recallIfNeeded()
        if let sign = queue.signOfLife(at: reactor.ticks) {
            channel.writeAndFlush(sign, promise: nil)
        }
        // Allow an election timeout. A live peer also gets the longest time that a request may take
        // there: waiting for a leader, and then for the commit.
        var limit = timing.electionTicks
        if isOpen, isAlive { limit += timing.parkingTicks + timing.commitTicks }
        if reactor.ticks - lastProgress > limit { stopWaiting() }
    }

    /// Returns the unsent requests of these connections, and recalls the others.
    func withdraw(_ clients: Set<UInt64>) {
        complete(queue.withdraw(clients), .busy)
        recallIfNeeded()
    }

    private func recallIfNeeded() {
        guard let channel, queue.recall(at: reactor.ticks) else { return }
        // An empty write completes after all earlier writes; closing immediately would drop them.
        channel.writeAndFlush(ByteBuffer()).whenSuccess {
            channel.close(mode: .output, promise: nil)
        }
    }

    func withdrawAll() { complete(queue.expire(before: .max), .busy) }

    /// Returns all requests now. Those that were sent must not reach the peer later: their clients
    /// may have given them up by then.
    func stopWaiting() {
        guard !queue.isEmpty else { return }
        let channel = channel
        if channel != nil { state = .idle }
        channel?.reset()
        failAll()
    }

    // MARK: The connection

    private var channel: (any Channel)? {
        switch state {
        case .handshaking(let channel, _), .open(let channel): channel
        case .idle, .connecting, .closed: nil
        }
    }

    private func connect() {
        state = .connecting
        let forwarder = NIOLoopBound(self, eventLoop: reactor.loop)
        let timing = reactor.node.configuration.timing
        reactor.node.encryption.connect(
            to: peer,
            .clients,
            on: reactor.loop,
            // The kernel of a frozen node must not resend a write for longer than this node would.
            // It counts from its first timeout on, and doubles each pause.
            ackTimeout: .milliseconds(Int64(timing.electionTicks * timing.tick / 2))
        ) {
            ForwardHandler(forwarder.value)
        }.whenComplete { result in
            switch result {
            case .success(let channel): forwarder.value.opened(channel)
            case .failure: forwarder.value.failed()
            }
        }
    }

    private func opened(_ channel: any Channel) {
        guard case .connecting = state else {
            channel.close(promise: nil)
            return
        }
        parser = ReplyParser()
        lastProgress = reactor.ticks
        if reactor.node.encryption.login.hasKeys {
            sendHandshake(["HOLDFAST", "NONCE"], .nonce, channel)
        } else {
            sendHello(channel)
        }
    }

    private func sendHello(_ channel: any Channel) {
        sendHandshake(["HELLO", "3", "SETNAME", NodeNames.forwarder], .hello, channel)
    }

    private func sendHandshake(_ arguments: [String], _ step: HandshakeStep, _ channel: any Channel)
    {
        state = .handshaking(channel, step)
        var request = channel.allocator.buffer(capacity: 64)
        RequestEncoder.encode(arguments, into: &request)
        channel.writeAndFlush(request, promise: nil)
    }

    private func continueHandshake(
        _ reply: RESPValue,
        _ step: HandshakeStep,
        _ channel: any Channel
    ) {
        switch step {
        case .nonce:
            guard let arguments = reactor.node.encryption.login.proof(after: reply) else {
                return sendHello(channel)
            }
            sendHandshake(arguments, .login, channel)
        case .login: sendHello(channel)
        case .hello:
            if case .error = reply {
                // For example, the peer has too many clients. No request was sent yet.
                return channel.close(promise: nil)
            }
            // Without keys there are no users whose changes a removed node could miss.
            guard reactor.node.encryption.login.hasKeys else { fallthrough }
            sendHandshake(["HOLDFAST", "FROM", "\(reactor.node.id.rawValue)"], .origin, channel)
        case .origin:
            state = .open(channel)
            flush()
        }
    }

    private func failed() {
        guard case .connecting = state else { return }
        state = .idle
        countFailure()
        failAll()
    }

    fileprivate func countFailure() { reactor.node.record(Traffic(failures: 1), to: peer.id) }

    fileprivate func received(_ bytes: inout ByteBuffer, from source: any Channel) {
        guard source === channel else { return }
        parser.feed(&bytes)
        lastProgress = reactor.ticks
        do {
            while let value = try parser.next() {
                if case .handshaking(let channel, let step) = state {
                    continueHandshake(value, step, channel)
                } else if let target = queue.takeReplyTarget() {
                    refund()
                    complete([target], .reply(value))
                }
            }
        } catch {
            // Later replies could no longer be matched to their requests.
            channel?.close(promise: nil)
        }
        chargePartialReply()
        if queue.isDrained {
            state = .idle
            source.close(promise: nil)
            complete(queue.removeAll().unsent, .busy)
        }
        if queue.hasWaiting { reactor.scheduleTurn() }
    }

    /// Counts an incomplete reply as its client's memory, or drops it if the client is gone. A node
    /// has dozens of forwarders, and each may be receiving the largest reply.
    private func chargePartialReply() {
        let (length, elements) = parser.partialReply
        guard length >= Limits.uncountedBytes, let id = queue.replyTarget?.connection else {
            return
        }
        // `TurnWatch` would otherwise take all reads until the next tick for one turn.
        reactor.scheduleTurn()
        guard reactor.view.clients[id] != nil else { return dropPartialReply() }
        // The place of an element in its array costs about as much as the header of its copy.
        let bytes = ReplyFootprint.memory(length, inCopies: 2 * elements)
        reactor.connections[id]?.arrivingBytes += bytes - (charged?.bytes ?? 0)
        charged = (id, bytes)
    }

    private func refund() {
        guard let (id, bytes) = charged.take() else { return }
        reactor.connections[id]?.arrivingBytes -= bytes
    }

    private func dropPartialReply() {
        var elements = parser.takePartialReply()
        if charged != nil { Background.release(&elements, leaving: []) }
        refund()
    }

    fileprivate func disconnected(_ source: any Channel) {
        guard source === channel else { return }
        state = .idle
        failAll()
    }

    private func failAll() {
        dropPartialReply()
        let targets = queue.removeAll()
        complete(targets.sent, .lost)
        complete(targets.unsent, .notDone)
    }

    private func complete(_ targets: [ReplyTarget], _ result: ForwardResult) {
        for target in targets {
            reactor.view.clients[target.connection]?.forwarded(target, result)
        }
    }

    func close() {
        channel?.close(promise: nil)
        state = .closed
        failAll()
    }
}

private final class ForwardHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let forwarder: Forwarder

    init(_ forwarder: Forwarder) { self.forwarder = forwarder }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        forwarder.received(&bytes, from: context.channel)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { forwarder.flush() }

    func channelInactive(context: ChannelHandlerContext) { forwarder.disconnected(context.channel) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if (error as? IOError)?.errnoCode == ETIMEDOUT { forwarder.countFailure() }
        context.close(promise: nil)
    }
}
