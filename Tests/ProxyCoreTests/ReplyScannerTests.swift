// Tests that the scanner finds the ends of random replies, however they are split.

import HoldfastWire
import NIOCore
import RaftCore
import Testing

@testable import ProxyCore

@Suite("The ends of replies")
struct ReplyScannerTests {
    private func value(_ random: inout SplitMix64, depth: Int = 0) -> RESPValue {
        let count = random.below(4)
        switch random.below(depth < 3 ? 8 : 6) {
        case 0: return .integer(Int64(truncatingIfNeeded: random.next()))
        case 1: return count < 2 ? .null : .nullArray
        case 2: return count < 2 ? .status("12") : .error("ERR *3")
        case 3...5: return .text(String(repeating: "$1\r\n", count: random.below(50)))
        case 6: return .array((0..<count).map { _ in value(&random, depth: depth + 1) })
        default:
            return .map((0..<count).map { _ in .init("key", value(&random, depth: depth + 1)) })
        }
    }

    @Test("each reply is returned whole, and damaged bytes cause at most an error")
    func random() throws {
        for seed: UInt64 in 0..<300 {
            var random = SplitMix64(seed)
            let replies = (0..<10).map { _ in
                var writer = ReplyWriter(
                    buffer: ByteBuffer(),
                    version: seed % 2 == 0 ? .two : .three
                )
                writer.value(value(&random))
                return writer.buffer
            }
            var stream = ByteBuffer(bytes: replies.flatMap(\.readableBytesView))
            var damaged = stream
            var (scanner, found, start) = (ReplyScanner(), [ByteBuffer](), ByteBuffer())
            while stream.readableBytes > 0,
                var piece = stream.readSlice(
                    length: 1 + random.below(min(40, stream.readableBytes))
                )
            {
                scanner.feed(&piece)
                while let rest = try scanner.next() {
                    start.writeImmutableBuffer(rest)
                    found.append(start)
                    start = ByteBuffer()
                }
                if random.below(3) == 0 { start.writeImmutableBuffer(scanner.takePart()) }
            }
            #expect(found == replies, "seed \(seed)")
            for byte in "9\n-*".utf8 {
                damaged.setInteger(byte, at: random.below(damaged.writerIndex))
            }
            scanner.feed(&damaged)
            while let reply = try? scanner.next() { #expect(reply.readableBytes > 0) }
        }
    }
}
