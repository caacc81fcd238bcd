// Tests that the subscriptions and messages of one application leave room for those of another.

import ClusterConfig
import NIOCore
import NIOEmbedded
import RaftCore
import StateMachine
import Testing

@testable import HoldfastServer
@testable import Keyspace
@testable import NodeCore
@testable import Requests

@Suite("Subscribers of several applications")
struct SubscribersTests {
    private typealias Limits = HoldfastServer.Limits

    private let shop = ApplicationID.default
    private let blog: ApplicationID

    init() throws { blog = try #require(ApplicationID(1)) }

    @Test("each application has the whole limit on channels or patterns", arguments: [false, true])
    func limits(arePatterns: Bool) {
        let limit = arePatterns ? Limits.patternsMax : Limits.topicsMax
        let client = ClientID(reactor: 0, connection: 1)
        var subscribers = Subscribers()
        let all = [shop, blog].map { application in
            (0...limit).map {
                Topic(name: Array("\($0)".utf8), isPattern: arePatterns, in: application)
            }
        }
        for topics in all {
            check(subscribers.add(client, to: topics.dropLast()), true)
            check(subscribers.add(client, to: [topics[limit]]), false)
        }
        #expect(subscribers.patternCount(in: blog) == (arePatterns ? limit : 0))
        let found = subscribers.audiences(of: ArraySlice("7".utf8), in: blog)
        #expect(found.map(\.topic) == [all[1][7]])
        subscribers.remove(client, from: all[0][0])
        check(subscribers.add(client, to: [all[1][limit]]), false)
        check(subscribers.add(client, to: [all[0][limit]]), true)
        guard arePatterns else { return }
        for topic in all.joined() { subscribers.remove(client, from: topic) }
        #expect(subscribers.isEmpty)
        check(subscribers.add(client, to: all[0]), false)
        #expect(subscribers.isEmpty)
    }

    /// Returns a node with a subscriber of `news` in each application, `shop` first.
    private func subscribe() throws -> (TestNode, [ClientConnection]) {
        let node = try TestNode()
        let subscribers = zip([2, 3] as [UInt64], [shop, blog]).map { id, application in
            let channel = EmbeddedChannel(loop: node.loop)
            let connection = ClientConnection(channel, .cluster, node.reactor)
            connection.state.enter(application)
            node.reactor.connections[id] = connection
            var request = ByteBuffer(string: "SUBSCRIBE news\r\n")
            connection.received(&request)
            return connection
        }
        node.reactor.core.serveConnections(until: .distantFuture)
        return (node, subscribers)
    }

    private func news(_ bytes: Int, in application: ApplicationID) -> Delivery {
        let message = ArraySlice<UInt8>(repeating: 1, count: bytes)
        return Delivery(
            publication: Publication(channel: ArraySlice("news".utf8), message: message),
            application: application
        )
    }

    @Test("a message does not wait for the earlier ones of another application")
    func turns() throws {
        let (node, subscribers) = try subscribe()
        for _ in 0..<1_000 { node.reactor.queue(news(1, in: shop)) }
        node.reactor.queue(news(5_000, in: blog))
        for _ in 0..<4 { node.reactor.deliverMessages(until: .zero) }
        #expect(subscribers[1].output.unsentBytes > 5_000)
        #expect(!node.reactor.messages.isEmpty)
    }

    enum Excess: CaseIterable { case count, bytes, delay }

    @Test("a flood closes only the subscribers of its application", arguments: Excess.allCases)
    func flood(excess: Excess) throws {
        let (node, subscribers) = try subscribe()
        let reactor = node.reactor
        // The quiet application's message is the one that exceeds the limit.
        switch excess {
        case .count:
            let small = news(1, in: shop)
            for _ in 0..<Limits.queuedPublicationsMax { reactor.queue(small) }
        case .bytes:
            let large = news(Limits.queuedMessageBytesMax / 64 - 4, in: shop)
            for _ in 0..<64 { reactor.queue(large) }
        case .delay:
            reactor.queue(news(1, in: shop))
            reactor.view.ticks += 21_000 / reactor.node.configuration.timing.tick
        }
        reactor.queue(news(5_000, in: blog))
        #expect(reactor.messages.length != .long)
        reactor.deliverMessages(until: .distantFuture)
        #expect(subscribers[1].output.unsentBytes > 5_000)
        node.loop.run()
        #expect(subscribers.map(\.isOpen) == [false, true])
    }
}
