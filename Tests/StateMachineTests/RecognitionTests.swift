// Tests that the sessions of frameworks need no rule, and that no other key is taken for one.

import Bytes
import HoldfastWire
import StateInvariants
import TestConditions
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

/// Each character is one byte.
private func latin1(_ text: String) -> ArraySlice<UInt8> {
    text.unicodeScalars.map { UInt8($0.value) }[...]
}

private func id(_ count: Int) -> String {
    String(String(repeating: "0a1b2c3d4e", count: count / 10 + 1).prefix(count))
}

private let uuid = "b34a9fef-c979-401c-85ed-3f571a21522a"
private let express = #"{"cookie":{"originalMaxAge":null,"path":"/"},"user":"ann"}"#
private let pickle = "\u{80}\u{4}\u{95}\u{12}\0\0\0\0\0\0\0}\u{94}"
private let flash = #"s:6:"_flash";a:2:{s:3:"old";a:0:{}s:3:"new";a:0:{}}"#
private let php = (name: "PHPREDIS_SESSION:\(id(26))", old: #"user|s:3:"ann";"#, new: "form|i:1;")

/// With whether the framework reuses ids.
private let sessions: [(String, String, Bool)] = [
    ("sess:\(id(32))", express, false), ("myapp:\(uuid)", express, false),
    (id(32), #"{"cookie":{"expires":null,"originalMaxAge":null}}"#, false),
    ("shop:1:django.contrib.sessions.cache\(id(32))", "any", false),
    ("session:\(id(43))", "\u{82}\u{aa}_permanent\u{c3}\u{a4}user\u{a2}al", false),
    ("session:\(id(43))", "\u{81}\u{a4}user\u{a2}al", false),
    ("app:\(id(43))", #"{"_permanent":true}"#, false),
    (id(64), pickle + "(\u{8c}\u{1}m\u{94}}\u{94}", false),
    ("rack:session:2::\(id(64))", "\u{4}\u{8}{\0", false),
    ("spring:session:sessions:\(uuid)", "", false), ("_oauth2_proxy-\(id(32))", "any", false),
    ("wiki:MWSession:\(id(32))", "any", false), ("scs:session:\(id(43))", "any", false),
    (php.name, "", true), ("PHPREDIS_CLUSTER_SESSION:\(id(32))", "any", true),
    ("sf_s\(id(26))", "_sf2_attributes|a:0:{}", true), ("shop:\(id(26))", "cart|N;", true),
    ("laravel_cache:\(id(40))", "s:57:\"a:1:{\(flash)}\";", true),
    (id(40), "s:300057:\"a:2:{\(String(repeating: "x", count: 300_000))\(flash)}\";", true),
    (
        "laravel:\(id(40))", #"s:9:"a:4:{s:6:"_token";s:40:"\#(id(40_000) + flash + id(40_000))"#,
        true
    ),
    ("laravel-cache-\(id(40))", #"s:30:"{"_flash":{"old":[],"new":[]}}";"#, true),
]

private let neighbors: [(String, String)] = [
    ("sess:42", express), ("sess:\(id(32))", #"{"cookie":"chocolate"}"#),
    ("page:\(id(32))", "{\"session\":\(express)}"),
    ("jar:\(id(32))", #"{"cookie":{"expires":null,"name":"a"}}"#),
    (":1:django.contrib.sessions.cached_db\(id(32))", pickle),
    (":1:views.decorators.cache.cache_page..GET.\(id(32))", pickle),
    ("session:\(uuid)", pickle), ("session:\(id(43))", #"{"user":1}"#), ("session:\(id(43))", "1"),
    ("token:\(id(43))", "\u{81}\u{a4}user\u{a2}al"), ("users2::\(id(64))", "\u{4}\u{8}{\0"),
    ("chat_session:\(id(43))", "\u{81}\u{a4}user\u{a2}al"),
    ("session:\(uuid)", pickle + "\u{8c}\n_permanent\u{94}\u{88}s."),
    ("laravel:\(id(40))", #"s:30:"a:1:{s:6:"_token";s:40:"a form";}";"#),
    ("views/\(id(64))", "\u{4}\u{8}{\0"), ("spring:session:sessions:expires:\(uuid)", ""),
    ("user:sessions:\(uuid)", ""), ("_oauth2_proxy-\(id(32)).lock", "1"),
    (php.name + "_LOCK", "vm|6560"), ("sf_stats\(id(32))", "a:0:{}"),
    ("csv:\(id(32))", "name|a:b;"), ("laravel_cache:session:\(id(40))", "s:4:\"lock\";"),
    ("laravel_cache:\(id(40))", #"a:1:{s:6:"_token";s:1:"t";}"#),
    ("laravel_cache:\(id(40))", #"s:12:"eyJpdiI6Ijk9";"#),
]

extension StateMachine {
    @discardableResult
    fileprivate mutating func send(_ words: String..., seen: MachineTime? = nil) throws -> Outcome {
        var call = try #require(Call(words.map(latin1)))
        call.seenMark = seen
        let entry = EntryPayload.encode(time: time, [.call(call)])
        return apply(try #require(EntryPayload.decode(entry[...]).commands.first))
    }

    fileprivate func value(_ name: String) -> ArraySlice<UInt8>? {
        keyspace.value(of: keyspace.find(DatabaseKey(latin1(name))))
    }

    fileprivate func mark(_ name: String) -> MachineTime? {
        latin1(name).withUnsafeBytes { keyspace.reusableMark(named: $0, in: 0) }
    }
}

@Suite("Recognized sessions")
struct RecognitionTests {
    private var machine = StateMachine.latest

    @Test("a framework's logout is final for a day", arguments: sessions.indices)
    mutating func logout(number: Int) throws {
        let (name, value, reusesIDs) = sessions[number]
        try machine.send("SET", name, value)
        #expect(machine.keyspace.sessionKeys.keyCount == 1)
        try machine.send("DEL", name)
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        machine.at(86_399_999)
        #expect(try machine.send("SET", name, value) == .reply(.ok) && !machine.has(name))
        try machine.send("SET", name, value, seen: machine.mark(name))
        #expect(machine.has(name) == reusesIDs)
        machine.at(86_400_000)
        try machine.send("SET", name, value)
        #expect(machine.has(name) && machine.fullCheck == [])
    }

    @Test("a similar key can be stored again", arguments: neighbors.indices)
    mutating func neighbor(number: Int) throws {
        let (name, value) = neighbors[number]
        try machine.send("SET", name, value)
        try machine.send("DEL", name)
        try machine.send("SET", name, value)
        #expect(machine.has(name) && machine.allEvents.isEmpty)
    }

    @Test("a million keys of caches, codes and counters lose no write", .slow)
    mutating func caches() throws {
        var random = SeededRandom(129)
        let prefixes = [
            "", "cache:", "session:", "sess:", ":1:", "laravel_database_laravel_cache:", "code:",
            "rl:", "lock:", "flask_cache_", "views/2::", "user:sessions:", "sf_s", "bull:mail:",
        ]
        let values = [
            "491203", #"{"name":"Ann","cookie":{"path":"/"}}"#, #"a:1:{s:4:"name";s:3:"Ann";}"#,
            #"s:14:"{"flash":true}";"#, #"s:6:"a:0:{}";"#, pickle + "\u{8c}\u{4}name\u{94}.",
            "\u{4}\u{8}o:\u{20}ActiveSupport::Cache::Entry", "<p>a|b:1</p>", "ann|2027-01-05",
            "eyJhbGciOiJIUzI1NiJ9.e30.c2ln", "\u{1f}\u{8b}\u{8}", "",
        ].map(latin1)
        // Drawing new digits for each key would take most of the test's time.
        let digits = Array(
            (0..<1 << 20).map { _ in String(random.below(16), radix: 16) }.joined().utf8
        )
        func hex(_ count: Int) -> [UInt8] {
            let start = random.below(digits.count - count)
            return Array(digits[start..<start + count])
        }
        try machine.send("SET", php.name, php.old)
        try machine.run("KEY.ATTACH key ann ip agent device; DEL key \(php.name)")
        for _ in 0..<1_000_000 {
            let id =
                random.chance(30)
                ? Array([8, 4, 4, 4, 12].map(hex).joined(separator: [0x2d]))
                : hex([32, 40, 64][random.below(3)])
            let name = (Array(prefixes[random.below(prefixes.count)].utf8) + id)[...]
            let value =
                random.chance(10)
                ? (0..<24).map { _ in UInt8(random.below(256)) }[...]
                : values[random.below(values.count)]
            let set = Command.call(try #require(Call([latin1("SET"), name, value])))
            let delete = Command.call(try #require(Call([latin1("DEL"), name])))
            let replies = [set, delete, set, delete].map { machine.apply($0) }
            guard replies[3] != .reply(.integer(1)) else { continue }
            Issue.record("\(String(decoding: name, as: UTF8.self)) with \(Array(value))")
        }
        #expect(machine.keyspace.sessionKeys.preventedCount == 0)
    }

    @Test("a reused id takes only the saves of clients that have seen its latest mark")
    mutating func reuse() throws {
        try machine.send("SET", php.name, php.old)
        try machine.send("DEL", php.name)
        let first = try #require(machine.mark(php.name))
        try machine.send("SETEX", php.name, "60", php.new, seen: first)
        #expect(try machine.send("SETEX", php.name, "60", php.old) == .reply(.ok))
        #expect(machine.value(php.name) == latin1(php.new))
        // Within the same millisecond.
        try machine.send("DEL", php.name)
        try machine.send("SET", php.name, php.new, seen: first)
        #expect(!machine.has(php.name) && machine.keyspace.sessionKeys.preventedCount == 2)
        try machine.send("SET", php.name, php.new, seen: machine.mark(php.name))
        #expect(machine.has(php.name) && machine.fullCheck == [])
    }

    @Test("an encrypted session of Laravel reuses its id once a rule covers it")
    mutating func encrypted() throws {
        let (name, value) = ("laravel:\(id(40))", #"s:12:"eyJpdiI6Ijk9";"#)
        machine.addRule("laravel:")
        try machine.send("SET", name, value)
        try machine.send("DEL", name)
        try machine.send("SET", name, value)
        #expect(!machine.has(name))
        try machine.send("SET", name, value, seen: machine.mark(name))
        #expect(machine.has(name))
    }

    @Test("the rise recognizes existing keys, and gives rules of five minutes a day")
    mutating func upgrade() throws {
        machine = .fresh()
        _ = machine.apply(.raiseLevel(.floor))
        for (prefix, seconds) in [("old:", 300), ("gitea:", 300), ("own:", 60)] {
            var rule = SessionKeyRule(prefix: Array(prefix.utf8))
            rule.remember = .seconds(UInt64(seconds))
            _ = machine.apply(.sessionKeys(.add(rule, seed: HashSeed(low: 1, high: 2))))
        }
        for name in [php.name, php.name + "2", php.name + "2"] {
            try machine.send("DEL", name)
            try machine.send("SET", name, php.old)
        }
        _ = machine.apply(.raiseLevel(.latest))
        machine.at(1)
        machine.at(2)
        machine.at(3)
        machine.at(4)
        let keys = machine.keyspace.sessionKeys
        #expect(keys.keyCount == 2)
        #expect(keys.rules.map { $0.rule.remember.count / 1_000 } == [86_400, 300, 60, 86_400])
        try machine.run("DEL \(php.name); SET \(php.name) late")
        #expect(!machine.has(php.name))
    }

    @Test("a rule without a time exempts its keys, and the count follows a key's value")
    mutating func exemption() throws {
        let (one, other) = ("one:\(id(32))", "other:\(id(32))")
        try machine.run("SET \(one) 1; SET \(one) \(express); SET \(other) \(express)")
        #expect(machine.keyspace.sessionKeys.keyCount == 2)
        var rule = SessionKeyRule(prefix: Array("one:".utf8))
        rule.remember = .zero
        let add = Command.sessionKeys(.add(rule, seed: HashSeed(low: 1, high: 2)))
        #expect(add.level == .latest && machine.apply(add) == .reply(.ok))
        try machine.run("SET \(other) 1; DEL \(one) \(other); MSET \(one) \(express) \(other) 1")
        machine.at(1)
        #expect(machine.has(one) && machine.has(other) && machine.fullCheck == [])
        #expect(machine.keyspace.sessionKeys.keyCount == 0)
    }

    @Test("a login that replaces the id is no logout")
    mutating func counts() throws {
        machine.addRule("s:")
        try machine.run("SET s:guest v; DEL s:guest; SET s:login user")
        #expect(machine.keyspace.sessionKeys.rules[0].logoutCount == 0)
        try machine.run("DEL s:login; SET s:next v")
        #expect(machine.keyspace.sessionKeys.rules[0].logoutCount == 1)
    }

    @Test("an import follows its flushed rehearsal, and copies an id that the source has reused")
    mutating func imports() throws {
        let copy = "IMPORT.COPY \(php.name) string -1 0 1"
        try machine.run("IMPORT.BEGIN; \(copy) absent n v; FLUSHDB")
        #expect("\(machine.apply(try keyCommand("IMPORT.BEGIN AGAIN")))".contains("being flushed"))
        machine.at(1)
        try machine.run("IMPORT.BEGIN AGAIN; \(copy) absent n v")
        #expect(machine.has(php.name))
        try machine.run("IMPORT.DROP \(php.name) copy; \(copy) dropped n v")
        #expect(machine.has(php.name))
    }
}
