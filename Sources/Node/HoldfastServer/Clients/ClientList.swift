// Answers CLIENT INFO, LIST and KILL. The connections of a node belong to several reactors, so
// another thread visits each of them, some hundred connections at a time.

import Commands
import HoldfastWire
import NIOCore
import NodeBasics
import RaftCore
import Requests
import StateMachine

/// The connections that a client's request concerns.
struct ClientSearch: Sendable {
    private let filter: ClientFilter
    private let sender: Int64
    /// The only application, and the only user, that the sender may reach.
    private let application: ApplicationID?
    private let user: [UInt8]?
    /// A stranger reaches only itself.
    private let isStranger: Bool
    private let closes: Bool
    private let reactors: [Reactor]

    /// Closing one takes about as long as a request.
    private static let connectionsPerTurn = 128

    init(_ filter: ClientFilter, from connection: ClientConnection, closes: Bool) {
        let client = connection.state
        (self.filter, self.closes) = (filter, closes)
        (sender, reactors) = (connection.number, connection.reactor.reactors)
        application = client.isConfined ? client.application : nil
        user = closes && !client.has(.admin) ? client.shownUser : nil
        isStranger = client.isStranger
    }

    /// Returns the line of each connection. It blocks, so no event loop may call it.
    func run() -> [String] {
        var lines: [(number: Int64, text: String)] = []
        for reactor in reactors {
            // A reactor fails to answer only when the node stops.
            let ids = (try? reactor.loop.submit { Array(reactor.connections.keys) }.wait()) ?? []
            for start in stride(from: 0, to: ids.count, by: Self.connectionsPerTurn) {
                let some = ids[start...].prefix(Self.connectionsPerTurn)
                lines += (try? reactor.loop.submit { visit(some, of: reactor) }.wait()) ?? []
            }
        }
        return lines.sorted { $0.number < $1.number }.map(\.text)
    }

    func visit(_ ids: ArraySlice<UInt64>, of reactor: Reactor) -> [(Int64, String)] {
        let now = MonotonicClock.now()
        return ids.compactMap { id in
            guard let connection = reactor.connections[id], connection.isOpen,
                !isStranger || connection.number == sender,
                mayReach(connection.state), matches(connection, at: now)
            else { return nil }
            let line = connection.line(at: now)
            if closes, connection.number == sender { connection.closeAfterRunningRequests() }
            if closes, connection.number != sender { connection.close() }
            return (connection.number, line)
        }
    }

    private func mayReach(_ client: ClientState) -> Bool {
        // Operators, nodes and clients before their login belong to no application.
        if let application, client.application != application || !client.isConfined { return false }
        // A filter by type or age is not meant for the nodes' own connections.
        if closes, client.isFromNode, filter.ids == nil, filter.address == nil { return false }
        return user.map { $0 == client.shownUser } != false
    }

    private func matches(_ connection: ClientConnection, at now: Instant) -> Bool {
        let (client, channel) = (connection.state, connection.channel)
        return !(filter.skipsSender && connection.number == sender)
            && filter.ids?.contains(connection.number) != false
            && filter.kind.map { $0 == (client.isSubscriber ? .subscriber : .normal) } != false
            && filter.user.map { $0 == client.shownUser } != false
            && filter.address.map { $0 == channel.remoteAddress.endpoint } != false
            && filter.localAddress.map { $0 == channel.localAddress.endpoint } != false
            && filter.ageMin.map { connection.age(at: now) >= $0 } != false
    }
}

extension ClientConnection {
    /// The client's id, unique on this node.
    var number: Int64 {
        Int64(clamping: id &* UInt64(reactor.node.meters.count) &+ UInt64(reactor.index))
    }

    fileprivate func age(at now: Instant) -> UInt64 {
        now.milliseconds(since: state.origin.openedAt ?? now) / 1_000
    }

    /// Its line in CLIENT LIST. Clients require the fields of buffers that a node does not have.
    func line(at now: Instant) -> String {
        let (last, isInTransaction) = (activity.last, state.transaction.isOpen)
        let idle = pipeline.isEmpty ? last.map { now.milliseconds(since: $0.at) / 1_000 } : 0
        let fields: KeyValuePairs<String, Any> = [
            "id": number, "addr": remoteEndpoint, "laddr": channel.localAddress.endpoint,
            "name": String(decoding: state.name, as: UTF8.self), "age": age(at: now),
            "idle": idle ?? age(at: now),
            "flags": state.isSubscriber ? "P" : isInTransaction ? "x" : "N", "db": state.database,
            "sub": subscriptions.count - subscriptions.patternCount,
            "psub": subscriptions.patternCount,
            "multi": isInTransaction ? state.transaction.count : -1, "qbuf": parser.bufferedBytes,
            "qbuf-free": 0, "argv-mem": pipeline.requestBytes, "obl": 0, "oll": 0,
            "omem": output.unsentBytes, "tot-mem": heldBytes,
            "cmd": last.map { CommandTable.names[$0.command] } ?? "NULL",
            "user": String(decoding: state.shownUser, as: UTF8.self),
            "resp": state.version.rawValue,
            "app": reactor.view.applications.name(of: state.application),
            "apps": "\(state.has(.admin) ? reactor.view.applications.ids.count : 1)",
        ]
        return fields.map { "\($0)=\($1)" }.joined(separator: " ") + "\n"
    }
}

extension SocketAddress? {
    /// The address and the port, as Redis shows them.
    var endpoint: String { "\(self?.ipAddress ?? "?"):\(self?.port ?? 0)" }
}
