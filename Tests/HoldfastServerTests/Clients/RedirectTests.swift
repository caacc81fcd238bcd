// A follower redirects a request without a turn of its group, but only while that is what the
// group would answer, and no earlier request waits.

import HoldfastWire
import NIOCore
import NIOEmbedded
import RaftCore
import Replica
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import Requests

@Suite("Redirects of a follower")
struct RedirectTests {
    private let bench: TestNode

    init() throws {
        bench = try TestNode(peers: [5, 6])
        for case let group? in bench.reactor.core.groups {
            group.requests.redirectTarget = NodeID(2)
        }
    }

    @Test("a request is redirected at once")
    func atOnce() throws {
        bench.receive("SET a 1\r\n")
        #expect(try bench.written() == "-MOVED 15495 127.0.0.1:21\r\n")
        #expect(bench.reactor.core.dirtyGroups.isEmpty)
    }

    @Test("a request goes to the group if that has taken an input since its last turn")
    func afterInput() throws {
        for case let group? in bench.reactor.core.groups { bench.reactor.core.markDirty(group) }
        try expectWaiting()
    }

    @Test("a request does not overtake a redirect that is not delivered yet")
    func behindAnswer() throws {
        bench.queue(.redirect(NodeID(2)), to: 99, in: GroupID(1))
        try expectWaiting()
    }

    @Test("a request is not redirected to a node whose connection broke")
    func afterLostContact() throws {
        bench.reactor.peers.lostContact(with: NodeID(2))
        try expectWaiting()
    }

    private func expectWaiting() throws {
        bench.receive("SET a 1\r\n")
        #expect(try bench.written() == "")
        #expect(bench.submitted.count == 1)
    }
}
