// Tests writing replies in each version, and parsing them however they are split.

import Bytes
import NIOCore
import Testing

@testable import HoldfastWire

func written(
    _ version: RESPVersion,
    _ write: (inout ReplyWriter) -> Void
) -> String {
    var writer = ReplyWriter(buffer: ByteBuffer(), version: version)
    write(&writer)
    return String(buffer: writer.buffer)
}

@Suite struct ReplyWriterTests {
    @Test func `scalars`() {
        func both(_ two: String, _ three: String, _ write: (inout ReplyWriter) -> Void) {
            #expect(written(.two, write) == two)
            #expect(written(.three, write) == three)
        }
        both("+OK\r\n", "+OK\r\n") { $0.status("OK") }
        both("+a b\r\n", "+a b\r\n") { $0.status(String("a\nb")) }
        both("-ERR a  b\r\n", "-ERR a  b\r\n") { $0.error("ERR a\r\nb") }
        both(":0\r\n:-1\r\n:10\r\n", ":0\r\n:-1\r\n:10\r\n") {
            for number in [0, -1, 10] as [Int64] { $0.integer(number) }
        }
        both(":-9223372036854775808\r\n", ":-9223372036854775808\r\n") { $0.integer(.min) }
        both(":9223372036854775807\r\n", ":9223372036854775807\r\n") { $0.integer(.max) }
        both("$0\r\n\r\n$2\r\n\r\n\r\n", "$0\r\n\r\n$2\r\n\r\n\r\n") {
            $0.bulk("")
            $0.bulk([13, 10])
        }
        both("$-1\r\n", "_\r\n") { $0.null() }
        both(":1\r\n:0\r\n", "#t\r\n#f\r\n") {
            $0.boolean(true)
            $0.boolean(false)
        }
    }

    @Test func `numbers of every length`() {
        var bound: Int64 = 1
        for _ in 0..<19 {
            for number in [bound - 1, bound, -bound, 1 - bound] {
                #expect(written(.three) { $0.integer(number) } == ":\(number)\r\n")
            }
            bound = bound.multipliedReportingOverflow(by: 10).partialValue
        }
    }

    /// The long value exceeds the initial capacity of the buffer.
    @Test func `a pair is a key and a value`() throws {
        let handle = try #require(SessionHandle(text: "ABCDEFGHIJKLMNOPQRSAd_"))
        let long = String(repeating: "ü", count: 70_000)
        let pairs = written(.three) {
            $0.pair("n", .min)
            $0.pair("none", nil as Int64?)
            $0.pair("bytes", [13, 10, 0][...])
            $0.pair("text", ArraySlice("".utf8))
            $0.pair("long", ArraySlice(long.utf8))
            $0.pair("handle", ArraySlice(handle.text.utf8))
        }
        let apart = written(.three) {
            $0.bulk("n")
            $0.integer(.min)
            $0.bulk("none")
            $0.null()
            $0.bulk("bytes")
            $0.bulk([13, 10, 0])
            $0.bulk("text")
            $0.bulk("")
            $0.bulk("long")
            $0.bulk(long)
            $0.bulk("handle")
            $0.bulk("ABCDEFGHIJKLMNOPQRSAd_")
        }
        #expect(pairs == apart)
        let start = "$1\r\nn\r\n:-9223372036854775808\r\n$4\r\nnone\r\n_\r\n$5\r\nbytes\r\n$3\r\n"
        #expect(pairs.hasPrefix(start))
        #expect(pairs.hasSuffix("$6\r\nhandle\r\n$22\r\nABCDEFGHIJKLMNOPQRSAd_\r\n"))
    }

    @Test func `aggregates`() {
        let write: (inout ReplyWriter) -> Void = {
            $0.array(2)
            $0.map(3)
            $0.set(4)
            $0.push(5)
        }
        #expect(written(.two, write) == "*2\r\n*6\r\n*4\r\n*5\r\n")
        #expect(written(.three, write) == "*2\r\n%3\r\n~4\r\n>5\r\n")
    }
}

@Suite struct ReplyParserTests {
    /// Returns the value after a round trip through RESP2, which has fewer types.
    static func inRESP2(_ value: RESPValue) -> RESPValue {
        switch value {
        case .boolean(let flag): .integer(flag ? 1 : 0)
        case .array(let all), .set(let all), .push(let all): .array(all.map(inRESP2))
        case .map(let pairs): .array(pairs.flatMap { [inRESP2($0.key), inRESP2($0.value)] })
        default: value
        }
    }

    /// Returns a random value that can be encoded, with a depth of at most `depth`.
    static func anyValue(_ chance: inout Chance, depth: Int, isOutermost: Bool = true) -> RESPValue
    {
        func some(_ chance: inout Chance) -> [RESPValue] {
            (0..<chance.below(4)).map { _ in
                anyValue(&chance, depth: depth - 1, isOutermost: false)
            }
        }
        switch chance.below(depth > 0 ? 10 : 6) {
        case 0: return .status(["OK", "", "QUEUED"][chance.below(3)])
        case 1: return .error("ERR \(chance.below(100))")
        case 2: return .integer(Int64(bitPattern: chance.next()) >> chance.below(64))
        case 3: return .null
        case 4: return .boolean(chance.below(2) == 0)
        case 5: return .bulk(chance.bytes(chance.below(20))[...])
        case 6: return .array(some(&chance))
        case 7: return .set(some(&chance))
        case 8: return isOutermost ? .push(some(&chance)) : .array(some(&chance))
        default:
            return .map(zip(some(&chance), some(&chance)).map { RESPPair(key: $0, value: $1) })
        }
    }

    @Test(arguments: [RESPVersion.two, .three])
    func `replies are parsed as written, however they are split`(_ version: RESPVersion) {
        var chance = Chance(seed: UInt64(version.rawValue))
        for _ in 0..<300 {
            let values = (0..<4).map { _ in Self.anyValue(&chance, depth: 4) }
            var writer = ReplyWriter(buffer: ByteBuffer(), version: version)
            values.forEach { writer.value($0) }
            let stream = Array(writer.buffer.readableBytesView)
            let wanted = ParsedReplies(values: version == .two ? values.map(Self.inRESP2) : values)
            #expect(replies(of: [stream]) == wanted)
            #expect(replies(of: stream.map { [$0] }) == wanted)
            #expect(replies(of: chance.cut(stream, longest: 30)) == wanted)
        }
    }

    @Test func `every split in two gives the same replies and errors`() {
        let streams = [
            "*3\r\n:1\r\n$-1\r\n*-1\r\n+OK\r\n", "%1\r\n+a\r\n~2\r\n#t\r\n,1e3\r\n>1\r\n+p\r\n",
            "|1\r\n+ttl\r\n:9\r\n*2\r\n|1\r\n+x\r\n*0\r\n:1\r\n:2\r\n!3\r\nERR\r\n=5\r\ntxt:a\r\n",
            "+OK\r\n:x\r\n+OK\r\n", "*2\r\n$3\r\nabcd\r\n", "*0\r\n%0\r\n~0\r\n?\r\n",
        ]
        for stream in streams.map({ Array($0.utf8) }) {
            let whole = replies(of: [stream])
            for cut in 0...stream.count {
                #expect(replies(of: [Array(stream[..<cut]), Array(stream[cut...])]) == whole)
            }
        }
    }

    @Test func `attributes are read and dropped`() {
        let stream = "|1\r\n+ttl\r\n:9\r\n*2\r\n|1\r\n+x\r\n*0\r\n:1\r\n|0\r\n:2\r\n"
        let wanted = [RESPValue.array([.integer(1), .integer(2)])]
        #expect(replies(of: stream) == ParsedReplies(values: wanted))
    }

    @Test func `the types that no node sends are read as strings`() {
        let wanted = ["-1.5", "nan", "-12", "hi"].map(RESPValue.text)
        let stream = ",-1.5\r\n,nan\r\n(-12\r\n=6\r\ntxt:hi\r\n"
        #expect(replies(of: stream) == ParsedReplies(values: wanted))
    }

    @Test(arguments: [
        ("x\r\n", ReplyError.unknownType(UInt8(ascii: "x"))), ("\r\n", .badLine),
        (":\r\n", .badLine),
        (":+1\r\n", .badLine), ("+a\nb\r\n", .badLine), (":1\rx", .badLine), ("#y\r\n", .badLine),
        ("_x\r\n", .badLine),
        (",1\n2\r\n", .badLine), ("(1\n2\r\n", .badLine),
        ("$x\r\n", .badLength), ("$-2\r\n", .badLength), ("=-1\r\n", .badLength),
        ("%-1\r\n", .badLength), ("*?\r\n", .badLength), ("$?\r\n", .badLength),
        ("$1\r\nabc", .badLine), ("=3\r\ntxt\r\n", .badLine), ("=4\r\ntxta\r\n", .badLine),
        ("*1\r\n>1\r\n", .badLine), ("*99999999999\r\n", .tooLarge),
        ("$99999999999\r\n", .tooLarge),
        ("%1048577\r\n", .tooLarge), ("*9223372036854775807\r\n", .tooLarge),
        ("%9223372036854775807\r\n", .tooLarge), ("$9223372036854775807\r\n", .tooLarge),
    ])
    func `invalid replies are errors`(_ stream: String, _ error: ReplyError) {
        #expect(
            replies(of: "+OK\r\n" + stream) == ParsedReplies(values: [.status("OK")], error: error)
        )
    }

    @Test func `an error is final, and no input is kept`() {
        var parser = ReplyParser()
        for _ in 0..<3 {
            var buffer = ByteBuffer(string: "x\r\n+OK\r\n")
            parser.feed(&buffer)
            #expect(throws: ReplyError.unknownType(UInt8(ascii: "x"))) { try parser.next() }
            #expect(parser.bufferedBytes == 0)
        }
    }

    @Test func `limits of depth, elements, lines and bytes`() {
        func nested(_ depth: Int) -> String { String(repeating: "*1\r\n", count: depth) + ":1\r\n" }
        #expect(replies(of: nested(32)).error == nil)
        #expect(replies(of: nested(32)).values.count == 1)
        #expect(replies(of: nested(33)).error == .tooDeep)
        #expect(replies(of: nested(100_000)).error == .tooDeep)

        let few = ReplyLimits(elementsMax: 4)
        #expect(replies(of: "*4\r\n:1\r\n:1\r\n:1\r\n:1\r\n", limits: few).values.count == 1)
        #expect(replies(of: "*2\r\n*2\r\n:1\r\n:1\r\n*1\r\n", limits: few).error == .tooLarge)
        #expect(replies(of: "*4\r\n*0\r\n*0\r\n*0\r\n*0\r\n*4\r\n", limits: few).error == nil)

        let line = ReplyLimits(lineBytesMax: 5)
        #expect(replies(of: "+1234\r\n", limits: line).values.count == 1)
        #expect(replies(of: "+12345\r\n", limits: line).error == .tooLarge)
        #expect(replies(of: "+12345", limits: line).error == .tooLarge)

        let small = ReplyLimits(stringBytesMax: 5, replyBytesMax: 20)
        #expect(replies(of: "$6\r\n", limits: small).error == .tooLarge)
        #expect(replies(of: "$5\r\nabcde\r\n$5\r\nabcde\r\n", limits: small).values.count == 2)
        let twice = "*2\r\n$5\r\nabcde\r\n$5\r\nabcde\r\n"
        #expect(replies(of: twice, limits: small).error == .tooLarge)
    }

    @Test func `a long string in small pieces is not scanned again`() {
        var stream = Array("*2\r\n$1048576\r\n".utf8) + [UInt8](repeating: 13, count: 1 << 20)
        stream += Array("\r\n:1\r\n".utf8)
        var parser = ReplyParser()
        var found = 0
        var rest = stream[...]
        while !rest.isEmpty {
            var piece = ByteBuffer(bytes: rest.prefix(1_024))
            rest = rest.dropFirst(1_024)
            parser.feed(&piece)
            while (try? parser.next()) != nil { found += 1 }
        }
        #expect(found == 1)
        #expect(parser.scannedBytes < 64)
        #expect(parser.movedBytes <= 1_024)
    }
}
