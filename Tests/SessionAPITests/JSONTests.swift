// Tests reading and writing JSON and forms, with Foundation as the reference.

import Bytes
import Commands
import Foundation
import HoldfastWire
import TestKit
import Testing

@testable import SessionAPI

@Suite("JSON and forms")
struct JSONTests {
    @Test(
        "invalid JSON is refused with its cause",
        arguments: [
            ("", "a value is missing"), ("{", "a name"), (#"{"a" 1}"#, "':'"),
            (#"{"a":1,}"#, "a name"), ("[1 2]", "']'"), ("01", "follows"),
            ("1.", "a value"), ("-", "a value"), (#""\x""#, "escape"),
            (#""\u+123""#, "hexadecimal"), (#""\ud800""#, "surrogate"),
            (#""\ud800\u0041""#, "surrogate"), ("\"\n\"", "control"), (#""a\"#, "no end"),
            (String(repeating: "[", count: 100_000), "nested"),
            ("[" + String(repeating: "0,", count: 100_000) + "0]", "values"),
        ]
    )
    func invalid(text: String, cause: String) {
        let problem = #expect(throws: Problem.self) { try JSONInput(body: Array(text.utf8)) }
        #expect(problem?.code == .malformedBody && problem?.detail.contains(cause) == true)
    }

    @Test(
        "any bytes are written as valid JSON, and read back unharmed",
        arguments: 1...4 as ClosedRange<UInt64>
    )
    func roundTrip(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let pieces =
            [
                "a", "\"", "\\", "/", "\0", "\n", "\u{7f}", "é", "e\u{301}", "\u{202e}", "\u{feff}",
                "😀",
            ].map { Array($0.utf8) } + [[0xff], [0xed, 0xa0, 0x80], [0xc3]]
        for _ in 0..<500 {
            let bytes = (0..<random.below(5)).flatMap { _ in pieces[random.below(pieces.count)] }
            let json = RESPValue.bulk(bytes[...]).json
            let foreign = try JSONSerialization.jsonObject(
                with: Data(json),
                options: .fragmentsAllowed
            )
            #expect((foreign is String) == (String(validating: bytes, as: UTF8.self) != nil))
            var arguments: [[UInt8]] = []
            try Member("m", .bytes(nil), "").append(try JSONInput(body: json), to: &arguments)
            #expect(arguments == [bytes])
        }
    }

    @Test("a map of any length is written as its `JSON` value is")
    func maps() {
        var random = SeededRandom(5)
        for count in 0..<200 {
            var pairs: [RESPPair] = []
            var members: [(key: String, value: JSON)] = []
            for _ in 0..<count % 20 {
                let number = Int64(random.below(2_000) - 1_000) << random.below(54)
                let text = String(repeating: "a", count: random.below(3 * count))
                pairs.append(RESPPair("expires-at", .integer(number)))
                pairs.append(RESPPair(key: .text("-" + text), value: .text(text)))
                members.append(("expires_at", .integer(number)))
                members.append(("_" + text, .text(text)))
            }
            #expect(RESPValue.map(pairs).json == Array(JSON.object(members).encoded.utf8))
        }
    }

    @Test(
        "damaged JSON never traps, and what is accepted is valid",
        arguments: 1...4 as ClosedRange<UInt64>
    )
    func damage(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let valid = Array(
            #" {"a": [1, -2.5e+3, true, null, "\u00e9\ud83d\ude00\n"], "b": {"c": "é"}} "#.utf8
        )
        _ = try JSONInput(body: [0xef, 0xbb, 0xbf] + valid)
        for _ in 0..<2_000 {
            var bytes =
                random.chance(20) ? Array(valid.prefix(1 + random.below(valid.count))) : valid
            bytes[random.below(bytes.count)] =
                random.chance(50) ? valid[random.below(valid.count)] : UInt8(random.below(256))
            _ = try Form(bytes).value("a")
            guard (try? JSONInput(body: bytes)) != nil else { continue }
            struct Anything: Decodable { init(from decoder: any Decoder) {} }
            #expect(throws: Never.self) {
                try JSONDecoder().decode(Anything.self, from: Data(bytes))
            }
        }
    }

    @Test("a form is decoded as bytes, and a parameter may occur once")
    func form() throws {
        let form = try Form(Array("a=1+%2B%ff%zz%&b=&%63=x=y&d=1&d=2".utf8))
        #expect(try form.value("a") == Array("1 +".utf8) + [0xff] + Array("%zz%".utf8))
        #expect(try form.value("b") == nil && form.value("c") == Array("x=y".utf8))
        #expect(throws: Problem.self) { try form.value("d") }
    }
}
