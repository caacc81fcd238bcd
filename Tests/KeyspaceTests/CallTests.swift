import Bytes
import HoldfastWire
import TestKit
import Testing

@testable import Keyspace

@Suite("Calls in the log")
struct CallTests {
    private func encoded(_ encode: (inout ByteWriter) -> Void) -> [UInt8] {
        var writer = ByteWriter()
        encode(&writer)
        return writer.bytes
    }

    private func decoded(_ bytes: [UInt8]) -> Call? {
        var reader = ByteReader(bytes)
        return try? Call(from: &reader)
    }

    /// Returns a call of any write in the table, with arguments that are often valid.
    private func randomWrite(_ random: inout SeededRandom) -> Call {
        let writes = RedisCommand.groups.flatMap(\.commands).filter(\.isWrite)
        let words = [
            "a", "b", "", "1", "1", "700", "0", "-1", "\(Int64.max)", "\(Int64.min)", "EX", "px",
            "EXAT", "PXAT", "NX", "XX", "GET", "KEEPTTL", "PERSIST", "GT", "LT",
        ]
        let command = writes[random.below(writes.count)]
        let arity = command.syntax.shape.arity
        var count = arity > 0 ? arity : -arity + random.below(4)
        if !command.syntax.shape.allows(count) { count += 1 }
        let rest = (1..<count).map { words[random.below($0 == 1 ? 3 : words.count)] }
        return call(([command.name] + rest).joined(separator: " "))
    }

    @Test("a call keeps its encoding")
    func format() {
        let expected: [UInt8] = [0, 0x80, 8, 2, 12, 11, 0, 0, 0, 12, 0, 0, 0] + "DELk".utf8
        #expect(encoded(call("DEL k").encode) == expected)
        #expect(decoded(expected) == call("DEL k"))
    }

    @Test("a read, an unknown command and a key that cannot be stored are not decoded")
    func notWrites() {
        #expect(decoded(encoded(call("GET k").encode)) == nil)
        #expect(decoded([0, 0x80, 8, 2, 12, 11, 0, 0, 0, 12, 0, 0, 0] + "FOOk".utf8) == nil)
        #expect(decoded([0, 0x80, 8, 2, 12, 11, 0, 0, 0, 12, 0, 0, 0] + "SETk".utf8) == nil)
        #expect(decoded([0, 0, 0, 0]) == nil)
        let key = String(repeating: "k", count: KeyspaceLimits.keyBytes)
        #expect(decoded(encoded(call("SET \(key) v").encode)) != nil)
        #expect(decoded(encoded(call("SET \(key)k v").encode)) == nil)
    }

    @Test("a damaged call is an error or runs, and never traps")
    func damaged() {
        var random = SeededRandom(1)
        var store = Store()
        var ran = 0
        for _ in 0..<10_000 {
            let original = randomWrite(&random)
            var bytes = encoded(original.encode)
            #expect(decoded(bytes) == original)
            bytes[random.below(bytes.count)] ^= 1 << UInt8(random.below(8))
            guard let call = decoded(bytes) else { continue }
            _ = store.keyspace.apply(call)
            ran += 1
        }
        #expect((1_000..<9_000).contains(ran))
    }

    /// The bytes are those that commit e5f5478 writes.
    @Test(
        "a write of level 1 or 2 has the effect of its command, and is encoded as it was",
        arguments: [
            ("SET k v", [32, 0, 0, 0, 1, 0x6b, 1, 0x76]),
            ("SET k v XX GET KEEPTTL", [32, 2, 1, 1, 1, 0x6b, 1, 0x76]),
            ("SETNX k v", [32, 1, 0, 0, 1, 0x6b, 1, 0x76]),
            ("SETEX k 1 v", [32, 0, 0, 3, 0xe8, 7, 1, 0x6b, 1, 0x76]),
            ("GETEX k PXAT 9", [33, 1, 0x6b, 2, 9]), ("GETDEL k", [34, 1, 0x6b]),
            ("UNLINK k l", [35, 2, 1, 0x6b, 1, 0x6c]),
            ("PEXPIRE k -5 XX LT", [36, 1, 0x6b, 5, 3, 0]),
            ("PERSIST k", [37, 1, 0x6b]),
        ] as [(String, [UInt8])]
    )
    func oldFormat(line: String, bytes: [UInt8]) throws {
        var reader = ByteReader(bytes)
        let old = try OldCall(tag: try reader.readUInt8(), from: &reader)
        #expect(encoded(old.encode) == bytes)
        for before in ["DEL k", "SET k old", "SET k old PX 500"] {
            var (new, replayed) = (Store(), Store())
            _ = new.keyspace.apply(call(before))
            _ = replayed.keyspace.apply(call(before))
            _ = new.keyspace.apply(call(line))
            _ = old.run(in: &replayed.keyspace)
            #expect(new.keyspace.records.digestSum == replayed.keyspace.records.digestSum)
        }
    }
}
