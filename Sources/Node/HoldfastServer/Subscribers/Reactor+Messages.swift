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

extension Reactor {
    func collectPublications(of group: LocalGroup) {
        guard !isPlaced || group.id.rawValue == 0 else { return }
        if group.effects.hasSkippedEntries { closeSubscribers("a snapshot has replaced entries") }
        for publication in group.effects.publications {
            let owner = view.applications.owner(ofDatabase: publication.database)
            queue(Delivery(publication: publication, application: owner))
        }
    }

    func queue(_ delivery: Delivery) {
        messages.append(delivery, at: ticks)
        scheduleTurn()
        enforceMessageLimits()
    }

    /// Also called each tick.
    func enforceMessageLimits() {
        let delayTicks = Limits.messageDelayMilliseconds / node.configuration.timing.tick
        while let application = messages.dropExcess(lateBefore: ticks - delayTicks) {
            closeSubscribers("messages arrive faster than this node delivers them", of: application)
        }
    }

    var hasSubscribers: Bool { !node.subscribers.withLockedValue(\.isEmpty) }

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
        defer { messages.rotate() }
        repeat {
            let (publication, owner) = (messages.first.publication, messages.first.application)
            guard let audiences = messages.first.audiences else {
                messages.first.audiences = findAudiences(of: publication, in: owner)
                continue
            }
            guard let audience = audiences.last else {
                messages.removeFirst()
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
            messages.first.audiences?.removeLast()
        } while !messages.isEmpty && MonotonicClock.now() < end
    }

    /// Returns the subscriptions that match, and passes the message to the other reactors in them.
    private func findAudiences(of publication: Publication, in owner: ApplicationID) -> [Audience] {
        let found = node.subscribers.withLockedValue {
            $0.audiences(of: publication.channel, in: owner)
        }
        // They are served from the end, and a channel comes before its patterns.
        let audiences = Array(found.reversed())
        for other in reactors.indices where other != index {
            guard found.contains(where: { $0.clients.contains { $0.reactor == other } }) else {
                continue
            }
            messages.outgoing[other, default: []].append(
                Delivery(publication: publication, application: owner, audiences: audiences)
            )
        }
        return audiences
    }

    /// Closes the subscribers of one application, or of all, who would otherwise miss messages.
    func closeSubscribers(_ reason: String, of application: ApplicationID? = nil) {
        guard hasSubscribers else { return }
        reactors.execute { other in
            let open = other.connections.values.filter {
                $0.subscriptions.count > 0 && $0.isOpen
                    && (application == nil || $0.state.application == application)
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
