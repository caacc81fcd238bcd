// The order in which the requests of many clients are forwarded to another node.

import HoldfastWire
import NIOCore
import TestKit
import Testing

@testable import Requests

@Suite("The queue to another node")
struct ForwardQueueTests {
    private static func target(_ connection: UInt64, _ sequence: Int) -> ReplyTarget {
        ReplyTarget(
            reactor: 0,
            connection: connection,
            sequence: UInt64(sequence)
        )
    }

    private static func request(_ connection: UInt64, _ sequence: Int) -> ByteBuffer {
        ByteBuffer(string: "\(connection) \(sequence)")
    }

    @Test("only the unsent requests of a client that has gone are withdrawn")
    func withdrawn() {
        var queue = ForwardQueue()
        for (client, sequence) in [(UInt64(1), 0), (1, 1), (2, 0)] {
            queue.append(Self.request(client, sequence), for: Self.target(client, sequence), at: 0)
        }
        check(queue.takeNextToSend(), Self.request(1, 0))
        check(queue.withdraw([1, 3]), [Self.target(1, 1)])
        check(queue.takeNextToSend(), Self.request(2, 0))
        check(queue.takeNextToSend(), nil)
        check(queue.takeReplyTarget(), Self.target(1, 0))
    }

    @Test("a given-up request that stays in flight recalls the connection, once")
    func recalled() {
        var queue = ForwardQueue()
        for client in UInt64(1)...3 {
            queue.append(Self.request(client, 0), for: Self.target(client, 0), at: 0)
        }
        for client in UInt64(1)...2 { check(queue.takeNextToSend(), Self.request(client, 0)) }
        check(queue.recall(at: 9), false)
        check([1, 2].map { queue.signOfLife(at: $0) != nil }, [false, true])
        check(queue.withdraw([2]), [])
        check([1, 2, 3].map { queue.recall(at: $0) }, [false, true, false])
        check(queue.signOfLife(at: 3), nil)
        check(queue.takeNextToSend(), nil)
        for client in UInt64(1)...2 {
            #expect(!queue.isDrained)
            check(queue.takeReplyTarget(), Self.target(client, 0))
        }
        #expect(queue.isDrained)
        check(queue.removeAll().unsent, [Self.target(3, 0)])
        #expect(!queue.isDrained)
    }

    @Test("large requests wait here, where they can be withdrawn")
    func window() {
        var queue = ForwardQueue()
        let large = ByteBuffer(repeating: 0, count: Limits.forwardBytesInFlightMax)
        for sequence in 0...1 { queue.append(large, for: Self.target(1, sequence), at: 0) }
        check((0...1).map { _ in queue.takeNextToSend() != nil }, [true, false])
        check(queue.takeReplyTarget(), Self.target(1, 0))
        check(queue.takeNextToSend() != nil, true)
    }

    @Test(
        "a new client waits for the requests that were sent, not for the pipelines of 200 clients"
    )
    func newcomer() {
        var queue = ForwardQueue()
        for client in UInt64(1)...200 {
            for sequence in 0..<100 {
                queue.append(
                    Self.request(client, sequence),
                    for: Self.target(client, sequence),
                    at: 0
                )
            }
        }
        var sent = 0
        while queue.takeNextToSend() != nil { sent += 1 }
        #expect(sent == Limits.forwardsInFlightMax)
        // Each client has had a turn.
        for _ in 0..<200 {
            check(queue.takeReplyTarget() != nil && queue.takeNextToSend() != nil, true)
        }

        queue.append(Self.request(1_000, 0), for: Self.target(1_000, 0), at: 0)
        check(queue.takeNextToSend(), nil)
        check(queue.takeReplyTarget() != nil, true)
        check(queue.takeNextToSend(), Self.request(1_000, 0))
    }

    @Test("requests that were sent are distinguished from those that were not")
    func removal() {
        var queue = ForwardQueue()
        for sequence in 0..<3 {
            queue.append(Self.request(1, sequence), for: Self.target(1, sequence), at: 0)
        }
        check(queue.takeNextToSend(), Self.request(1, 0))
        let targets = queue.removeAll()
        #expect(targets.sent == [Self.target(1, 0)])
        #expect(targets.unsent == [Self.target(1, 1), Self.target(1, 2)])
        #expect(queue.isEmpty && !queue.hasWaiting && queue.waitingBytes == 0)
        check(queue.takeNextToSend(), nil)
        check(queue.takeReplyTarget(), nil)
    }

    @Test("requests that have waited too long are returned, and the others continue")
    func expiry() {
        var queue = ForwardQueue()
        for client in UInt64(1)...3 {
            for sequence in 0..<2 {
                let target = Self.target(client, sequence)
                queue.append(Self.request(client, sequence), for: target, at: Int(client))
            }
        }
        check(queue.takeNextToSend(), Self.request(1, 0))
        check(queue.expire(before: 1), [])
        #expect(
            Set(queue.expire(before: 3)) == [
                Self.target(1, 1), Self.target(2, 0), Self.target(2, 1),
            ]
        )
        check(queue.takeNextToSend(), Self.request(3, 0))
        check(queue.takeNextToSend(), Self.request(3, 1))
        check(queue.takeNextToSend(), nil)
        check(
            [queue.takeReplyTarget(), queue.takeReplyTarget()],
            [Self.target(1, 0), Self.target(3, 0)]
        )
    }

    @Test("replies go to the right client, and its requests keep their order", arguments: 1...20)
    func order(seed: UInt64) {
        var random = SeededRandom(seed)
        var queue = ForwardQueue()
        var asked: [UInt64: Int] = [:]
        var answered: [UInt64: Int] = [:]
        var sent: [ByteBuffer] = []
        var bytes = 0
        for _ in 0..<2_000 {
            switch Int.random(in: 0..<5, using: &random) {
            case 0, 1:
                let client = UInt64.random(in: 1...8, using: &random)
                let sequence = asked[client, default: 0]
                asked[client] = sequence + 1
                bytes += Self.request(client, sequence).readableBytes
                queue.append(
                    Self.request(client, sequence),
                    for: Self.target(client, sequence),
                    at: 0
                )
            case 2, 3:
                guard let request = queue.takeNextToSend() else { continue }
                bytes -= request.readableBytes
                sent.append(request)
            default:
                guard let target = queue.takeReplyTarget() else {
                    #expect(sent.isEmpty)
                    continue
                }
                let sequence = answered[target.connection, default: 0]
                answered[target.connection] = sequence + 1
                #expect(target == Self.target(target.connection, sequence))
                #expect(sent.removeFirst() == Self.request(target.connection, sequence))
            }
            #expect(queue.waitingBytes == bytes)
        }
        while queue.takeNextToSend() != nil || queue.takeReplyTarget() != nil {}
        #expect(queue.isEmpty && queue.waitingBytes == 0)
    }
}
