// A node with an empty directory may have lost its disk: it must take part in nothing before all
// other nodes have confirmed that they know it with no other disk.

import Foundation
import NodeData
import PeerWire
import RaftCore
import Replica
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import NodeStorage

@Suite("A new cluster", .serialized)
struct BootstrapAgreementTests {
    private let directory = NSTemporaryDirectory() + "holdfast-agreement-\(UUID().uuidString)"
    private let incarnation = Incarnation(rawValue: 7)

    init() throws {
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
    }

    private func notice(from peer: UInt64, recordedIncarnation disk: Incarnation?) -> Notice {
        Notice(
            from: NodeID(peer),
            to: NodeID(1),
            isLowOnSpace: false,
            time: 1,
            recordedIncarnation: disk
        )
    }

    private func waiting() -> BootstrapAgreement? {
        BootstrapAgreement(
            directory: directory,
            incarnation: incarnation,
            others: [NodeID(3), NodeID(2)]
        )
    }

    @Test("it starts when the last of the others has agreed, and is not new again after that")
    func agreement() throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        #expect(waiting() == nil, "the directory has no such file")
        try BootstrapMark(directory: directory).create()
        let first = try #require(waiting())
        #expect(first.missing == [NodeID(2), NodeID(3)])
        #expect(first.receive(notice(from: 3, recordedIncarnation: incarnation)) == .nothing)
        #expect(first.receive(notice(from: 3, recordedIncarnation: incarnation)) == .nothing)
        #expect(first.receive(notice(from: 9, recordedIncarnation: incarnation)) == .nothing)
        // After a restart, all have to agree again.
        let second = try #require(waiting())
        #expect(second.missing == [NodeID(2), NodeID(3)])
        #expect(second.receive(notice(from: 2, recordedIncarnation: incarnation)) == .nothing)
        #expect(second.receive(notice(from: 3, recordedIncarnation: incarnation)) == .allAgree)
        #expect(second.receive(notice(from: 3, recordedIncarnation: incarnation)) == .nothing)
        try second.finish()
        #expect(waiting() == nil)
    }

    @Test("a peer that has met the node with another disk, or not at all, does not agree")
    func lostDisk() throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try BootstrapMark(directory: directory).create()
        let agreement = try #require(waiting())
        let other = Incarnation(rawValue: 8)
        #expect(
            agreement.receive(notice(from: 2, recordedIncarnation: other))
                == .isKnown(by: NodeID(2))
        )
        #expect(agreement.receive(notice(from: 2, recordedIncarnation: nil)) == .nothing)
        let placed = notice(from: 2, recordedIncarnation: incarnation)
        #expect(agreement.receive(placed, founders: 5) == .placesDifferently(NodeID(2)))
        #expect(agreement.missing == [NodeID(2), NodeID(3)])
    }

    @Test("until all agree, the groups ignore the messages of peers")
    func deafness() throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let bench = try TestNode(peers: [23, 33], isBootstrapping: true)
        #expect(bench.reactor.core.isBootstrapping)
        let group = try #require(bench.reactor.core.groups[0])
        let request = VoteRequest(last: .origin, isTransfer: true)
        let message = Message(
            from: NodeID(2),
            to: bench.node.id,
            term: Term(1),
            body: .voteRequest(request)
        )
        bench.reactor.core.receive(message, for: GroupID(0), at: Instant(1))
        #expect(group.replica.raft.term == .zero)
        bench.reactor.core.isBootstrapping = false
        bench.reactor.core.receive(message, for: GroupID(0), at: Instant(1))
        #expect(group.replica.raft.term == Term(1))
        // A node without others waits for nobody.
        #expect(try !TestNode(isBootstrapping: true).reactor.core.isBootstrapping)
    }
}
