// Serves SUBSCRIBE and its relatives, and writes messages between a connection's replies.

import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore

/// The subscriptions of one connection.
struct Subscriptions {
    fileprivate var topics: Set<Topic> = []
    /// The size of the messages since the socket was last able to take more.
    fileprivate var unsentBytes = 0

    var count: Int { topics.count }
}

extension ClientConnection {
    static let publish = RedisCommand.groups.flatMap(\.commands).first { $0.name == "publish" }

    private var subscribers: NIOLockedValueBox<Subscribers> { reactor.node.subscribers }
    private var client: Subscribers.Client { .init(reactor: reactor.index, connection: id) }

    func start(_ command: SubscriptionCommand) throws(ErrorReply) -> RESPValue {
        switch command {
        case .add(let arePatterns, let names):
            let topics = names.map { Topic(name: $0, isPattern: arePatterns) }
            if reactor.isPlaced { try requireFirstGroup(names) }
            guard subscribers.withLockedValue({ $0.add(client, to: topics) }) else {
                throw ErrorReply(
                    "ERR a node has at most \(Limits.topicsMax) channels and "
                        + "\(Limits.patternsMax) patterns with subscribers"
                )
            }
            return confirm(arePatterns ? "psubscribe" : "subscribe", topics) {
                subscriptions.topics.insert($0)
            }
        case .remove(let arePatterns, let names):
            let topics =
                names.isEmpty
                ? Array(subscriptions.topics.filter { $0.isPattern == arePatterns })
                : names.map { Topic(name: $0, isPattern: arePatterns) }
            return confirm(arePatterns ? "punsubscribe" : "unsubscribe", topics, unsubscribe)
        case .channels(let pattern):
            return .array(
                subscribers.withLockedValue(\.channels).filter { pattern?.matches($0) != false }.map
                { .bulk($0[...]) }
            )
        case .countSubscribers(let names):
            return subscribers.withLockedValue { all in
                .array(
                    names.flatMap {
                        [.bulk($0[...]), .number(all[Topic(name: $0, isPattern: false)].count)]
                    }
                )
            }
        case .countPatterns: return .number(subscribers.withLockedValue(\.patterns.count))
        }
    }

    /// With `replicas`, only the databases in group 0 have key events: every node holds that group.
    func hasKeyEvents(_ database: UInt8) -> Bool {
        let scope = KeyScope(
            database: database,
            isTogether: reactor.isTogether == true,
            groupCount: reactor.groupCount
        )
        return !reactor.isPlaced || scope.homeSlot == 0
    }

    /// Refuses a subscription to key events that would never arrive.
    private func requireFirstGroup(_ names: [[UInt8]]) throws(ErrorReply) {
        for database in 0..<UInt8(Database.selectable) where !hasKeyEvents(database) {
            let prefix = "__keyevent@\(database)__".utf8
            guard names.contains(where: { $0.starts(with: prefix) }) else { continue }
            throw ErrorReply(
                "ERR a cluster with 'replicas' has key events only for database 0, if that is "
                    + "together"
            )
        }
    }

    /// Changes each subscription. Each gets a reply of its own, and the last one is returned.
    private func confirm(_ word: String, _ topics: [Topic], _ change: (Topic) -> Void) -> RESPValue
    {
        var last = RESPValue.push([.text(word), .null, .number(subscriptions.count)])
        for (index, topic) in topics.enumerated() {
            if index > 0 { writer.value(last) }
            change(topic)
            last = .push([.text(word), .bulk(topic.name[...]), .number(subscriptions.count)])
        }
        return last
    }

    private func unsubscribe(_ topic: Topic) {
        subscriptions.topics.remove(topic)
        subscribers.withLockedValue { $0.remove(client, from: topic) }
    }

    func endSubscriptions() { for topic in subscriptions.topics { unsubscribe(topic) } }

    /// In RESP2 a reply could be taken for a message, so a subscriber may send only a few commands.
    func restrictedForSubscriber(
        _ operation: Operation,
        _ frame: RequestFrame,
        _ command: CommandSpec
    ) throws(ErrorReply) -> Operation {
        guard writer.version == .two else { return operation }
        switch operation {
        case .local(.subscription(.add)), .local(.subscription(.remove)), .local(.quit),
            .local(.reset):
            return operation
        case _ where frame.equals(0, "PING"):
            return .local(
                .reply(.array([.text("pong"), .bulk(frame.count > 1 ? frame.bytes(1)[...] : [])]))
            )
        default:
            throw ErrorReply(
                "ERR Can't execute '\(CommandTable.names[command.number])': only (P|S)SUBSCRIBE "
                    + "/ (P|S)UNSUBSCRIBE / "
                    + "PING / QUIT / RESET are allowed in this context"
            )
        }
    }

    /// Lets the reply to a PUBLISH be the number of this node's subscribers.
    func countSubscribers(for request: Received) {
        let channel = request.frame.bytes(1)[...]
        request.continuation = { [subscribers] reply in
            guard case .integer = reply else { return reply }
            return .number(
                subscribers.withLockedValue { $0.matches(channel) }.reduce(0) {
                    $0 + $1.clients.count
                }
            )
        }
    }

    func deliver(_ delivery: Delivery) {
        // The message may have come from another reactor, after an UNSUBSCRIBE.
        guard let channel, !isClosing, subscriptions.topics.contains(delivery.topic) else { return }
        // The names of keys are secrets, and the users may have changed.
        guard mayListen else { return close() }
        let (topic, publication) = (delivery.topic, delivery.publication)
        let start: [RESPValue] =
            topic.isPattern ? [.text("pmessage"), .bulk(topic.name[...])] : [.text("message")]
        if channel.isWritable { subscriptions.unsentBytes = writer.buffer.readableBytes }
        let before = writer.buffer.readableBytes
        writer.value(.push(start + [.bulk(publication.channel), .bulk(publication.message)]))
        subscriptions.unsentBytes += writer.buffer.readableBytes - before
        guard subscriptions.unsentBytes > Limits.unsentMessageBytesMax else { return flushLater() }
        reactor.node.logger.warning(
            "closed a subscriber that does not read its messages",
            metadata: ["client": "\(remoteEndpoint)"]
        )
        reactor.meter.recordError("OVERLOADED")
        close()
    }
}
