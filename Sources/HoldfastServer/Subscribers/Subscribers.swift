// The subscriptions at this node, and the delivery of messages to them. A group's reactor gets the
// messages from the entries that it applies, and passes each to the reactors of its subscribers.

import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import RaftCore
import Replica

/// A channel or a pattern.
struct Topic: Hashable, Sendable {
    var name: [UInt8]
    var isPattern: Bool
}

/// A message for one connection.
struct Delivery: Sendable {
    var connection: UInt64
    var topic: Topic
    var publication: Publication
}

/// The subscribers of all reactors.
struct Subscribers: Sendable {
    struct Client: Hashable, Sendable {
        var reactor: Int
        var connection: UInt64
    }

    private var clients: [Topic: Set<Client>] = [:]
    private(set) var patterns: [[UInt8]: GlobPattern] = [:]

    var isEmpty: Bool { clients.isEmpty }
    var channels: [[UInt8]] { clients.keys.filter { !$0.isPattern }.map(\.name) }

    subscript(topic: Topic) -> Set<Client> { clients[topic] ?? [] }

    /// Returns `false`, and adds none, if the node would have too many channels or patterns.
    mutating func add(_ client: Client, to topics: [Topic]) -> Bool {
        let new = Set(topics).filter { clients[$0] == nil }
        guard clients.count + new.count <= Limits.topicsMax,
            patterns.count + new.count(where: \.isPattern) <= Limits.patternsMax
        else { return false }
        for topic in new where topic.isPattern { patterns[topic.name] = GlobPattern(topic.name) }
        for topic in topics { clients[topic, default: []].insert(client) }
        return true
    }

    mutating func remove(_ client: Client, from topic: Topic) {
        clients[topic]?.remove(client)
        guard clients[topic]?.isEmpty == true else { return }
        clients[topic] = nil
        if topic.isPattern { patterns[topic.name] = nil }
    }

    /// Returns the subscriptions that match a channel.
    func matches(_ channel: ArraySlice<UInt8>) -> [(topic: Topic, clients: Set<Client>)] {
        let matching = patterns.filter { $0.value.matches(channel) }.map {
            Topic(name: $0.key, isPattern: true)
        }
        return ([Topic(name: Array(channel), isPattern: false)] + matching).map { ($0, self[$0]) }
    }
}

extension Reactor {
    /// Queues the messages of a group's turn.
    func collectPublications(of group: LocalGroup) {
        guard !isPlaced || group.id.rawValue == 0 else { return }
        if group.effects.hasSkippedEntries { closeSubscribers("a snapshot has replaced entries") }
        guard !group.effects.publications.isEmpty else { return }
        publications.append(contentsOf: group.effects.publications)
        guard publications.count > Limits.queuedPublicationsMax else { return }
        publications.removeAll()
        closeSubscribers("messages arrive faster than this node delivers them")
    }

    func deliverPublications(until end: Instant) {
        while let publication = publications.popFirst() {
            for (topic, clients) in node.subscribers.withLockedValue({
                $0.matches(publication.channel)
            }) {
                for client in clients {
                    let delivery = Delivery(
                        connection: client.connection,
                        topic: topic,
                        publication: publication
                    )
                    if client.reactor == index {
                        deliver(delivery)
                    } else {
                        outgoing[client.reactor].deliveries.append(delivery)
                    }
                }
            }
            if MonotonicClock.now() >= end { return }
        }
    }

    func deliver(_ delivery: Delivery) { connections[delivery.connection]?.deliver(delivery) }

    /// Closes the connections of all subscribers, who would otherwise miss messages unawares.
    func closeSubscribers(_ reason: String) {
        guard node.subscribers.withLockedValue({ !$0.isEmpty }) else { return }
        node.logger.warning(
            "closed all subscribers, which would miss messages",
            metadata: ["reason": "\(reason)"]
        )
        for other in reactors {
            other.loop.execute {
                for connection in other.connections.values where connection.subscriptions.count > 0
                { connection.close() }
            }
        }
    }
}
