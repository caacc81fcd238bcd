// Serves SUBSCRIBE and its relatives, and writes messages between a connection's replies.

import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import Requests
import StateMachine

struct Subscriptions {
    /// The channels, or the patterns.
    fileprivate struct Topics {
        var all: Set<Topic> = []
        /// Their memory here and in `Subscribers`.
        var bytes = 0
    }

    private var channels = Topics()
    private var patterns = Topics()

    var count: Int { channels.all.count + patterns.all.count }
    var patternCount: Int { patterns.all.count }
    var memoryBytes: Int { channels.bytes + patterns.bytes }

    fileprivate subscript(arePatterns arePatterns: Bool) -> Topics {
        get { arePatterns ? patterns : channels }
        _modify { if arePatterns { yield &patterns } else { yield &channels } }
    }

    fileprivate func contains(_ topic: Topic) -> Bool {
        self[arePatterns: topic.isPattern].all.contains(topic)
    }

    fileprivate mutating func insert(_ topic: Topic) {
        guard self[arePatterns: topic.isPattern].all.insert(topic).inserted else { return }
        self[arePatterns: topic.isPattern].bytes += topic.name.count + Limits.topicBytes
    }

    fileprivate mutating func remove(_ topic: Topic) {
        guard self[arePatterns: topic.isPattern].all.remove(topic) != nil else { return }
        self[arePatterns: topic.isPattern].bytes -= topic.name.count + Limits.topicBytes
    }

    fileprivate mutating func takeAll(arePatterns: Bool) -> Set<Topic> {
        exchange(&self[arePatterns: arePatterns], with: Topics()).all
    }
}

extension RESPValue {
    /// The reply to the change of one subscription.
    fileprivate static func confirmation(_ word: RESPValue, _ topic: Topic?, count: Int)
        -> RESPValue
    {
        .push([word, .bulkOrNull(topic?.name[...]), .number(count)])
    }
}

struct Subscriber {
    private let connection: ClientConnection
    private var reactor: Reactor { connection.reactor }
    private var clientID: ClientID { connection.clientID }

    init(_ connection: ClientConnection) { self.connection = connection }

    private var subscribers: NIOLockedValueBox<Subscribers> { reactor.node.subscribers }

    /// Returns the reply; `nil` if the command is answered otherwise.
    func start(_ command: SubscriptionCommand, _ request: ClientRequest) throws(ErrorReply)
        -> RESPValue?
    {
        let application = connection.state.application
        switch command {
        case .add(let arePatterns, let names):
            if application != .default, names.hasName(startingWith: Array("__keyevent@0__".utf8)) {
                throw ErrorReply(
                    "ERR key events have the real number of an application's database, not 0; "
                        + "set it in the client ('holdfast apps list' shows it)"
                )
            }
            if reactor.isPlaced { try requireFirstGroup(names) }
            change(names, arePatterns) { [subscribers, clientID] own, topics in
                guard subscribers.add(clientID, to: topics.filter { !own.contains($0) }) else {
                    return [
                        .error(
                            "ERR a node has at most \(Limits.topicsMax) channels and "
                                + "\(Limits.patternsMax) patterns with subscribers for each "
                                + "application"
                        )
                    ]
                }
                let word = RESPValue.text(arePatterns ? "psubscribe" : "subscribe")
                return topics.map { topic in
                    own.insert(topic)
                    return .confirmation(word, topic, count: own.count)
                }
            }
        case .remove(let arePatterns, let names):
            let word = arePatterns ? "punsubscribe" : "unsubscribe"
            guard !names.isEmpty else {
                unsubscribeAll(word, arePatterns: arePatterns)
                return nil
            }
            change(names, arePatterns) { [subscribers, clientID] own, topics in
                let word = RESPValue.text(word)
                return topics.map { topic in
                    own.remove(topic)
                    subscribers.withLockedValue { $0.remove(clientID, from: topic) }
                    return .confirmation(word, topic, count: own.count)
                }
            }
        case .channels(let pattern):
            readLater(request) {
                .array($0.channels(matching: pattern, in: application).map { .bulk($0[...]) })
            }
        case .countSubscribers(let names):
            let counts: @Sendable (Subscribers) -> RESPValue = { all in
                .array(
                    names.flatMap {
                        [
                            .bulk($0[...]),
                            .number(all[Topic(name: $0, isPattern: false, in: application)].count),
                        ]
                    }
                )
            }
            guard names.count > Limits.namedTopicsPerStep else {
                return subscribers.withLockedValue { counts($0) }
            }
            readLater(request, counts)
        case .countPatterns:
            return .number(subscribers.withLockedValue { $0.patternCount(in: application) })
        }
        return nil
    }

    private func readLater(
        _ request: ClientRequest,
        _ read: @escaping @Sendable (Subscribers) -> RESPValue
    ) {
        reactor.core.readLater(for: connection.dispatcher.target(of: request)) {
            [subscribers] in
            let all = subscribers.withLockedValue { $0 }
            return { read(all) }
        }
    }

    /// Refuses a subscription to key events that would never arrive.
    private func requireFirstGroup(_ names: TopicNames) throws(ErrorReply) {
        for database in 0..<UInt8(Database.selectable)
        where !reactor.view.hasKeyEvents(in: database) {
            let prefix = Array("__keyevent@\(database)__".utf8)
            guard names.hasName(startingWith: prefix) else { continue }
            throw ErrorReply(
                "ERR a cluster with 'replicas' has key events only for database 0, if that is "
                    + "together"
            )
        }
    }

    /// Changes subscriptions, and answers with the replies of `body`. Many change on another
    /// thread, in a copy: the connection runs no other request meanwhile.
    private func change(
        _ names: TopicNames,
        _ arePatterns: Bool,
        _ body: @escaping @Sendable (inout Subscriptions, [Topic]) -> [RESPValue]
    ) {
        let application = connection.state.application
        let topics = { @Sendable in
            names.map { Topic(name: $0, isPattern: arePatterns, in: application) }
        }
        let mustWait =
            reactor.topicChanges.isBehind
            && connection.subscriptions.count + names.count > Limits.topicsPerStep
        guard mustWait || names.count > Limits.namedTopicsPerStep else {
            return answerFront(all: body(&connection.subscriptions, topics()))
        }
        let (before, channel) = (connection.subscriptions, connection.channel)
        let job = job {
            var own = before
            let replies = body(&own, topics())
            return (own, replies)
        } then: { own, replies in
            connection.subscriptions = own
            if channel.isActive { answerFront(all: replies) } else { endAll {} }
        }
        reactor.topicChanges.change(for: connection.id, job)
    }

    private func job<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        then finish: @escaping (Value) -> Void
    ) -> TopicChanges.Job {
        { [loop = reactor.loop] done in
            Background.run(on: loop, work) {
                finish($0)
                done()
            }
        }
    }

    private func answerFront(all replies: consuming [RESPValue]) {
        var replies = replies
        guard let last = replies.popLast(),
            let request = connection.pipeline.running(connection.pipeline.front)
        else { return }
        connection.output.write(all: replies)
        connection.answer(request, with: last)
    }

    private func unsubscribeAll(_ word: String, arePatterns: Bool) {
        let (word, before) = (RESPValue.text(word), connection.subscriptions.count)
        let topics = connection.subscriptions.takeAll(arePatterns: arePatterns)
        guard !topics.isEmpty else {
            return answerFront(all: [.confirmation(word, nil, count: before)])
        }
        leave([topics], then: answerFront(all:)) {
            topics.enumerated().map { .confirmation(word, $1, count: before - $0 - 1) }
        }
    }

    func endAll(then finish: @escaping () -> Void) {
        let topics = [false, true].map { connection.subscriptions.takeAll(arePatterns: $0) }
        leave(topics, then: { _ in finish() }) { [] }
    }

    /// Removes this client from topics, and makes the replies; on another thread if they are many.
    private func leave(
        _ topics: [Set<Topic>],
        then finish: @escaping ([RESPValue]) -> Void,
        replies: @escaping @Sendable () -> [RESPValue]
    ) {
        let work: @Sendable () -> [RESPValue] = { [subscribers, clientID] in
            for topic in topics.joined() {
                subscribers.withLockedValue { $0.remove(clientID, from: topic) }
            }
            return replies()
        }
        guard topics.contains(where: { $0.count > Limits.topicsPerStep }) else {
            return finish(work())
        }
        reactor.topicChanges.end(job(work, then: finish))
    }

    func deliver(_ publication: Publication, to audience: Audience) {
        let topic = audience.topic
        // The message may have waited since before an UNSUBSCRIBE.
        guard connection.isOpen,
            connection.subscriptions.contains(topic)
        else {
            return
        }
        // The names of keys are secrets, and the users may have changed.
        guard connection.state.has(.app), connection.state.application == topic.application else {
            return connection.close()
        }
        let start: [RESPValue] =
            topic.isPattern ? [.text("pmessage"), .bulk(topic.name[...])] : [.text("message")]
        connection.output.write(
            .push(start + [.bulk(publication.channel), .bulk(publication.message)]),
            from: .message(recipients: audience.clients.count)
        )
        guard connection.output.unsentBytes > Limits.unsentMessageBytesMax else {
            return connection.flushLater()
        }
        reactor.node.logger.warning(
            "closed a subscriber that does not read its messages",
            metadata: ["client": "\(connection.remoteEndpoint)"]
        )
        reactor.meter.recordError("OVERLOADED")
        connection.close()
    }
}
