// Parses random input from fixed seeds: no trap, bounded memory, and no difference if it is split.

import NIOCore
import Testing

@testable import HoldfastWire

@Suite struct FuzzTests {
    /// Streams of each kind. Each is parsed whole and in pieces.
    static let rounds = 20_000

    /// Bytes with a meaning for the parser, and others.
    static let alphabet = Array("*$%~>|!=(,#_:+-0123456789tf\r\n\r\n\r\n'\"\\x ab".utf8) + [0, 255]

    /// Returns valid parts, random bytes and damaged valid parts.
    static func garbage(_ chance: inout Chance, _ good: (inout Chance) -> [UInt8]) -> [UInt8] {
        var stream: [UInt8] = []
        for _ in 0..<(1 + chance.below(5)) {
            switch chance.below(4) {
            case 0: stream += chance.bytes(chance.below(30))
            case 1:
                for _ in 0..<chance.below(30) {
                    stream.append(alphabet[chance.below(alphabet.count)])
                }
            case 2: stream += good(&chance)
            default:
                var bad = good(&chance)
                for _ in 0..<(1 + chance.below(3)) where !bad.isEmpty {
                    let place = chance.below(bad.count)
                    switch chance.below(3) {
                    case 0: bad[place] = alphabet[chance.below(alphabet.count)]
                    case 1: bad.remove(at: place)
                    default: bad.insert(alphabet[chance.below(alphabet.count)], at: place)
                    }
                }
                stream += bad
            }
        }
        return stream
    }

    @Test func `random requests`() {
        var chance = Chance(seed: 0x4f1d)
        let limits = RequestLimits(
            argumentBytesMax: 40,
            argumentsMax: 8,
            inlineBytesMax: 64,
            requestBytesMax: 200
        )
        var counts = (requests: 0, refusals: 0, errors: 0, bytes: 0)
        for _ in 0..<Self.rounds {
            let stream = Self.garbage(&chance) { chance in
                encoded((0..<(1 + chance.below(5))).map { _ in chance.bytes(chance.below(50)) })
            }
            let whole = requests(of: [stream], limits: limits)
            let pieces = chance.cut(stream, longest: 1 + chance.below(40))
            var parser = RequestParser(limits: limits)
            var seen: [Seen] = []
            for piece in pieces {
                seen += parser.drain(piece).map { Seen($0) }
                // One request, or one line, and a line of a length.
                #expect(parser.bufferedBytes <= limits.requestBytesMax + limits.inlineBytesMax + 2)
            }
            #expect(seen == whole)
            #expect(parser.scannedBytes <= 2 * stream.count + 4 * pieces.count)
            #expect(parser.movedBytes <= stream.count)
            counts.bytes += stream.count
            for answer in whole {
                switch answer {
                case .request: counts.requests += 1
                case .tooLarge: counts.refusals += 1
                case .protocolError, .webRequest: counts.errors += 1
                }
            }
        }
        print("fuzzed requests: \(Self.rounds) streams, \(counts)")
        #expect(counts.requests > 5_000 && counts.refusals > 1_000 && counts.errors > 5_000)
    }

    /// An array that arrives byte by byte is never complete at its header, so the states read it.
    @Test func `a short array is read as the parser's states read it`() {
        var chance = Chance(seed: 0x5407)
        var shortCount = 0
        for _ in 0..<Self.rounds / 2 {
            let limits = RequestLimits(
                argumentBytesMax: 1 + chance.below(300),
                argumentsMax: 1 + chance.below(12),
                inlineBytesMax: 1 + chance.below(300),
                requestBytesMax: 1 + chance.below(300)
            )
            let stream = Self.garbage(&chance) { chance in
                encoded((0..<chance.below(5)).map { _ in chance.bytes(chance.below(13)) })
            }
            var ranges: [RequestFrame.ArgumentRange] = []
            if stream.withUnsafeBytes({ ShortArray(startOf: $0, limits, ranges: &ranges) }) != nil {
                shortCount += 1
            }
            let whole = requests(of: [stream], limits: limits)
            #expect(whole == requests(of: stream.map { [$0] }, limits: limits))
        }
        #expect(shortCount > 500)
    }

    @Test func `numbers are written as the standard library writes them`() {
        var chance = Chance(seed: 0xd161)
        var numbers: [Int64] = [.min, .max] + Array(-100...100)
        for power in sequence(first: 1 as Int64, next: { $0 &* 10 }).prefix(19) {
            numbers += [power - 1, power, -power]
        }
        // Each value of both groups of four digits.
        for group in 0..<Int64(10_000) { numbers.append(group * 10_001) }
        for _ in 0..<Self.rounds {
            numbers.append(Int64(bitPattern: chance.next()) >> chance.below(64))
        }
        for number in numbers {
            var text = [UInt8](repeating: 0xff, count: DecimalText.byteCountMax)
            let count = text.withUnsafeMutableBytes { DecimalText.write(number, to: $0) }
            #expect(String(decoding: text[..<count], as: UTF8.self) == String(number))
            var line = ByteBuffer()
            line.writeRESPLine(":", number)
            #expect(String(buffer: line) == ":\(number)\r\n")
        }
    }

    @Test func `a reply that is dropped at any byte leaves the next one whole`() throws {
        let first = "*2\r\n%2\r\n+a\r\n$2\r\nbc\r\n+d\r\n*2\r\n:1\r\n:2\r\n$1\r\ne\r\n".utf8
        var droppedCount = 0
        for cut in 1..<first.count {
            var parser = ReplyParser()
            var bytes = ByteBuffer(bytes: first.prefix(cut))
            parser.feed(&bytes)
            #expect(try parser.next() == nil && parser.partialReply.bytes == cut)
            droppedCount += parser.takePartialReply().joined().count
            #expect(parser.takePartialReply().joined().allSatisfy { $0 == .null })
            bytes = ByteBuffer(bytes: Array(first.dropFirst(cut)) + Array("*1\r\n:7\r\n".utf8))
            parser.feed(&bytes)
            #expect(try parser.next() != nil)
            #expect(try parser.next() == .array([.integer(7)]))
            #expect(parser.partialReply.bytes == 0)
        }
        #expect(droppedCount > 0)
    }

    @Test func `random replies`() {
        var chance = Chance(seed: 0x5eed)
        let limits = ReplyLimits(
            stringBytesMax: 40,
            elementsMax: 100,
            depthMax: 5,
            lineBytesMax: 64,
            replyBytesMax: 400
        )
        var counts = (values: 0, errors: 0, bytes: 0)
        for _ in 0..<Self.rounds {
            let stream = Self.garbage(&chance) { chance in
                let version: RESPVersion = chance.below(2) == 0 ? .two : .three
                var writer = ReplyWriter(buffer: ByteBuffer(), version: version)
                writer.value(ReplyParserTests.anyValue(&chance, depth: 3))
                return Array(writer.buffer.readableBytesView)
            }
            let whole = replies(of: [stream], limits: limits)
            let cut = replies(of: chance.cut(stream, longest: 1 + chance.below(40)), limits: limits)
            // NaN is not equal to itself, so texts are compared.
            #expect("\(cut)" == "\(whole)")
            counts.bytes += stream.count
            counts.values += whole.values.count
            counts.errors += whole.error == nil ? 0 : 1
            // Every parsed value can be written again, except for line ends, which a `!` may have
            // and an error may not.
            for value in whole.values where !["\\r", "\\n"].contains(where: "\(value)".contains) {
                var writer = ReplyWriter(buffer: ByteBuffer(), version: .three)
                writer.value(value)
                let again = replies(of: [Array(writer.buffer.readableBytesView)])
                #expect("\(again)" == "\(ParsedReplies(values: [value]))")
            }
        }
        print("fuzzed replies: \(Self.rounds) streams, \(counts)")
        #expect(counts.values > 5_000 && counts.errors > 5_000)
    }

    @Test func `random ids`() {
        var chance = Chance(seed: 0x1d)
        let digits = RoutingCharacters.alphabet
        var read = 0
        for _ in 0..<Self.rounds {
            var text = (0..<69).map { _ in digits[chance.below(64)] }
            text[22] = UInt8(ascii: ".")
            if SessionID(parsing: text) != nil { read += 1 }
        }
        // Each half has 18 bits of routing characters, which must match the rest.
        #expect(read == 0)
    }
}
