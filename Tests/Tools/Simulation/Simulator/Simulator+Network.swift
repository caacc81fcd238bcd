// Sends messages between nodes as bytes, encoded and decoded by PeerWire. A process sends a hello
// before its first message, and peers refuse it if its node has restarted with a different disk.
//
// A process sends to the nodes whose addresses it knows, from its log or its configuration. To
// other nodes it can only respond, on a connection that they have opened.

import Bytes
import NIOCore
import NodeCore
import PeerWire
import RaftCore
import Replica

extension Simulator {
    // MARK: Sending

    /// Checks an outgoing message against the invariants, then encodes and transmits it.
    func send(_ message: Message, _ node: SimNode, _ process: Process) {
        counts[.messages] += 1
        let raft = process.replica.raft
        if !node.isWipedWithOldID,
            let violation = node.shadow.checkDurability(in: message, of: raft)
        {
            return fail("\(node.number) \(violation): \(message.text)")
        }
        logTrace(message.text)
        let to = Int(message.to.rawValue)
        guard to >= 1, to <= nodes.count, to != node.number else {
            return fail("\(node.number) writes to node \(to), which does not exist")
        }
        if !node.isWipedWithOldID {
            if let violation = checkAcknowledgement(in: message, of: raft) {
                return fail("\(node.number) \(violation): \(message.text)")
            }
            if case .voteResponse(let response) = message.body, response.granted {
                checker.recordVote(node.id, for: message.to, in: message.term)
            }
        }
        if case .heartbeat = message.body { aimAtRead(node, process) }
        growLinks(process, to: to)
        switch route(to, from: node, process) {
        case .address: break
        case .inboundConnection: counts[.answeredBack] += 1
        case .none:
            counts[.unreachable] += 1
            return
        }
        let level = process.connected[message.to]?.level ?? process.knownPeers.level
        process.links[to - 1].encoder.version = CodecVersion(for: min(level, node.release))
        var bytes = ByteBuffer()
        process.links[to - 1].encoder.encode(message, group: Self.group, into: &bytes)
        if bytes.readableBytes > 0 { transmit(bytes, from: node, to: to) }
    }

    /// How a message reaches another node.
    private enum Route {
        /// On a connection that the sender opens to a known address.
        case address
        /// On a connection that the other node has opened.
        case inboundConnection
    }

    private func route(_ to: Int, from node: SimNode, _ process: Process) -> Route? {
        let other = nodes[to - 1]
        let isInitialNode = node.number <= options.nodes
        // A node's configuration lists only the nodes that existed when it was set up.
        let isConfigured =
            isInitialNode ? to <= options.nodes : options.joinersKnowOthers && to < node.number
        if isConfigured || process.replica.raft.membership[other.id] != nil { return .address }
        if options.sabotage == .ignoresUnknownPeers { return nil }
        let link = process.links[to - 1]
        return link.peerEpoch == other.epoch && !link.isRefused ? .inboundConnection : nil
    }

    /// Sends the heartbeats that the encoders buffered during the turn.
    func flush(_ node: SimNode, _ process: Process) {
        for index in process.links.indices {
            var heartbeats = ByteBuffer()
            process.links[index].encoder.finishTurn(into: &heartbeats)
            if heartbeats.readableBytes > 0 { transmit(heartbeats, from: node, to: index + 1) }
        }
    }

    private func growLinks(_ process: Process, to count: Int) {
        while process.links.count < count {
            let encoder = FrameEncoder(cluster: Self.cluster, version: .v6)
            process.links.append(Process.Link(encoder: encoder))
        }
    }

    private func transmit(_ bytes: ByteBuffer, from node: SimNode, to: Int) {
        counts[.frames] += 1
        let arrivals = network.arrivals(from: node.number, to: to, at: now)
        if arrivals.isEmpty { counts[.dropped] += 1 }
        if arrivals.count > 1 { counts[.repeated] += 1 }
        for time in arrivals {
            let packet = Packet(from: node.number, to: to, epoch: node.epoch, bytes: bytes)
            queue.schedule(.packet(packet), at: time)
        }
    }

    // MARK: Receiving

    func receivePacket(_ packet: Packet) {
        let node = nodes[packet.to - 1]
        guard node.status == .up, let process = node.process else { return }
        let sender = nodes[packet.from - 1]
        guard isAdmitted(sender, packet.epoch, at: node, process) else { return }
        var bytes = packet.bytes
        if network.corrupts(from: packet.from, to: packet.to) {
            counts[.corrupted] += 1
            network.damage(&bytes)
        }
        let decoder = FrameDecoder(cluster: Self.cluster)
        do {
            while let frame = try decoder.next(from: &bytes) {
                process.inbox.append(.frame(frame, from: sender.id))
            }
        } catch {
            // A decoding error closes the connection, which is then reopened.
            process.inbox.append(.lostContact(sender.id))
        }
        scheduleTurn(node, process)
    }

    /// Whether `node` accepts packets from the sender's process of `epoch`. The first packet
    /// triggers the hello. Packets from the sender's previous process can still arrive on the old
    /// connection.
    private func isAdmitted(
        _ sender: SimNode,
        _ epoch: UInt64,
        at node: SimNode,
        _ process: Process
    ) -> Bool {
        growLinks(process, to: sender.number)
        let link = process.links[sender.number - 1]
        if link.peerEpoch == epoch {
            if !link.isRefused, now - link.timeSentAt >= Self.timeSendInterval {
                sendTime(of: sender, to: node, process)
            }
            return !link.isRefused
        }
        guard epoch == sender.epoch, link.peerEpoch < epoch else {
            guard epoch == link.formerEpoch else { return false }
            counts[.posthumous] += 1
            return true
        }
        process.closeLink(from: sender.id)
        process.links[sender.number - 1].peerEpoch = epoch
        guard let hello = roundTrip(hello(of: sender), from: sender, to: node) else { return false }
        var known = process.knownPeers
        let admission = known.admit(hello)
        check(admission, of: hello, at: node)
        switch admission {
        case .known: break
        case .new:
            process.knownPeers = known
            node.disk.knownPeers = known.encoded
            node.peerIncarnations[hello.node] = hello.incarnation
        case .refused where options.sabotage == .admitsWipedDisk: break
        case .refused(let refusal):
            counts[.refused] += 1
            if case .otherIncarnation = refusal { counts[.oldIdsRefused] += 1 }
            logTrace("\(node.number) refuses \(sender.number): \(refusal)")
            process.links[sender.number - 1].isRefused = true
            if case .previousRelease = refusal {
                upgradeOutdated(sender, isMember: process.replica.raft.membership[sender.id] != nil)
            }
            return false
        }
        process.links[sender.number - 1].isRefused = false
        process.connected.opened(by: hello)
        process.replica.setLevel(hello.level, of: sender.id)
        sendTime(of: sender, to: node, process)
        return true
    }

    private static let timeSendInterval = 5 * Time.second

    /// Sends a node's time to its peer, when a link opens and regularly afterwards.
    private func sendTime(of sender: SimNode, to node: SimNode, _ process: Process) {
        process.links[sender.number - 1].timeSentAt = now
        process.core.receive(sender.clock.wallTime(at: now), from: sender.id, at: process.now)
    }

    /// Encodes and decodes the hello (the handshake message), and checks that it is unchanged.
    private func roundTrip(_ hello: Hello, from sender: SimNode, to node: SimNode) -> Hello? {
        let version = CodecVersion(for: min(sender.release, node.release))
        var encoder = FrameEncoder(cluster: Self.cluster, version: version)
        var bytes = ByteBuffer()
        encoder.encode(hello, to: node.id, into: &bytes)
        do {
            guard
                case .hello(let decoded)? = try FrameDecoder(cluster: Self.cluster).next(
                    from: &bytes
                )
            else {
                fail("a hello is read as something else")
                return nil
            }
            if decoded != hello { fail("\(hello) is read as \(decoded)") }
            return decoded
        } catch {
            fail("a hello cannot be read: \(error)")
            return nil
        }
    }
}
