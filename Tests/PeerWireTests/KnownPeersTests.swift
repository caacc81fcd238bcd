import Bytes
import PeerWire
import RaftCore
import Testing

private let own = hello(1, incarnation: disk(0x1111))

/// Returns a table with nodes 2, 3 and 300.
private func known() -> KnownPeers {
    var peers = KnownPeers(own: own)
    for (node, bits) in [(300, 0x3333), (2, 0x2222), (3, 0xaaaa)] as [(UInt64, UInt64)] {
        #expect(peers.admit(hello(node, incarnation: disk(bits))) == .new)
    }
    return peers
}

@Suite("Known peers")
struct KnownPeersTests {
    @Test("a peer is new once, and known from then on")
    func newAndKnown() {
        var peers = KnownPeers(own: own)
        #expect(peers[NodeID(2)] == nil)
        #expect(peers.admit(hello(2, incarnation: disk(7))) == .new)
        #expect(peers.admit(hello(2, incarnation: disk(7))) == .known)
        #expect(peers.admit(hello(3, incarnation: disk(7))) == .new)
        #expect(peers[NodeID(2)] == disk(7))
        #expect(peers.count == 2)
    }

    @Test("admitting a peer in a copy does not change the original")
    func copies() {
        let peers = KnownPeers(own: own)
        var next = peers
        #expect(next.admit(hello(2)) == .new)
        var again = peers
        #expect(again.admit(hello(2)) == .new)
        #expect(next == again)
    }

    @Test("a node that returns with another disk is refused every time")
    func otherDisk() throws {
        var peers = known()
        let before = peers
        let was = disk(0xaaaa)
        let now = disk(0xbbbb)
        let refusal = Admission.Refusal.otherIncarnation(NodeID(3), was: was, now: now)
        for _ in 0..<3 {
            #expect(peers.admit(hello(3, incarnation: now)) == .refused(refusal))
        }
        #expect(peers == before, "a refusal changes nothing")
        #expect(peers.admit(hello(3, incarnation: was)) == .known)
        #expect(
            peers.admit(hello(4, incarnation: now)) == .new,
            "the node can rejoin under a new id"
        )
    }

    @Test(
        "an older release is admitted only if it is the previous one, and the data has its level",
        arguments: 1...ClusterLevel.latest.rawValue
    )
    func levels(data: UInt8) {
        for release in 1...ClusterLevel.latest.rawValue + 1 {
            var peers = known()
            peers.level = ClusterLevel(rawValue: data)
            let greeting = hello(2, level: .init(rawValue: release), incarnation: disk(0x2222))
            let expected: Admission =
                switch (release, data) {
                case (7..., _), (6, 6): .known
                case (_, 7): .refused(.previousRelease(NodeID(2)))
                default: .refused(.belowFloor(NodeID(2)))
                }
            #expect(peers.admit(greeting) == expected, "release \(release)")
        }
        #expect(Admission.Refusal.belowFloor(NodeID(2)).reason.contains("stop all nodes"))
    }

    @Test("only nodes whose data has the same origin accept each other")
    func origins() {
        let (one, other) = (DataOrigin.restored(state: 7), DataOrigin.restored(state: 8))
        let cases: [(own: DataOrigin, peer: DataOrigin, fits: Bool)] = [
            (.bootstrapped, .bootstrapped, true), (.bootstrapped, .joining, true),
            (.bootstrapped, one, false),
            (.joining, .bootstrapped, true), (.joining, .joining, true), (.joining, one, true),
            (one, .bootstrapped, false), (one, .joining, true), (one, one, true),
            (one, other, false),
        ]
        for (own, peer, fits) in cases {
            var peers = KnownPeers(own: hello(1, origin: own))
            let admission = peers.admit(hello(2, origin: peer))
            let refusal = Admission.Refusal.otherOrigin(NodeID(2), peer: peer, own: own)
            #expect(admission == (fits ? .new : .refused(refusal)), "\(own) \(peer)")
        }
    }

    @Test("a node that waits to be added takes the origin of the first restored peer")
    func adoption() {
        let (one, other) = (DataOrigin.restored(state: 7), DataOrigin.restored(state: 8))
        var peers = KnownPeers(own: hello(1, origin: .joining))
        #expect(peers.admit(hello(2, origin: .joining)) == .new)
        #expect(peers.origin == .joining)
        #expect(peers.admit(hello(3, origin: one)) == .new)
        #expect(peers.origin == one)
        let refusal = Admission.Refusal.otherOrigin(NodeID(4), peer: other, own: one)
        #expect(peers.admit(hello(4, origin: other)) == .refused(refusal))
    }

    @Test("a known peer may lack the record of its origin")
    func silentOrigin() {
        let (one, other) = (DataOrigin.restored(state: 7), DataOrigin.restored(state: 8))
        var peers = KnownPeers(own: hello(1, origin: one))
        #expect(peers.admit(hello(2, origin: one)) == .new)
        #expect(peers.admit(hello(2)) == .known)
        let refusal = Admission.Refusal.otherOrigin(NodeID(2), peer: other, own: one)
        #expect(peers.admit(hello(2, origin: other)) == .refused(refusal))
    }

    @Test("known peers refuse each other unless they have skipped the same commands")
    func skips() {
        let skipped = [0, UInt32.max].map {
            DataOrigin.restored(state: DataOrigin.state(afterSkip: $0))
        }
        let origins = skipped + [.bootstrapped]
        for own in origins {
            for peer in origins {
                var peers = KnownPeers(own: hello(1))
                #expect(peers.admit(hello(2)) == .new)
                peers.origin = own
                let refusal = Admission.Refusal.otherOrigin(NodeID(2), peer: peer, own: own)
                let expected: Admission = own == peer ? .known : .refused(refusal)
                #expect(peers.admit(hello(2, origin: peer)) == expected)
                #expect(own == peer || refusal.reason.contains("'skip-commands'"))
            }
        }
    }

    @Test("refused peers are not stored")
    func strangers() {
        var peers = known()
        let before = peers
        #expect(peers.admit(hello(9, cluster: stranger)) == .refused(.otherCluster))
        #expect(
            peers.admit(hello(9, groupCount: 13)) == .refused(.otherGroupCount(peer: 13, own: 12))
        )
        #expect(peers.admit(own) == .refused(.ownID(NodeID(1))))
        #expect(peers == before)
    }

    @Test("the number of peers is limited, and known ones are accepted at the limit")
    func limit() {
        var peers = KnownPeers(own: own)
        var admitted = 0
        for node in 2..<UInt64(Limits.knownPeersMax) + 2 where peers.admit(hello(node)) == .new {
            admitted += 1
        }
        #expect(admitted == Limits.knownPeersMax)
        #expect(peers.admit(hello(100_000)) == .refused(.tooManyPeers))
        #expect(peers.admit(hello(2)) == .known)
    }

    @Test("the table is decoded as it was encoded, whatever the order of the peers")
    func roundTrip() throws {
        let peers = known()
        let read = try KnownPeers(encoded: peers.encoded[...], own: own)
        #expect(read == peers)
        var other = KnownPeers(own: own)
        for (node, bits) in [(3, 0xaaaa), (2, 0x2222), (300, 0x3333)] as [(UInt64, UInt64)] {
            _ = other.admit(hello(node, incarnation: disk(bits)))
        }
        #expect(other.encoded == peers.encoded)
        let empty = KnownPeers(own: own)
        #expect(try KnownPeers(encoded: empty.encoded[...], own: own) == empty)
    }

    @Test("bytes that are truncated, extended or damaged anywhere are rejected")
    func damage() {
        let bytes = known().encoded
        var refused = 0
        func expectRefusal(_ damaged: [UInt8]) {
            #expect(throws: DecodeError.self) {
                try KnownPeers(encoded: damaged[...], own: own)
            }
            refused += 1
        }
        for length in bytes.indices { expectRefusal(Array(bytes.prefix(length))) }
        for index in bytes.indices {
            for bit in 0..<8 {
                var damaged = bytes
                damaged[index] ^= 1 << UInt8(bit)
                expectRefusal(damaged)
            }
        }
        expectRefusal(bytes + [0])
        #expect(refused > 600)
    }

    @Test(
        "bytes of another node, cluster or version are rejected, and so are invalid ones"
    )
    func lies() {
        func refusal(
            version: UInt8 = 1,
            cluster: ClusterID = cluster,
            node: UInt64 = 1,
            count: UInt32,
            _ words: [UInt64]
        ) -> DecodeError? {
            var writer = ByteWriter()
            writer.write(version)
            writer.write(cluster.high)
            writer.write(cluster.low)
            writer.write(node)
            writer.write(count)
            for word in words { writer.write(word) }
            writer.write(CRC32C.checksum(writer.bytes))
            do {
                _ = try KnownPeers(encoded: writer.bytes[...], own: own)
                return nil
            } catch { return error }
        }
        #expect(refusal(count: 2, [2, 7, 3, 7]) == nil)
        #expect(refusal(version: 2, count: 0, []) == .unknownTag(2))
        #expect(
            refusal(cluster: stranger, count: 0, [])
                == .invalid("written by a node of another cluster")
        )
        #expect(refusal(node: 2, count: 0, []) == .invalid("written by another node"))
        #expect(refusal(count: 3, [2, 7, 3, 7]) == .truncated)
        #expect(refusal(count: 1, [2, 7, 3, 7]) == .trailingBytes(16))
        #expect(refusal(count: 2, [3, 7, 2, 7]) == .invalid("malformed list of peers"))
        #expect(refusal(count: 2, [2, 7, 2, 7]) == .invalid("malformed list of peers"))
        #expect(refusal(count: 1, [2, 0]) == .invalid("malformed list of peers"))
        let many = UInt32(Limits.knownPeersMax) + 1
        #expect(refusal(count: many, []) == .tooLarge(Int(many)))
        #expect(refusal(count: .max, []) == .tooLarge(Int(UInt32.max)))
    }

    @Test("a refusal says what is wrong and what to do")
    func reasons() throws {
        let was = disk(0xaaaa)
        let now = disk(.max)
        let lost = Admission.Refusal.otherIncarnation(NodeID(3), was: was, now: now).reason
        #expect(lost.hasPrefix("node 3 came back with another disk: "))
        #expect(lost.contains("000000000000aaaa and is ffffffffffffffff"))
        #expect(lost.contains("a new id that replaces 3: 'holdfast members replace'"))
        #expect(!lost.contains("\n"))
        #expect(Admission.Refusal.otherCluster.reason.contains("'cluster-id'"))
        let origins: [DataOrigin] = [.bootstrapped, DataOrigin.restored(state: 7), .joining]
        for (peer, own) in [(0, 1), (1, 0), (1, 1)] {
            let other = Admission.Refusal.otherOrigin(
                NodeID(3),
                peer: origins[peer],
                own: origins[own]
            )
            #expect(other.reason.contains(peer == own ? "node 3 and this node were" : "node 3 was"))
            #expect(other.reason.contains("'holdfast restore'"))
        }
        let groups = Admission.Refusal.otherGroupCount(peer: 13, own: 12).reason
        #expect(groups.hasPrefix("it has 13 groups, this node 12"))
    }
}
