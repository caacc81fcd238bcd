// Serves a connection of the Sentinel port. All of them belong to the first reactor, which runs
// group 0. Every node names that group's leader as the master, so clients get one answer; an
// outdated one is harmless while that node lives, because it forwards.
//
// During an election a question waits. A node that cannot answer closes the connection instead of
// sending an error, because only then do all clients ask the next node.

import ClusterConfig
import Fitness
import HoldfastWire
import NIOCore
import NodeCore
import RaftCore
import Replica
import Requests
import Routing

final class SentinelHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let reactor: Reactor
    private var channel: (any Channel)?
    private var parser = RequestParser(limits: Limits.sentinelRequests)
    private var session = SentinelSession()
    /// The request that waits for a master, and the tick at which it arrived.
    private var waiting: (frame: RequestFrame, tick: Int)?
    private var isScheduled = false
    private var hasInputEnded = false

    init(reactor: Reactor) { self.reactor = reactor }

    func channelActive(context: ChannelHandlerContext) {
        // Connections without a login must leave room for the master's clients.
        let hasRoom = reactor.sentinels.handlers.count < reactor.limits.clientsMax / 2
        guard hasRoom, reactor.admitClient() else {
            reactor.node.board.refuse()
            return context.close(promise: nil)
        }
        channel = context.channel
        reactor.sentinels.handlers[ObjectIdentifier(self)] = self
        context.read()
    }

    func channelInactive(context: ChannelHandlerContext) {
        channel = nil
        guard reactor.sentinels.handlers.removeValue(forKey: ObjectIdentifier(self)) != nil else {
            return
        }
        reactor.node.board.close()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
    }

    func channelReadComplete(context: ChannelHandlerContext) { serve() }

    func channelWritabilityChanged(context: ChannelHandlerContext) { serveLater() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return }
        hasInputEnded = true
        serve()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

    func close() { channel.take()?.close(promise: nil) }

    /// Answers some requests, and reads more input only when all are answered.
    private func serve() {
        guard let channel, channel.isWritable, !isScheduled else { return }
        defer { channel.flush() }
        for _ in 0..<Limits.sentinelRequestsInRow {
            let request = waiting.take()
            switch request.map({ .request($0.frame) }) ?? parser.next() {
            case .request(let frame)?:
                guard let replies = session.replies(to: frame, reactor.view.reader, { view }) else {
                    waiting = (frame, request?.tick ?? reactor.ticks)
                    return
                }
                write(replies)
                if session.hasQuit { return finish() }
            case .tooLarge(let text)?, .protocolError(let text)?:
                write([.error(text)])
                return finish()
            case .webRequest?: return close()
            case nil: return hasInputEnded ? finish() : channel.read()
            }
        }
        serveLater()
    }

    private func serveLater() {
        guard !isScheduled else { return }
        isScheduled = true
        reactor.loop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Limits.turnPause) {
            self.isScheduled = false
            self.serve()
        }
    }

    /// Sends as much as the socket takes, and closes the connection.
    private func finish() {
        channel?.flush()
        close()
    }

    private func write(_ values: [RESPValue]) {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: session.version)
        for value in values { writer.value(value) }
        channel?.write(writer.buffer, promise: nil)
    }

    /// Announces the master if it has replaced `old`, and continues a request that waits.
    fileprivate func tick(replacing old: NodeID?) {
        if let old, let server = standalonePort(of: old) {
            guard channel?.isWritable == true else { return close() }
            write(session.messages(from: server, isDown: reactor.seemsDown(old), in: view))
            channel?.flush()
        }
        guard let since = waiting?.tick else { return }
        guard reactor.ticks - since <= reactor.node.configuration.timing.parkingTicks else {
            return close()
        }
        serve()
    }

    private var view: SentinelView {
        let node = reactor.node
        let others = node.members.members.filter { $0.id != node.id }.compactMap { member in
            node.configuration.node(member.id)?.sentinelPort.map { server(member, $0) }
        }
        return SentinelView(
            name: node.configuration.sentinelName,
            master: reactor.master.flatMap(standalonePort),
            others: others,
            runID: node.identifier(of: node.id)
        )
    }

    private func standalonePort(of id: NodeID) -> SentinelView.Server? {
        reactor.node.members.node(id).map { server($0, $0.standalonePort) }
    }

    private func server(_ member: NodeConfiguration, _ port: Int) -> SentinelView.Server {
        let host = reactor.node.members.advertised(member, to: channel?.localAddress).host
        return .init(runID: reactor.node.identifier(of: member.id), host: host, port: port)
    }
}

/// The clients of a node's Sentinel port.
struct SentinelClients {
    var handlers: [ObjectIdentifier: SentinelHandler] = [:]
    /// The latest master.
    fileprivate var announced: NodeID?
    /// Whether the node has closed its standalone connections since it became unfit.
    fileprivate var hasSentAway = false
}

extension Reactor {
    /// The leader of group 0, unless the connection to it has broken.
    fileprivate var master: NodeID? {
        guard let group = core.groups[0], group.memberState != .removed else { return nil }
        return group.replica.isLeader ? node.id : group.requests.redirectTarget
    }

    /// Tells a master that has failed from one that has passed its leadership on.
    fileprivate func seemsDown(_ id: NodeID) -> Bool {
        guard let peer = peers[id] else { return false }
        return !peer.isOpen || peer.contact.silentTicks(at: ticks) > timing.patienceTicks
    }

    /// Closes the standalone connections once, after their running requests, if this node cannot
    /// serve. Most clients ask a Sentinel only when they connect. Called each tick.
    func sendSentinelClientsAway() {
        guard core.balance.judgement.sendsClientsAway != nil else {
            return sentinels.hasSentAway = false
        }
        guard !sentinels.hasSentAway, let master = leaders.entries[0].leader, master != node.id
        else { return }
        sentinels.hasSentAway = true
        for client in connections.values where client.state.origin.mayUseSentinels {
            client.closeWhenDone()
        }
    }

    /// Called each tick, on the first reactor.
    func tickSentinels() {
        let old = master == nil || master == sentinels.announced ? nil : sentinels.announced
        sentinels.announced = master ?? sentinels.announced
        // Its subscribers would miss the next master.
        let isCutOff = core.groups[0].map(core.isCutOff)
        for handler in sentinels.handlers.values {
            if isCutOff == true { handler.close() } else { handler.tick(replacing: old) }
        }
    }
}
