import HoldfastWire
import Keyspace
import Testing

@Suite("Commands on keys")
struct KeysTests {
    private var run = Store()

    @Test("DEL counts a repeated key once, and EXISTS each time")
    mutating func delete() {
        _ = run("SET a 1; SET b 1; SET c 1")
        #expect(run("EXISTS a b a x; DEL a b a x; UNLINK c; DBSIZE") == "3; 2; 1; 0")
        #expect(run("SET a 1; TYPE a; TYPE b") == "OK; string; none")
    }

    @Test(
        "every write treats an expired key as absent, and removes it",
        arguments: [
            ("GETEX a PERSIST", "nil"), ("GETDEL a", "nil"), ("DEL a", "0"), ("EXPIRE a 9", "0"),
            ("PERSIST a", "0"),
        ]
    )
    mutating func expired(line: String, reply: String) {
        _ = run("SET a 1 PX 500")
        run.pass(500)
        #expect(run("\(line); DBSIZE") == "\(reply); 0")
    }

    @Test("PERSIST returns 1 only if the key had an expiry")
    mutating func persist() {
        #expect(run("SET a 1 PX 500; PERSIST a; PERSIST a; TTL a") == "OK; 1; 0; -1")
    }

    /// Whether it takes effect on a key without expiry, and on one that has 500 ms left, with 499,
    /// 500 and 501 ms.
    @Test(
        "EXPIRE takes effect as in Redis 7.0",
        arguments: [
            ("", [1, 1, 1, 1]), (" NX", [1, 0, 0, 0]), (" XX", [0, 1, 1, 1]),
            (" GT", [0, 0, 0, 1]),
            (" XX GT", [0, 0, 0, 1]), (" lt", [1, 1, 0, 0]), (" LT XX", [0, 1, 0, 0]),
        ]
    )
    mutating func conditions(options: String, effects: [Int]) {
        #expect(run("SET a 1; PEXPIRE a 500\(options)") == "OK; \(effects[0])")
        for (left, effect) in zip(499...501, effects.dropFirst()) {
            let replies = run("SET a 1 PX 500; PEXPIRE a \(left)\(options); PTTL a")
            #expect(replies == "OK; \(effect); \(effect == 1 ? left : 500)")
        }
    }

    @Test("the variants of EXPIRE have their units, and a time in the past deletes")
    mutating func units() {
        #expect(
            run("SET a 1; EXPIRE a 2; PTTL a; EXPIREAT a 1003; PTTL a") == "OK; 1; 2000; 1; 3000"
        )
        #expect(run("PEXPIREAT a 1000004; PTTL a; EXPIRE a -1; DBSIZE") == "1; 4; 1; 0")
    }

    @Test("TTL rounds as Redis does, by the leader's clock, and deadlines saturate")
    mutating func timeToLive() {
        #expect(run("SET a 1 PX 1500; TTL a; TTL b") == "OK; 2; -2")
        for (ahead, seconds) in [(1 as UInt64, 1 as Int64), (9_000, 0)] {
            let now = run.keyspace.time.advanced(by: Milliseconds(ahead))
            #expect(run.keyspace.read(call("TTL a"), now: now) == .integer(seconds))
        }
        #expect(run("PEXPIRE a \(Int64.max); PTTL a") == "1; \(Int64.max - 1_000_000)")
    }

    @Test("SCAN filters by pattern and type, and skips expired keys")
    mutating func scan() {
        _ = run("SET a1 1; SET b1 1; SET a2 1 PX 1")
        run.pass(1)
        #expect(run("SCAN 0 MATCH a* COUNT 99999 TYPE string") == "['0' ['a1']]")
        #expect(run("SCAN 0 TYPE hash") == "['0' []]")
    }

    @Test(
        "errors have the texts of Redis 7.0",
        arguments: [
            ("EXPIRE a 1 ZZ", "ERR Unsupported option ZZ"),
            ("EXPIRE a x ZZ", "ERR Unsupported option ZZ"),
            (
                "EXPIRE a 1 NX GT",
                "ERR NX and XX, GT or LT options at the same time are not compatible"
            ),
            ("EXPIRE a 1 GT LT", "ERR GT and LT options at the same time are not compatible"),
            ("EXPIRE a 99999999999999999", "ERR invalid expire time in 'expire' command"),
            ("SCAN 0 COUNT 0", "ERR syntax error"), ("SCAN 0 MATCH", "ERR syntax error"),
        ]
    )
    mutating func mistakes(line: String, error: String) {
        #expect(run("SET a 1; \(line); TTL a") == "OK; \(error); -1")
    }
}
