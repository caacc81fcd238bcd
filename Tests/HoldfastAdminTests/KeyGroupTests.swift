// Tests how `holdfast doctor` sorts keys that have no rule.

import ArgumentParser
import Foundation
import HoldfastWire
import TestKit
import Testing

@testable import HoldfastAdmin

private let nativeID = String(
    decoding: SessionID.mint(
        randomBytes: Array(repeating: 7, count: SessionID.randomByteCount),
        slot: 1
    ).ascii,
    as: UTF8.self
)

@Suite("Keys without a rule")
struct KeyGroupTests {
    /// In the patterns, `*` stands for a random id, and `?` for the key's number.
    private func groups(_ patterns: [String: Int], seed: UInt64 = 1) -> [String: Int] {
        var random = SeededRandom(seed)
        let keys = patterns.sorted { $0.key < $1.key }.flatMap { pattern, count in
            (0..<count).map { number in
                let id = Base64URL.encode(random.bytes(24))
                return Array(
                    pattern.replacing("?", with: "\(number)").replacing("*", with: id).utf8
                )
            }
        }
        return Dictionary(
            KeyGroup.groups(of: keys).map { ($0.prefix, $0.keys.count) },
            uniquingKeysWith: +
        )
    }

    @Test(
        "are grouped by their words, also a few beside very many",
        arguments: 1...5 as ClosedRange<UInt64>
    )
    func prefixes(seed: UInt64) {
        let patterns = [
            "shop:v2:*": 12, "shop:hits:?": 5_000, "auth_*": 3_000, "user:?:cart": 40, "few:*": 9,
        ]
        #expect(
            groups(patterns, seed: seed) == [
                "shop:v2:": 12, "shop:hits:": 5_000, "auth_": 3_000, "user:": 40,
            ]
        )
        #expect(groups(["*": 500, "a?": 50], seed: seed) == ["": 500])
    }

    @Test("short names do not hide ids under the same prefix")
    func mixed() {
        let keys = (0..<330).map {
            Array("app:\($0 < 30 ? String(repeating: "x", count: 30) : "")\($0)".utf8)
        }
        #expect(KeyGroup.groups(of: keys).filter(\.hasIDs).map(\.keys.count) == [30])
    }

    @Test("an id that many keys share is not named")
    func secret() {
        for id in ["0b1f6c1e-5a57-4c39-8d0a-3f6e2b9c7d41", "kqzwxrtvbnmlpojihugyftdrse"] {
            #expect(groups(["s:\(id):?": 50]) == ["s:": 50])
            #expect(SessionKeyPreset.recognize(ArraySlice("\(id):MWSession:a".utf8)) == nil)
        }
    }

    @Test(
        "locks, counters and indexes are explained",
        arguments: [
            ("a:", "string", 3_600, "{user: 1}", false), ("a:", "hash", -1, "alice", false),
            ("a:", "string", 3_600, "17", true), ("mysession:", "string", 3_600, "17", false),
            ("session-count:", "string", -1, "17", true), ("a:", "string", 30, "token", true),
            ("a:Lock:", "string", 3_600, "token", true), ("a:", "set", -1, "id", true),
            ("clock:", "string", 3_600, "a", false), ("mutex:", "string", 3_600, "a", true),
            ("sess-", "string", 200, "a", false), ("adopted:", "string", 3_600, nativeID, true),
            ("a:", "string", 3_600, nativeID + "a", false),
        ] as [(String, String, Int64, String, Bool)]
    )
    func explanations(
        prefix: String,
        type: String,
        seconds: Int64,
        value: String,
        isExplained: Bool
    ) {
        let example = KeyGroup.Example(
            name: Array((prefix + "id").utf8),
            type: type,
            milliseconds: seconds * 1_000,
            values: [ArraySlice(value.utf8)]
        )
        #expect(
            KeyGroup(prefix: prefix, keys: [], hasIDs: true).isExplained(by: [example])
                == isExplained
        )
        #expect(!KeyGroup(prefix: prefix, keys: [], hasIDs: true).isExplained(by: []))
    }

    @Test("a middleware is recognized behind a site's name or version")
    func middlewares() {
        let django = "django.contrib.sessions.cache"
        for (prefix, name) in [
            ("shop:7:\(django)", "django"), (":1:\(django)", "django"), ("2::", "rails"),
            ("my_app:2::", "rails"), ("my_wiki:MWSession:", "mediawiki"), ("laravel:", "laravel"),
        ] {
            let found = SessionKeyPreset.recognize(ArraySlice((prefix + "abc").utf8))
            #expect(found?.prefix == prefix && found?.preset.names[0] == name)
        }
    }

    @Test("each rule of the manual's middlewares has a preset")
    func presets() throws {
        let page = try String(contentsOf: .checkout("docs/guides/middlewares.md"), encoding: .utf8)
        let rules = page.matches(of: /session-keys add (\S+) (\S+)/)
        #expect(!rules.isEmpty)
        for rule in rules {
            #expect(rule.1 == "--preset" && SessionKeyPreset(argument: String(rule.2)) != nil)
        }
    }
}
