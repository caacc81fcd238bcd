// Sends the messages of a reactor's groups to one peer, and reconnects whenever the connection
// breaks. The peer answers on its own link, except as `ReturnPaths` describes.
//
//   idle -> connecting -> open -> idle    after a failed attempt, the next one waits a few ticks
//   any state -> closed                   final
//
// A peer may have several addresses (`MemberDirectory`): an attempt tries each of them in turn.
//
// Raft allows every message to be lost, so messages that cannot be sent are dropped: memory stays
// limited when a peer is slow or offline.

import Bytes
import ClusterConfig
import Fitness
import Glibc
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import NodeCore
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Requests
import Transport

final class PeerLink: TurnTaker {
    private enum State {
        case idle(retryIn: Int)
        case connecting
        case open(any Channel)
        case closed
    }

    /// Ticks between connection attempts: a restarted peer is connected again within an election
    /// timeout.
    private static let retryTicks = 4
    /// Ticks between calls of `closeIfUnresponsive`.
    private static let responseCheckTicks = 4
    /// A connection that closes within this many ticks counts as refused by the peer.
    private static let refusalTicks = 4
    /// The number of consecutive, immediately closed connections that triggers a log message.
    private static let refusalsToReport = 5
    /// Attempts without a wait after a connection broke. A dying process may accept the first.
    private static let promptAttempts = 2

    let id: NodeID
    let contact: PeerContact
    /// The peer, at the address that this link tries or has reached.
    private(set) var peer: NodeConfiguration
    private unowned let reactor: Reactor
    private var state = State.idle(retryIn: 0)
    private var encoder: FrameEncoder
    private var pacer = AppendPacer()
    /// The frames that wait for the next `flush`.
    private var buffer = ByteBuffer()
    /// Sent before `buffer`: the hello, heartbeats and their responses.
    private var urgent = ByteBuffer()
    /// Whether the latest attempt to connect has failed.
    private(set) var isUnreachable = false
    private var promptAttemptsLeft = 0
    /// Connections in a row that the peer has closed soon after the hello.
    private var refusals = 0
    /// The tick at which the current connection opened.
    private var openedAt = 0
    /// Whether the link connects even if no message waits for it.
    var isNeeded = true
    /// The `isLowOnSpace` of the last notice on this connection; `nil` if none was sent.
    private var sentLowOnSpace: Bool?
    /// The tick of the last notice to the peer.
    private var noticeSentAt = 0
    /// The tick of the last message to the peer.
    private var lastUsed: Int
    private var hasSent = false
    /// The totals of the current connection at the last check.
    private var traffic = Traffic()
    /// Whether data waited in the socket at the last check.
    private var hasUnsent = false
    private var lastChunks: [GroupID: (snapshot: LogPosition, offset: UInt64)] = [:]

    init(to peer: NodeConfiguration, reactor: Reactor) {
        id = peer.id
        contact = PeerContact(id, electionTicks: reactor.timing.electionTicks)
        self.peer = peer
        self.reactor = reactor
        lastUsed = reactor.ticks
        encoder = FrameEncoder(
            cluster: reactor.node.configuration.cluster,
            version: reactor.node.admissions.version(of: peer.id)
        )
    }

    /// The version in which messages to the peer are encoded.
    var version: CodecVersion {
        get { encoder.version }
        set { encoder.version = newValue }
    }

    var isOpen: Bool { if case .open = state { true } else { false } }

    /// Whether nothing was sent for ten election timeouts. Then a link to a non-member is closed.
    var isUnused: Bool { reactor.ticks - lastUsed > 10 * reactor.timing.electionTicks }

    /// Whether a message was sent recently.
    private var isUsed: Bool { hasSent && !isUnused }

    // MARK: Sending

    /// Queues a message for the next `flush`. Drops it if the link is down or its socket is full.
    func send(_ message: Message, group: GroupID) {
        (lastUsed, hasSent) = (reactor.ticks, true)
        guard case .open(let channel) = state, channel.isWritable else { return }
        if case .snapshotChunk(let chunk) = message.body, isOnItsWay(chunk, of: group) { return }
        guard pacer.hold(message, of: group) else {
            return encoder.encode(message, group: group, into: &buffer)
        }
        reactor.core.pace(self)
    }

    /// Raft repeats a chunk after a few heartbeats. On a slow link the copies would fill it.
    private func isOnItsWay(_ chunk: SnapshotChunk, of group: GroupID) -> Bool {
        let place = (snapshot: chunk.mark.position, offset: chunk.offset)
        return lastChunks.updateValue(place, forKey: group).map { $0 == place } == true && hasUnsent
    }

    func send(_ vitals: Vitals) {
        guard case .open(let channel) = state, channel.isWritable else { return }
        encoder.encode(vitals, from: reactor.node.id, to: id, into: &urgent)
    }

    /// Encodes the next large append. Returns whether more are waiting.
    func serve(at now: Instant) -> Bool {
        let messages = pacer.release()
        if case .open(let channel) = state, channel.isWritable {
            for (message, group) in messages {
                encoder.encode(message, group: group, into: &buffer)
            }
        }
        return !pacer.isEmpty
    }

    /// Sends a notice, which carries this host's time and whether this node's disk is nearly full.
    /// A notice is due on a new connection, when `isLowOnSpace` changes, and `ticks` after the
    /// last, because the clock may have been corrected.
    func sendNotice(after ticks: Int) {
        guard case .open = state else { return }
        let isLowOnSpace = reactor.node.space.levelOfLog != .ample
        let isNew = sentLowOnSpace != isLowOnSpace
        guard isNew || reactor.ticks - noticeSentAt >= ticks else { return }
        encoder.encode(reactor.node.notice(to: peer.id, isLowOnSpace: isLowOnSpace), into: &buffer)
        sentLowOnSpace = isLowOnSpace
        noticeSentAt = reactor.ticks
        reactor.scheduleTurn()
    }

    /// Writes the queued frames with a single flush. `path` has brought what they answer.
    func flush(askedOn path: ReturnPath? = nil) {
        encoder.finishTurn(into: &urgent)
        guard urgent.readableBytes > 0 || buffer.readableBytes > 0, case .open(let channel) = state
        else { return }
        // A peer that keeps this link open accepts this node's hello.
        let canReturn =
            path?.peer == id && buffer.readableBytes == 0
            && reactor.ticks - openedAt > Self.refusalTicks
        let asking = canReturn ? path?.channelForHeartbeats(&encoder) : nil
        reactor.view.steps &+= buffer.readableBytes * Steps.requestByte
        let socket = (asking ?? channel).pipeline.syncOperations
        // Merge the buffers if that copies little: with TLS each write becomes a record, which
        // costs more than copying a few kilobytes.
        if urgent.readableBytes > 0, 1...Limits.peerBytesKept / 4 ~= buffer.readableBytes {
            urgent.writeBuffer(&buffer)
        }
        if urgent.readableBytes > 0 { socket.write(NIOAny(urgent), promise: nil) }
        if buffer.readableBytes > 0 { socket.write(NIOAny(buffer), promise: nil) }
        socket.flush()
        Self.empty(&urgent)
        Self.empty(&buffer)
    }

    /// Empties a buffer. Retains its storage if it is small and the socket no longer uses it.
    private static func empty(_ bytes: inout ByteBuffer) {
        guard bytes.writerIndex > 0 else { return }
        let isSmall = bytes.storageCapacity <= Limits.peerBytesKept
        if isSmall, bytes.modifyIfUniquelyOwned({ $0.clear() }) != nil { return }
        bytes = ByteBuffer()
    }

    // MARK: The connection

    /// Reconnects when an attempt is due, and checks an open connection. Called each tick.
    func tick() {
        switch state {
        case .idle(let retryIn) where retryIn > 0: state = .idle(retryIn: retryIn - 1)
        case .idle where isNeeded || isUsed: connect()
        case .open(let channel) where reactor.ticks.isMultiple(of: Self.responseCheckTicks):
            closeIfUnresponsive(channel)
        case .idle, .connecting, .open, .closed: return
        }
    }

    /// Closes the connection if the peer has acknowledged nothing for two election timeouts. A peer
    /// that lost its power sends nothing, and TCP would wait for minutes even if the peer has
    /// restarted. Also records the round-trip time and the lost packets.
    private func closeIfUnresponsive(_ channel: any Channel) {
        let timing = reactor.node.configuration.timing
        let timeout = 2 * timing.electionTicks * timing.tick
        LinkStatistics.read(channel)?.assumeIsolated().whenSuccess { [self] statistics in
            let roundTrip = UInt64(statistics.info.tcpi_rtt)
            reactor.meter.counts.withLockedValue { $0.roundTrips[id] = roundTrip }
            hasUnsent = statistics.hasUnsent
            var new = statistics.traffic(updating: &traffic)
            if Acknowledgements(statistics.info).areOverdue(for: timeout) {
                new.failures = 1
                channel.close(promise: nil)
            }
            reactor.node.record(new, to: id)
        }
    }

    private func connect() {
        state = .connecting
        let link = NIOLoopBound(self, eventLoop: reactor.loop)
        reactor.node.encryption.connect(to: peer, .peers, on: reactor.loop) {
            PeerHandler(reactor: link.value.reactor, openedBy: .node, dialed: link.value.id)
        }.whenComplete { result in
            switch result {
            case .success(let channel): link.value.opened(channel)
            case .failure(let error): link.value.failed(error)
            }
        }
    }

    private func failed(_ error: any Error) {
        guard case .connecting = state else { return }
        if !isUnreachable {
            let cause = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
            let reason = (cause as? IOError).map { String(cString: strerror($0.errnoCode)) }
            log(.warning, "cannot reach peer; retrying", reason: reason ?? "\(cause)")
        }
        if useNextAddress() { return connect() }
        isUnreachable = true
        promptAttemptsLeft = 0
        disconnected()
        reactor.peers.checkDeath(of: peer.id)
    }

    /// Switches to the next address. After the last address, wraps around and returns `false`.
    private func useNextAddress() -> Bool {
        let addresses = reactor.node.members.addresses(of: peer.id)
        let next = (addresses.firstIndex(where: peer.hasPeerAddress) ?? -1) + 1
        guard next < addresses.count else {
            peer = addresses.first ?? peer
            return false
        }
        peer = addresses[next]
        return true
    }

    private func log(_ level: Logger.Level, _ message: Logger.Message, reason: String? = nil) {
        var metadata: Logger.Metadata = [
            "peer": "\(peer.name)", "address": "\(peer.host):\(peer.peerPort)",
        ]
        metadata["reason"] = reason.map { "\($0)" }
        reactor.node.logger.log(level: level, message, metadata: metadata)
    }

    private func opened(_ channel: any Channel) {
        guard case .connecting = state else {
            channel.close(promise: nil)
            return
        }
        let limit = Limits.peerOutstandingBytesMax
        // It fails only if the channel is closed already.
        _ = channel.setOption(.writeBufferWaterMark, value: .init(low: limit, high: limit))
        state = .open(channel)
        (openedAt, traffic) = (reactor.ticks, Traffic())
        if isUnreachable { log(.notice, "peer reached") }
        isUnreachable = false
        reactor.peers.reached(peer)
        discardUnsent()
        // The hello must come first, and the notice next: it stops a peer with outdated files.
        encoder.encode(reactor.node.hello, to: peer.id, into: &urgent)
        sendNotice(after: 0)
        let link = NIOLoopBound(self, eventLoop: reactor.loop)
        channel.closeFuture.whenComplete { _ in link.value.disconnected() }
        flush()
    }

    private func disconnected() {
        if case .closed = state { return }
        if case .open = state { countRefusal() }
        clearRoundTrip()
        state = .idle(retryIn: Self.retryTicks)
        discardUnsent()
        reactor.peers.lostContact(with: peer.id)
        // The result shows whether the peer has died, or only the connection.
        guard promptAttemptsLeft > 0 else { return }
        promptAttemptsLeft -= 1
        connect()
    }

    /// Counts a connection that closed right after it opened as refused by the peer.
    private func countRefusal() {
        let isRefusal = reactor.ticks - openedAt <= Self.refusalTicks
        refusals = isRefusal ? refusals + 1 : 0
        if !isRefusal { promptAttemptsLeft = Self.promptAttempts }
        // The peer's old address may now belong to another node.
        if isRefusal { _ = useNextAddress() }
        // This node itself refuses a peer that is too old, and has logged the remedy.
        if refusals == Self.refusalsToReport, reactor.node.admissions.level(of: peer.id) != .first {
            log(.error, "the peer seems to refuse this node; see the peer's log for the reason")
        }
    }

    private func discardUnsent() {
        encoder.discardDeferred()
        (pacer, lastChunks) = (AppendPacer(), [:])
        buffer.clear()
        urgent.clear()
        sentLowOnSpace = nil
    }

    /// Removes the round trip from the metrics, which would otherwise keep the last value.
    private func clearRoundTrip() {
        reactor.meter.counts.withLockedValue { $0.roundTrips[peer.id] = nil }
    }

    func close() {
        clearRoundTrip()
        if case .open(let channel) = state { channel.close(promise: nil) }
        state = .closed
    }
}
