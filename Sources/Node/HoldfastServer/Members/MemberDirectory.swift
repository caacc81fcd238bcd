// Keeps the addresses of all nodes, for all reactors (event loops) of this node. A link to a peer
// tries up to three addresses, in this order:
//
//     configured    from this node's configuration, so that an operator can move all nodes
//     added         the address with which the peer became a member, which its groups store
//     edited        the host that the configuration file has now, while the nodes move one by one
//
// It must never try the host from which a peer has connected: that may be a clone's.
//
// Everything else, such as a redirect, uses one address per member: the one a link has reached,
// otherwise the configured one, otherwise the added one. A node that is in no group is looked up in
// the configuration. That is how a node that waits to be added finds the others.
//
// A link proves only the peer port. The client ports are those that the member announces: while the
// nodes restart one by one with new ones, no configuration has the current ports of all.

import ClusterConfig
import NIOConcurrencyHelpers
import NIOCore
import PeerWire
import RaftCore

final class MemberDirectory: Sendable {
    private struct State {
        var memberships: [Membership]
        /// The addresses at which links have reached nodes.
        var reached: [NodeID: NodeConfiguration] = [:]
        /// The nodes that the configuration file has now.
        var edited: [NodeConfiguration] = []
        var announced: [NodeID: Notice.Ports] = [:]
        var members: [NodeID: NodeConfiguration] = [:]
    }

    private let configured: [NodeID: NodeConfiguration]
    private let usesOperatorCertificates: Bool
    private let state: NIOLockedValueBox<State>

    init(configuration: ClusterConfiguration) {
        usesOperatorCertificates = configuration.transport?.files != nil
        // Only the address matters here, not the rest of a node's configuration.
        let nodes = configuration.nodes.map { ($0.id, $0.address) }
        configured = Dictionary(uniqueKeysWithValues: nodes)
        let none = [Membership](repeating: .none, count: configuration.groupCount)
        state = NIOLockedValueBox(State(memberships: none))
    }

    /// This and the next two return whether the members or their addresses have changed. The
    /// caller must then notify all reactors.
    func update(_ group: GroupID, _ membership: Membership) -> Bool {
        update { $0.memberships[Int(group.rawValue)] = membership }
    }

    /// Notes that a link has reached the node at this address.
    func reached(_ node: NodeConfiguration) -> Bool {
        update { $0.reached[node.id] = node }
    }

    func announced(_ ports: Notice.Ports?, by id: NodeID) -> Bool {
        guard state.withLockedValue({ $0.announced[id] != ports }) else { return false }
        return update { $0.announced[id] = ports }
    }

    func configuredPorts(of id: NodeID) -> Notice.Ports? {
        configured[id].flatMap {
            Notice.Ports(
                cluster: UInt16(clamping: $0.clusterPort),
                standalone: UInt16(clamping: $0.standalonePort),
                peer: UInt16(clamping: $0.peerPort)
            )
        }
    }

    /// Notes the nodes that the configuration file has now.
    func recordEdit(_ nodes: [NodeConfiguration]) { state.withLockedValue { $0.edited = nodes } }

    private func update(_ change: (inout State) -> Void) -> Bool {
        state.withLockedValue { state in
            change(&state)
            var members: [NodeID: NodeConfiguration] = [:]
            for member in state.memberships.lazy.flatMap(\.members) {
                guard members[member.id] == nil else { continue }
                members[member.id] =
                    state.reached[member.id] ?? configured[member.id]
                    ?? NodeConfiguration(member.id, contact: member.contact)
                // With another peer port, something between the nodes translates the ports.
                guard let ports = state.announced[member.id],
                    members[member.id]?.peerPort == Int(ports.peer)
                else { continue }
                members[member.id]?.clusterPort = Int(ports.cluster)
                members[member.id]?.standalonePort = Int(ports.standalone)
            }
            guard members != state.members else { return false }
            state.members = members
            return true
        }
    }

    /// Returns the address of a node for a client that has reached this one at `address`.
    func advertised(_ node: NodeConfiguration, to address: SocketAddress?) -> NodeConfiguration {
        var node = node
        // Advertise the configured host name, so that the client can verify the certificate: the
        // operator's certificates rarely contain the address at which a node was found.
        if usesOperatorCertificates, let host = configured[node.id]?.host { node.host = host }
        return node.reachable(from: address)
    }

    /// Whether the node was removed from group 0, which has the users. A higher id than that group
    /// has had belongs to a new member of which this node has not heard yet.
    func hasLeft(_ id: NodeID) -> Bool {
        state.withLockedValue { $0.memberships[0][id] == nil && id <= $0.memberships[0].highestID }
    }

    var byID: [NodeID: NodeConfiguration] { state.withLockedValue { $0.members } }

    /// All members, ascending by id.
    var members: [NodeConfiguration] { byID.values.sorted { $0.id < $1.id } }

    /// Returns the address of a node; `nil` if neither a group nor the configuration contains it.
    func node(_ id: NodeID) -> NodeConfiguration? {
        state.withLockedValue { $0.members[id] } ?? configured[id]
    }

    /// Returns the member's current contact, if that has a known host and is not the stored one.
    func newContact(of member: Member) -> String? {
        let known = [configured[member.id], NodeConfiguration(member.id, contact: member.contact)]
        guard let current = node(member.id), known.contains(where: { $0?.host == current.host }),
            !HostName.isWildcard(current.host), !current.contact.utf8.elementsEqual(member.contact)
        else { return nil }
        return current.contact
    }

    /// Returns all possible addresses of a node, in the order in which they are tried.
    func addresses(of id: NodeID) -> [NodeConfiguration] {
        let (member, host) = state.withLockedValue { state in
            let host = state.edited.first { $0.id == id }?.host
            return (state.memberships.lazy.compactMap { $0[id] }.first, host)
        }
        let added = member.flatMap { NodeConfiguration(id, contact: $0.contact) }
        var edited = configured[id] ?? added
        if let host { edited?.host = host }
        var addresses: [NodeConfiguration] = []
        for address in [configured[id], added, edited].compactMap(\.self)
        where !addresses.contains(where: address.hasPeerAddress) { addresses.append(address) }
        return addresses
    }
}

extension NodeConfiguration {
    func hasPeerAddress(of other: NodeConfiguration) -> Bool {
        (host, peerPort) == (other.host, other.peerPort)
    }
}
