import HoldfastWire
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
