import Bytes
import HoldfastWire
import StateInvariants
import Testing

@testable import Keyspace

@Suite("Imports")
struct ImportTests {
    private var run = Store()

    private mutating func put(_ key: String, _ value: String = "new") -> String {
        run("IMPORT.PUT \(key) string -1 0 1 \(value)")
    }

    @Test("a copy replaces only a copy, and revives nothing")
    mutating func rules() {
        _ = run("SET before mine; IMPORT.BEGIN")
        for key in ["copy", "changed", "touched", "deleted"] { #expect(put(key, "old") == "1") }
        _ = run("SET changed mine; PEXPIRE touched 5; DEL deleted; DEL early; IMPORT.BEGIN")
        run.pass(5)
        let keys = ["copy", "before", "changed", "touched", "deleted", "early"]
        #expect(keys.map { put($0) } == ["1", "0", "0", "0", "0", "0"])
        #expect(run("MGET " + keys.joined(separator: " ")) == "['new' 'mine' 'mine' nil nil nil]")
        #expect(
            run(
                "IMPORT.DEL copy; IMPORT.DEL before; IMPORT.DEL changed; EXISTS copy before changed"
            ) == "1; 0; 0; 2"
        )
    }

    @Test(
        "a receipt records a client's write, and a step that has not seen it does nothing",
        arguments: [
            ("EXPIRE k 9", "renewed"), ("GETEX k EX 9", "renewed"), ("PERSIST k", "renewed"),
            ("SET k v", "changed"), ("APPEND k v; EXPIRE k 9", "changed"), ("DEL k", "own"),
            ("EXPIRE k 0", "own"), ("IMPORT.DROP k copy; SET k v", "own"),
            ("EXPIRE k 9; IMPORT.DROP k renewed", "own"),
        ]
    )
    mutating func receipts(write: String, state: String) {
        _ = run("IMPORT.BEGIN; IMPORT.COPY k string 2000000 0 1 absent n v; \(write)")
        #expect(
            run("IMPORT.STATE k") == (state == "own" ? "[own -1 '']" : "[\(state) 2000000 'n']")
        )
        #expect(run("IMPORT.COPY k string -1 0 1 copy n v; IMPORT.NOTE k -1 copy n") == "0; 0")
        #expect(run("IMPORT.DROP k copy; IMPORT.DEL k") == "0; 0")
        #expect(run("IMPORT.DROP k \(state)") == (state == "own" ? "0" : "1"))
        #expect(run.keyspace.checkInvariants().isEmpty)
    }

    @Test(
        "the later deadline counts, unless one was shortened",
        arguments: [(7, 5, 7), (7, 8, 8), (3, 8, 3), (7, 3, 3)]
    )
    mutating func deadlines(here: Int, source: Int, merged: Int) {
        _ = run("IMPORT.BEGIN; IMPORT.COPY k string 5000000 0 1 absent n v; EXPIREAT k \(here)000")
        #expect(run("IMPORT.NOTE k \(source)000000 renewed n; EXPIRETIME k") == "1; \(merged)000")
    }

    @Test(
        "from level 4 on, AGAIN knows the keys that may be earlier copies",
        arguments: [true, false]
    )
    mutating func earlier(isCurrent: Bool) {
        run.keyspace.follow(isCurrent ? .fourth : .third)
        #expect(run("SET k v; IMPORT.BEGIN; IMPORT.STATE k") == "OK; OK; [own -1 '']")
        _ = run("IMPORT.END; IMPORT.BEGIN AGAIN; SET k saved")
        #expect(run("IMPORT.STATE k").hasPrefix(isCurrent ? "[earlier" : "[own") && put("k") == "0")
    }

    @Test(
        "a new deadline keeps a key from being copied only if it is a logout",
        arguments: [
            ("EXPIRE k 1800", true), ("GETEX k EX 1800", true), ("PERSIST k", true),
            ("EXPIRE k 1", false), ("GETEX k PXAT 1", false),
            ("COPY; EXPIREAT k 3000", true), ("COPY; EXPIREAT k 3000; EXPIREAT k 1500", false),
            ("COPY; EXPIRE k 0", false),
            ("COPY; EXPIREAT k 9000; EXPIREAT k 2500; IMPORT.NOTE k 9000000 renewed n", false),
        ]
    )
    mutating func renewals(lines: String, isCopied: Bool) {
        _ = run(
            "IMPORT.BEGIN; "
                + lines.replacing("COPY", with: "IMPORT.COPY k string 2000000 0 1 absent n v")
        )
        run.pass(2_000_000)
        #expect(run("IMPORT.STATE k").hasPrefix(isCopied ? "[absent" : "[own"))
    }

    @Test("a copy that was renewed before level 4 may still be a copy")
    mutating func upgrade() {
        run.keyspace.follow(.third)
        _ = run("SET a v; IMPORT.BEGIN") + put("b") + put("c") + run("EXPIRE c 99")
        run.keyspace.follow(.fourth)
        _ = run("SET d v")
        let states = "abcd".map { run("IMPORT.STATE \($0)").dropFirst().prefix { $0 != " " } }
        #expect(states == ["own", "copy", "earlier", "own"])
        #expect(run("SET b saved; IMPORT.STATE b").hasPrefix("OK; [earlier"))
    }

    @Test("the parts of an unfinished copy do not stay", arguments: [true, false])
    mutating func unfinished(isDropped: Bool) {
        _ = run("IMPORT.BEGIN; IMPORT.PUT s set -1 0 2 a")
        if isDropped { _ = run("IMPORT.DROP s own") } else { run.pass(60_000) }
        #expect(run("IMPORT.PUT s set -1 1 2 b") == "ERR the first part is missing")
    }

    @Test("a collection appears with its last part")
    mutating func parts() {
        _ = run("IMPORT.BEGIN; IMPORT.PUT h hash -1 0 2 lost 0; IMPORT.PUT h hash -1 0 2 a 1")
        #expect(
            run("EXISTS h; IMPORT.PUT h hash 1000500 1 2 b 2; HGETALL h; PTTL h")
                == "0; 1; {'a'='1' 'b'='2'}; 500"
        )
        #expect(run("IMPORT.PUT s set -1 1 2 a") == "ERR the first part is missing")
        #expect(run.keyspace.checkInvariants().isEmpty)
    }

    @Test(
        "once the marks are gone, only AGAIN continues",
        arguments: ["IMPORT.END", "FLUSHDB", ""]
    )
    mutating func ended(by command: String) {
        _ = run("IMPORT.BEGIN; DEL a")
        if command.isEmpty { run.pass(KeyspaceLimits.importWindow.count) } else { _ = run(command) }
        #expect(
            put("a") == ErrorReply.importEnded.text
                && run("IMPORT.BEGIN") == ErrorReply.importEnded.text
        )
        #expect(run("IMPORT.BEGIN AGAIN") == "OK" && put("a") == "1")
    }
}
