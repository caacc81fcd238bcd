import Bytes
import NIOCore
import PeerWire
import RaftCore
import Testing

private func buffer(_ hexadecimal: String) -> ByteBuffer {
    let digits = Array(hexadecimal)
    let bytes = stride(from: 0, to: digits.count, by: 2).map { index in
        UInt8(String(digits[index..<index + 2]), radix: 16) ?? 0
    }
    return ByteBuffer(bytes: bytes)
}

private func hexadecimal(_ buffer: ByteBuffer) -> String {
    buffer.readableBytesView.map { byte in
        let digits = String(byte, radix: 16)
        return digits.count == 1 ? "0" + digits : digits
    }.joined()
}

/// The first frame of a hello, and `released`, in version 1.
private let releasedFrames = [
    "1c0000004cc2cbd00101efcdab89674523012a0000000000000002000000000000000c00",
    "1d000000ae9150170102efcdab89674523012a000000000000000b0001ac0209010a03bc05",
    "1b0000003b942d480102efcdab89674523012a000000000000000b0001ac0209020a01",
    "1d0000007308b2e80102efcdab89674523012a000000000000000b0001ac02090303bc0501",
    "1a000000712696280102efcdab89674523012a000000000000000b0001ac02090400",
    "270000009d87860b0102efcdab89674523012a000000000000000b0001ac02090503bc05bb0502"
        + "0000060103010203",
    "200000004a43963c0102efcdab89674523012a000000000000000b0001ac02090600808080808020",
    "1e0000003602cd480102efcdab89674523012a000000000000000b0001ac020906010903bc05",
    "1a0000006866e8ee0102efcdab89674523012a000000000000000b0001ac02090602",
    "1b000000ce7af3980102efcdab89674523012a000000000000000b0001ac020907054d",
    "1f0000007deded9e0102efcdab89674523012a000000000000000b0001ac020908808080808020",
    "19000000384d5eed0102efcdab89674523012a000000000000000b0001ac020909",
]

/// The second frame of a hello from a release with level 1.
private let supplement =
    "210000004a95a9680102efcdab89674523012a00000000000000000002ac020006010298f5f2f60f07"

private func released() -> [Frame] {
    let position = LogPosition(term: Term(3), index: LogIndex(700))
    let entries = [
        Entry(term: Term(3), index: LogIndex(701), content: .noop),
        Entry(term: Term(9), index: LogIndex(702), content: .command([1, 2, 3])),
    ]
    let bodies: [Message.Body] = [
        .preVoteRequest(PreVoteRequest(proposedTerm: Term(10), last: position)),
        .preVoteResponse(PreVoteResponse(proposedTerm: Term(10), granted: true)),
        .voteRequest(VoteRequest(last: position, isTransfer: true)),
        .voteResponse(VoteResponse(granted: false)),
        .appendRequest(AppendRequest(previous: position, entries: entries, commit: LogIndex(699))),
        .appendResponse(.accepted(match: LogIndex(1 << 40))),
        .appendResponse(.rejected(previous: LogIndex(9), hint: position)),
        .appendResponse(.stale),
        .heartbeat(Heartbeat(commit: LogIndex(5), round: ReadRound(rawValue: 77))),
        .heartbeatResponse(HeartbeatResponse(round: ReadRound(rawValue: 1 << 40))),
        .timeoutNow,
    ]
    return bodies.map { Frame.message(GroupID(11), message($0)) }
}

@Suite("Versions of the peer protocol")
struct VersionTests {
    @Test("the hello and the first messages of an earlier release are decoded")
    func firstVersion() throws {
        var stream = buffer(releasedFrames[0] + supplement + releasedFrames.dropFirst().joined())
        #expect(try decodeAll(&stream) == [.hello(hello(level: .first))] + released())
    }

    @Test("a peer that may run the previous release gets the hello in its form")
    func helloForPreviousRelease() throws {
        var greeting = encode([.hello(hello())], CodecVersion(for: .floor))
        #expect(hexadecimal(greeting).hasPrefix(releasedFrames[0]))
        greeting.moveReaderIndex(forwardBy: releasedFrames[0].count / 2)
        // Level 7 - 1 above three bits with version 7.
        let rejection = AppendResponse.rejected(
            previous: LogIndex(6 << 3 | 7),
            hint: LogPosition(term: Term(0xfedc_ba98), index: LogIndex(7))
        )
        let second = Message(
            from: NodeID(2),
            to: NodeID(300),
            term: .zero,
            body: .appendResponse(rejection)
        )
        #expect(try decodeAll(&greeting) == [.message(GroupID(0), second)])
    }

    @Test("every hello is decoded as it was encoded", arguments: [CodecVersion.v6, .v7])
    func hellos(version: CodecVersion) throws {
        let states = [0, 1 << 63, .max].map { DataOrigin.restored(state: DataOrigin.state(of: $0)) }
        for origin in [.bootstrapped, .joining] + states {
            for bits: UInt64 in [1, 0xffff_ffff, 1 << 32, .max] {
                for level in [1, 6, 7, 32].map(ClusterLevel.init) {
                    let greeting = hello(level: level, incarnation: disk(bits), origin: origin)
                    var stream = encode([.hello(greeting)], version)
                    #expect(try decodeAll(&stream) == [.hello(greeting)])
                }
            }
        }
    }

    @Test("a later release can add fields to the plain hello")
    func longerHello() throws {
        let fields = bytes([.hello(hello())], .v7).dropFirst(8 + 2 + 16)
        var stream = crafted(version: 7, kind: 1) { $0.write(Array(fields) + [1, 2, 3]) }
        #expect(try decodeAll(&stream) == [.hello(hello())])
    }

    @Test("a hello of version 1 needs its second frame")
    func wrongSecondFrame() {
        for second in releasedFrames {
            var stream = buffer(releasedFrames[0] + second)
            #expect(throws: DecodeError.self) { try decodeAll(&stream) }
        }
    }

    @Test("retired and future versions are refused", arguments: [0, 2, 3, 4, 5, 8] as [UInt8])
    func unknownVersion(version: UInt8) {
        var stream = crafted(version: version, kind: 2) { $0.write([0, 0, 1, 2, 9, 9]) }
        #expect(throws: DecodeError.unknownTag(version)) { try decodeAll(&stream) }
    }
}

@Suite("Connected peers")
struct ConnectedPeersTests {
    @Test("a peer's latest hello counts, until the last of its links has closed")
    func links() {
        var peers = ConnectedPeers()
        for greeting in [hello(2), hello(2, level: .floor), hello(3)] { peers.opened(by: greeting) }
        peers.closed(by: NodeID(2))
        #expect(peers[NodeID(2)]?.level == .floor)
        for id: UInt64 in [2, 9] { peers.closed(by: NodeID(id)) }
        #expect(peers[NodeID(2)] == nil && peers[NodeID(3)]?.level == .latest)
    }
}
