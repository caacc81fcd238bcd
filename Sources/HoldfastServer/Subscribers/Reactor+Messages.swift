// Delivers messages to subscribers. A group's reactor gets the messages from the entries that it
// applies, finds their subscribers, and passes each message once to every reactor that has some. A
// delivery can pause after any subscriber, so a large audience takes several turns.

import ClusterConfig
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine

/// A message on its way to the subscribers of one reactor.
struct Delivery: Sendable {
    let publication: Publication
    /// The subscriptions that remain; `nil` until they are looked up.
    fileprivate var audiences: [Audience]?
    fileprivate var queuedAtTick = 0
    fileprivate var byteCount: Int { publication.channel.count + publication.message.count }

    init(_ publication: Publication, to audiences: [Audience]? = nil) {
        self.publication = publication
        self.audiences = audiences
    }
}

/// The messages that a reactor has yet to deliver.
struct DeliveryQueue {
    fileprivate var deliveries = CircularBuffer<Delivery>()
    fileprivate var bytes = 0
    /// The subscribers of the first delivery's last audience that have not been served.
    fileprivate var rest: Set<ClientID>.Iterator?
    /// The messages for other reactors, by their index.
    fileprivate var outgoing: [Int: [Delivery]] = [:]

    var isEmpty: Bool { deliveries.isEmpty }

    var length: QueueLength {
        guard !isEmpty else { return .empty }
        return deliveries.count > Limits.queuedPublicationsMax / 4
            || bytes > Limits.queuedMessageBytesMax / 4 ? .long : .short
    }
}

extension Reactor {
    /// Queues the messages of a group's turn.
    func collectPublications(of group: LocalGroup) {
        guard !isPlaced || group.id.rawValue == 0 else { return }
        if group.effects.hasSkippedEntries { closeSubscribers("a snapshot has replaced entries") }
        for publication in group.effects.publications { queue(Delivery(publication)) }
    }

    func queue(_ delivery: Delivery) {
        var delivery = delivery
        delivery.queuedAtTick = ticks
        messages.deliveries.append(delivery)
        messages.bytes += delivery.byteCount
        scheduleTurn()
        enforceMessageLimits()
    }

    /// Also called each tick.
    func enforceMessageLimits() {
        guard let oldest = messages.deliveries.first,
            (ticks - oldest.queuedAtTick) * node.configuration.timing.tick
                > Limits.messageDelayMilliseconds
                || messages.deliveries.count > Limits.queuedPublicationsMax
                || messages.bytes > Limits.queuedMessageBytesMax
        else { return }
        messages = DeliveryQueue()
        closeSubscribers("messages arrive faster than this node delivers them")
    }

    var publishesSince: MachineTime? {
        node.subscribers.withLockedValue(\.isEmpty) ? nil : startTime
    }

    func deliverMessages(for time: UInt64) -> QueueLength {
        guard !messages.isEmpty else { return .empty }
        deliverMessages(until: MonotonicClock.now().advanced(by: time))
        for (number, deliveries) in exchange(&messages.outgoing, with: [:]) {
            let other = reactors[number]
            other.loop.execute { for delivery in deliveries { other.queue(delivery) } }
        }
        return messages.length
    }

    /// Delivers until `end`, and at least to one subscriber. There must be a message.
    func deliverMessages(until end: Instant) {
        repeat {
            let first = messages.deliveries.startIndex
            let publication = messages.deliveries[first].publication
            guard let audiences = messages.deliveries[first].audiences else {
                messages.deliveries[first].audiences = findAudiences(of: publication)
                continue
            }
            guard let audience = audiences.last else {
                messages.bytes -= messages.deliveries.removeFirst().byteCount
                continue
            }
            var rest = messages.rest.take() ?? audience.clients.makeIterator()
            while let client = rest.next() {
                guard client.reactor == index else { continue }
                connections[client.connection].map(Subscriber.init)?.deliver(
                    publication,
                    to: audience
                )
                guard MonotonicClock.now() < end else { return messages.rest = rest }
            }
            messages.deliveries[first].audiences?.removeLast()
        } while !messages.isEmpty && MonotonicClock.now() < end
    }

    /// Returns the subscriptions that match, and passes the message to the other reactors in them.
    private func findAudiences(of publication: Publication) -> [Audience] {
        let owner = view.applications.owner(ofDatabase: publication.database)
        let found = node.subscribers.withLockedValue {
            $0.audiences(of: publication.channel, in: owner)
        }
        // They are served from the end, and a channel comes before its patterns.
        let audiences = Array(found.reversed())
        for other in reactors.indices where other != index {
            guard found.contains(where: { $0.clients.contains { $0.reactor == other } }) else {
                continue
            }
            messages.outgoing[other, default: []].append(Delivery(publication, to: audiences))
        }
        return audiences
    }

    /// Closes the connections of all subscribers, who would otherwise miss messages unawares.
    func closeSubscribers(_ reason: String) {
        guard node.subscribers.withLockedValue({ !$0.isEmpty }) else { return }
        for other in reactors {
            other.loop.execute {
                let open = other.connections.values.filter {
                    $0.subscriptions.count > 0 && $0.isOpen
                }
                guard !open.isEmpty else { return }
                other.node.logger.warning(
                    "closed all subscribers, which would miss messages",
                    metadata: ["reason": "\(reason)"]
                )
                for connection in open { connection.close() }
            }
        }
    }
}
