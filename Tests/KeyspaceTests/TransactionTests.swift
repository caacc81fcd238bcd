import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace

@Suite("Transactions, and the effects of scripts")
struct TransactionTests {
    private var run = Store()

    private func transaction(watching keys: [String] = [], _ lines: [String]) throws -> Transaction
    {
        var transaction = Transaction()
        for key in keys { try transaction.add(run.keyspace.guard(of: DatabaseKey(bytes(key)))) }
        for line in lines {
            try transaction.add(call(line, valueBytesMax: KeyspaceLimits.valueBytes))
        }
        return transaction
    }

    @Test("a command that fails does not stop the others")
    mutating func failure() throws {
        let reply = run.keyspace.apply(
            try transaction(["SET a x", "INCR a", "APPEND a y", "GET a"])
        )
        #expect(Store.text(reply) == "[OK ERR value is not an integer or out of range 2 'xy']")
    }

    @Test(
        "any change of a watched key stops a transaction, even if the old value is back",
        arguments: [
            ("s", "SET s 2; SET s 1", true), ("s", "DEL s; SET s 1", true),
            ("s", "PEXPIRE s 50", true),
            ("s", "RENAME s t; RENAME t s", true), ("s", "FLUSHDB", true),
            ("h", "HSET h f 1", true),
            ("h", "HDEL h g", true), ("new", "SADD new a", true),
            ("s", "SETNX s 2; GET s; SET t 1; PERSIST s", false),
            ("h", "HDEL h other; HSETNX h f 2", false), ("m", "SADD m a; SREM m b", false),
        ]
    )
    mutating func watch(key: String, change: String, isStopped: Bool) throws {
        _ = run("SET s 1; HSET h f 1 g 2; SADD m a")
        let watched = try transaction(watching: [key], ["SET done 1"])
        _ = run(change)
        #expect((run.keyspace.apply(watched) == .nullArray) == isStopped)
        #expect(run("EXISTS done") == (isStopped ? "0" : "1"))
    }

    @Test("a watched key that expires stops a transaction")
    mutating func expiry() throws {
        _ = run("SET s 1 PX 10")
        let watched = try transaction(watching: ["s"], ["GET s"])
        run.pass(10)
        #expect(run.keyspace.read(watched, now: run.keyspace.time) == .nullArray)
    }

    @Test("writes that would copy too much are refused together, and reads one by one")
    mutating func work() throws {
        let growth = ["SETRANGE big 1048575 x"]
        let refused = run.keyspace.apply(
            try transaction(growth + Array(repeating: "APPEND big y", count: 200))
        )
        #expect(refused.asError?.code == "EXECABORT" && run("EXISTS big") == "0")
        guard
            case .array(let replies) = run.keyspace.apply(
                try transaction(growth + Array(repeating: "GET big", count: 200))
            )
        else { throw ErrorReply.syntax }
        #expect(replies.count { $0.asError == nil } == 1 + 96)
    }

    @Test("a read that the log's decoder would refuse is not queued")
    func undecodable() {
        let long = String(repeating: "f", count: KeyspaceLimits.keyBytes + 1)
        var transaction = Transaction()
        #expect(throws: ErrorReply.self) { try transaction.add(call("HGET h \(long)")) }
    }

    @Test("a script's effects do what its commands did in the sandbox", arguments: 1...4)
    mutating func sandbox(seed: UInt64) throws {
        var random = SeededRandom(seed)
        _ = run("SADD k0 " + (0..<100).map(String.init).joined(separator: " "))
        let forms = [
            "SET K V", "GET K", "INCR K", "DEL K", "HSET K V V", "HGETALL K", "HDEL K V",
            "SADD K V V", "SPOP K 2",
            "SMEMBERS K", "RENAME K K", "PEXPIRE K V", "PTTL K", "COPY K K", "SUNIONSTORE K K K",
            "SETNX K V",
        ]
        var effects = 0
        for _ in 0..<400 {
            let calls = (0...random.below(5)).map { _ in
                call(
                    forms[random.below(forms.count)].split(separator: " ").map {
                        $0 == "K"
                            ? "k\(random.below(5))" : $0 == "V" ? "\(random.below(9))" : String($0)
                    }.joined(separator: " ")
                )
            }
            var (sandbox, direct) = (Sandbox(run.keyspace, now: run.keyspace.time), run)
            for call in calls { #expect(try sandbox.run(call) == direct.keyspace.apply(call)) }
            let isApplied = run.keyspace.apply(effects: sandbox.effects)
            #expect(isApplied)
            for key in (0..<5).map({ "k\($0)" }) {
                let reads = "GET \(key); HGETALL \(key); SMEMBERS \(key); PTTL \(key)"
                #expect(run(reads) == direct(reads))
            }
            effects += sandbox.effects.calls.count
            run.pass(1)
        }
        #expect(effects > 200 && run.keyspace.checkInvariants().isEmpty)
    }

    @Test("a script's effects are dropped if a key that it has only read has changed")
    mutating func conflict() throws {
        var sandbox = Sandbox(run.keyspace, now: run.keyspace.time)
        for line in ["GET lock", "DEL absent", "SET a 1"] { _ = try sandbox.run(call(line)) }
        #expect(sandbox.effects.calls == [call("SET a 1")])
        _ = run("SET lock other")
        let isApplied = run.keyspace.apply(effects: sandbox.effects)
        #expect(!isApplied && run("GET a") == "nil")
    }

    /// Runs two scripts, the second on the draft of the first. Returns the second's last reply.
    private func build(_ second: String, on first: String) throws -> (
        effects: [Transaction], reply: RESPValue
    ) {
        var earlier = Sandbox(run.keyspace, now: run.keyspace.time)
        for line in first.split(separator: "; ") { _ = try earlier.run(call("\(line)")) }
        let (keys, draft) = (earlier.copied, earlier.draft)
        var later = Sandbox(run.keyspace, now: run.keyspace.time) {
            keys.contains($0) ? draft : nil
        }
        let replies = try second.split(separator: "; ").map { try later.run(call("\($0)")) }
        return ([earlier.effects, later.effects], replies[replies.count - 1])
    }

    @Test(
        "a script builds on a draft, and holds only if the key then has that content",
        arguments: [
            ("INCR a", "INCR a", "SET a 7"), ("INCR a", "GET a", "PEXPIRE a 900"),
            ("HSET a x 1 y 2", "HINCRBY a y 1", "HSET a x 2 y 1"),
            ("SADD a x", "SCARD a", "SADD a y"),
            ("SET a 1; DEL a", "EXISTS a", "SET a 1"), ("RPUSH a x", "LLEN a", "DEL a"),
            ("SET a 1 PX 500", "PTTL a", "PEXPIRE a 501"),
            ("SET a 1 PX 500", "PEXPIRE a 600 GT", "PEXPIRE a 700"),
        ]
    )
    mutating func drafts(first: String, second: String, between: String) throws {
        let (effects, reply) = try build(second, on: first)
        var (direct, disturbed) = (run, run)
        _ = direct(first)
        #expect(direct.keyspace.apply(call(second)) == reply)
        #expect(effects.map { run.keyspace.apply(effects: $0) } == [true, true])
        _ = disturbed("\(first); \(between)")
        #expect(!disturbed.keyspace.holds(effects[1].guards))
    }

    @Test("a draft's timeout may begin later, unless the script has read it")
    mutating func lateDraft() throws {
        let first = "INCR a; PEXPIRE a 500"
        let (blind, reading) = (try build("INCR a", on: first), try build("PTTL a", on: first))
        run.pass(3)
        _ = run(first)
        #expect(run.keyspace.holds(blind.effects[1].guards))
        #expect(!run.keyspace.holds(reading.effects[1].guards))
    }

    @Test("a draft stays in force if the script then copies the whole keyspace")
    mutating func draftAndLargeKey() throws {
        _ = run("SET a 1; SADD large \((0..<100).map(String.init).joined(separator: " "))")
        #expect(try build("INCR a; SADD large x; INCR a", on: "INCR a").reply == .integer(4))
        #expect(try build("SADD large x; INCR a", on: "INCR a").reply == .integer(3))
    }
}
