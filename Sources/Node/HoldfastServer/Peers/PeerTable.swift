// A reactor's links and forwarders to other nodes. How a message is sent depends on its recipient:
//
//     a member of any group      a permanent link; reactors but the first open it on demand
//     another configured node    a temporary link; until that is open, the return path
//     no known address           the return path
//
// The return path is the connection that the other node has opened (`ReturnPaths`).

import ClusterConfig
import Fitness
import NIOConcurrencyHelpers
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests

final class PeerTable {
    private let reactor: Reactor
    private var node: NodeContext { reactor.node }
    private var ticks: Int { reactor.ticks }
    /// Searching so few is faster than hashing an id.
    private(set) var links: [PeerLink] = []
    private(set) var forwarders: [Forward.Lane: Forwarder] = [:]
    /// The members of all groups of the node, as far as this reactor knows.
    var members: [NodeID: NodeConfiguration] = [:]

    init(_ reactor: Reactor) { self.reactor = reactor }

    subscript(id: NodeID) -> PeerLink? { links.first { $0.id == id } }

    func hasAddress(of id: NodeID) -> Bool { members.keys.contains(id) || address(of: id) != nil }

    func tick() {
        tickLinks()
        for forwarder in forwarders.values { forwarder.tick() }
    }

    func flush(askedOn path: ReturnPath? = nil) {
        for link in links { link.flush(askedOn: path) }
    }

    func sendVitals() {
        let vitals = node.fitness.withLockedValue(\.vitals)
        for link in links where link.contact.isMember { link.send(vitals) }
        reactor.scheduleTurn()
    }

    func close() {
        for link in links { link.close() }
        for forwarder in forwarders.values { forwarder.close() }
    }

    /// Returns the link to a peer. Creates it if necessary and if the peer's address is known.
    func link(to id: NodeID) -> PeerLink? {
        if let link = self[id] { return link }
        guard id != node.id, let address = address(of: id) else { return nil }
        let link = PeerLink(to: address, reactor: reactor)
        link.contact.isMember = members[id] != nil
        link.isNeeded = reactor.index == 0 || !node.board.isPlaced
        links.append(link)
        reactor.core.peers.append(link.contact)
        return link
    }

    /// Sends a message over the link or, if the peer is not a member and cannot be reached at a
    /// known address, on the peer's own connection.
    func post(_ message: Message, _ group: GroupID) {
        if let link = link(to: message.to), link.contact.isMember || link.isOpen {
            link.send(message, group: group)
        } else {
            node.returnPaths.send(message, group: group)
        }
    }

    /// Returns the forwarder of a lane, creating it if necessary; `nil` if the peer is this node or
    /// has no known address.
    func forwarder(for lane: Forward.Lane) -> Forwarder? {
        if let forwarder = forwarders[lane] { return forwarder }
        guard lane.peer != node.id, let address = address(of: lane.peer) else { return nil }
        let forwarder = Forwarder(to: address, reactor: reactor)
        forwarders[lane] = forwarder
        return forwarder
    }

    /// Notes that a link has connected to a node at this address.
    func reached(_ peer: NodeConfiguration) {
        guard node.members.reached(peer) else { return }
        reactor.reactors.execute { $0.peers.membersChanged() }
    }

    /// Returns the address of a node; `nil` if neither a group nor the configuration contains it.
    func address(of id: NodeID) -> NodeConfiguration? {
        members[id] ?? node.members.node(id)
    }

    /// Lets the links reconnect and send notices, and closes unused ones.
    private func tickLinks() {
        // In a placed cluster, the notices are the only sign of life between most nodes.
        let noticeTicks =
            reactor.isPlaced
            ? max(1, node.configuration.timing.electionTicks / 3) : Limits.noticeTicks
        for peer in links {
            peer.tick()
            if reactor.index == 0, reactor.isPlaced, !peer.contact.isAlive(at: ticks) {
                reactor.record(leads: [], of: peer.id)
            }
            // A late message of a dead leader undoes the evidence.
            if peer.isUnreachable { checkDeath(of: peer.id) }
            // A notice wakes all reactors of its recipient, so only one repeats it.
            peer.sendNotice(after: reactor.index == 0 ? noticeTicks : .max)
        }
        if reactor.index > 0, reactor.isPlaced, ticks.isMultiple(of: Limits.publishTicks) {
            updateNeededLinks()
        }
        for peer in links where !peer.contact.isMember && peer.isUnused { remove(peer) }
    }

    private func remove(_ link: PeerLink) {
        link.close()
        links.removeAll { $0 === link }
        reactor.core.peers.removeAll { $0 === link.contact }
    }

    /// Lets this reactor connect only to the nodes with which its groups exchange messages.
    private func updateNeededLinks() {
        let needed = Set(
            reactor.core.groups.compactMap(\.self).flatMap {
                $0.replica.raft.membership.members.map(\.id)
            }
        )
        for peer in links { peer.isNeeded = needed.contains(peer.id) }
    }

    /// Updates the links to match the current members of all groups. The members are looked up here
    /// because a list passed by another reactor could be stale.
    func membersChanged() {
        let before = members
        members = node.members.byID
        for peer in links {
            peer.contact.isMember = members[peer.id] != nil
            // If the member's address has changed, close its link. A new one is created below.
            if let member = members[peer.id], !member.hasPeerAddress(of: peer.peer) { remove(peer) }
        }
        for (lane, forwarder) in forwarders where members[lane.peer] != before[lane.peer] {
            forwarder.close()
            forwarders[lane] = nil
        }
        for id in members.keys { _ = link(to: id) }
    }

    /// Notes that the link to a peer broke or could not connect. A link breaks at once when the
    /// peer's process dies.
    func lostContact(with peer: NodeID) {
        reactor.record(leads: [], of: peer)
        reactor.core.lostContact(with: peer)
    }

    /// Lets the groups of a peer elect another leader if its process has died: this node cannot
    /// connect to it, and none of its connections is open. Either alone can be a firewall's doing.
    func checkDeath(of peer: NodeID) {
        guard self[peer]?.isUnreachable == true, node.admissions.peer(peer) == nil else { return }
        reactor.core.replaceLeader(peer)
    }
}
