import Bytes
import HoldfastWire
import TestConditions
import TestKit
import Testing

@testable import Keyspace

@Suite("Prices before commands run")
struct ForecastTests {
    private var run = Store()

    private func transaction(_ lines: [String]) throws -> Transaction {
        var transaction = Transaction()
        for line in lines { try transaction.add(call(line, valueBytesMax: 1 << 20)) }
        return transaction
    }

    /// The memory once deleted members are freed, without the slots that wait to be reused.
    private func settled(_ keyspace: Keyspace) -> Int {
        var keyspace = keyspace
        var budget = Int.max
        while let record = keyspace.records.due(at: keyspace.time, budget: &budget) {
            if keyspace.records.kind(record) == .remains {
                _ = keyspace.free(remains: record)
            } else {
                keyspace.removeExpired(record)
            }
        }
        return keyspace.memoryBytes - keyspace.records.free.count * KeyspaceLimits.freeSlotBytes
    }

    @Test(
        "no transaction exceeds its price, whichever of its commands fail",
        .slow,
        arguments: 1...4
    )
    mutating func sound(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let forms = [
            "SET K V", "SET K V NX GET", "GETSET K V", "GETDEL K", "APPEND K V", "SETRANGE K N V",
            "INCR K", "INCRBY K N", "INCRBYFLOAT K N.5", "MSETNX K V K V", "DEL K K", "PEXPIRE K 0",
            "HSET K N V N V", "HSETNX K N V", "HINCRBY K N N", "HDEL K N", "SADD K V V V",
            "SREM K V", "RPUSH K V V", "LPUSHX K V", "LPOP K 2", "LSET K 0 V", "LREM K 0 V",
            "LINSERT K AFTER V V", "LTRIM K 1 N", "LRANGE K 0 -1",
            "SPOP K 2", "SMOVE K K V", "RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K REPLACE",
            "SUNIONSTORE K K K", "SDIFFSTORE K K K", "HGETALL K", "SUNION K K", "MGET K K",
        ]
        var free = 0
        for _ in 0..<1_500 {
            let lines = (0...random.below(6)).map { _ in
                forms[random.below(forms.count)].replacing(/\b[KVN]\b/) { match in
                    switch match.output {
                    case "K": String(repeating: "k", count: 1 + random.below(4))
                    case "V": String(repeating: "7", count: 1 << random.below(9))
                    default: "\(random.below(3) * 50)"
                    }
                }
            }
            let transaction = try transaction(lines)
            let quote = Forecast.price(of: transaction, in: run.keyspace)
            let (writes, reads) = (quote.writes, quote.reads)
            #expect(writes.fits(Forecast.price(of: transaction, in: nil).writes), "\(lines)")
            let (memory, steps) = (settled(run.keyspace), run.keyspace.records.steps)
            let reply = run.keyspace.apply(transaction)
            let cost = Price(
                added: settled(run.keyspace) - memory,
                reply: reply.size,
                steps: run.keyspace.records.steps - steps
            )
            #expect(cost.fits(writes + reads), "\(lines): \(cost) exceeds \(writes + reads)")
            if writes.added == 0 { free += 1 }
        }
        #expect(free > 50)
    }

    @Test(
        "a write that grows no key adds nothing",
        arguments: [
            (["SET s 54321 EX 5"], false), (["SET s 123456"], true), (["SET new 1"], true),
            (["PEXPIRE s 9", "SET s 1"], false), (["INCR s"], false), (["INCRBY s 99999"], true),
            (["INCRBYFLOAT s -1"], false), (["SETRANGE s 1 00"], false), (["APPEND s 0"], true),
            (["HSET h f 2", "PEXPIRE h 9"], false), (["HSET h f 22"], true), (["HSET h g 1"], true),
            (["HINCRBY h f 1"], false), (["DEL h", "HSET h g 1"], false), (["SADD m a"], false),
            (["SADD m b"], true), (["RENAME s t"], false), (["RENAME s tt"], true),
            (["RENAME s t", "SET s 1"], true), (["SET new 1", "DEL s"], true),
            (["PEXPIRE s 9", "INCR s"], false),
        ]
    )
    mutating func growth(lines: [String], grows: Bool) throws {
        _ = run("SET s 12345; HSET h f 1; SADD m a")
        let price = Forecast.price(of: try transaction(lines), in: run.keyspace).writes
        #expect((price.added > 0) == grows)
    }

    @Test(
        "a sum is priced for a number that an earlier command may have removed",
        arguments: [
            ["GETDEL s", "INCRBYFLOAT s 1e4900"], ["PEXPIRE s 0", "INCRBYFLOAT s 1e4900"],
            ["HDEL h f", "HINCRBYFLOAT h f 1e4900"], ["PEXPIRE h 0", "HINCRBYFLOAT h f 1e4900"],
        ]
    )
    mutating func removedNumber(lines: [String]) throws {
        _ = run("SET s -1e4900; HSET h f -1e4900")
        let (transaction, before) = (try transaction(lines), settled(run.keyspace))
        let price = Forecast.price(of: transaction, in: run.keyspace).writes
        _ = run.keyspace.apply(transaction)
        let added = settled(run.keyspace) - before
        #expect(added > 4_000 && added <= price.added)
    }

    @Test(
        "a small reply does not keep a large record alive",
        arguments: [
            "GETRANGE s 0 0", "HKEYS h", "HRANDFIELD h", "HRANDFIELD h -2", "HVALS n",
            "SCAN 0 MATCH s",
        ]
    )
    mutating func smallReply(line: String) {
        /// A slice of a record begins after its header, and a copy at 0.
        func starts(_ reply: RESPValue) -> [Int] {
            if case .array(let values) = reply { return values.flatMap(starts) }
            return if case .bulk(let bytes) = reply { [bytes.startIndex] } else { [] }
        }
        let large = String(repeating: "v", count: 10_000)
        for write in ["SET s \(large)", "HSET h f \(large)", "HSET n \(large) v"] {
            _ = run.keyspace.apply(call(write, valueBytesMax: 1 << 20))
        }
        #expect(Set(starts(run.keyspace.apply(call(line)))) == [0])
        #expect(starts(run.keyspace.apply(call("GETRANGE s 1 -1"))) != [0])
    }

    @Test(
        "16,384 ordinary commands fit one transaction",
        .slow,
        arguments: [
            "SET k# value EX 10", "APPEND k# value", "GETEX k# EX 10", "GETSET s #",
            "INCRBYFLOAT f 0.5",
            "HSET k# a 1 b 2 c 3 d 4 e 5", "SPOP m", "RENAME k# n#", "COPY s k#",
            "SUNIONSTORE k# m",
        ]
    )
    mutating func ordinary(form: String) throws {
        _ = run("SET s 12345; SADD m a b c")
        let lines = (0..<KeyspaceLimits.callsPerTransaction).map {
            form.split(separator: "#", omittingEmptySubsequences: false).joined(separator: "\($0)")
        }
        #expect(run.keyspace.refusal(of: try transaction(lines)) == nil)
    }

    @Test("a transaction of level 3 is applied as that level's release applied it", .slow)
    mutating func thirdLevel() throws {
        let creates = try transaction((0..<100).map { "SETRANGE k\($0) 1048575 x" })
        let copies = try transaction((0..<9).map { "COPY s c\($0)" })
        var old = run.keyspace
        old.follow(.third)
        #expect(old.apply(creates).asError == nil)
        #expect(old.apply(copies).asError?.code == "EXECABORT")
        #expect(run.keyspace.apply(creates).asError?.code == "EXECABORT")
        #expect(run.keyspace.apply(copies).asError == nil)
        #expect(run.keyspace.keyCount == 0)
    }

    @Test("a large value is not read to change its expiry, or to delete it")
    mutating func largeValue() {
        _ = run.keyspace.apply(call("SETRANGE k 99999 x", valueBytesMax: 1 << 20))
        let sum = run.keyspace.records.digestSum
        run.keyspace.records.flipBit(8 * 5_000, of: 0)
        var checked = run.keyspace.records
        let isIntact = checked.scrub()
        #expect(!isIntact)
        _ = run("PEXPIRE k 5; PERSIST k")
        #expect(run.keyspace.records.digestSum == sum)
        _ = run("DEL k")
        #expect(run.keyspace.records.digestSum == 0)
    }

    @Test("a scan of very large fields returns each once, in pages that fit a reply")
    mutating func largeFields() throws {
        let value = ArraySlice(repeating: UInt8(0), count: KeyspaceLimits.valueBytes - 10)
        for field in 0..<16 {
            _ = run.keyspace.apply(
                try #require(Call([bytes("HSET"), bytes("h"), bytes("\(field)"), value]))
            )
        }
        var (cursor, fields) = ("0", [String]())
        repeat {
            let reply = run.keyspace.apply(call("HSCAN h \(cursor)"))
            guard case .array(let page) = reply, case .bulk(let next) = page[0],
                case .array(let found) = page[1]
            else { throw ErrorReply.syntax }
            #expect(reply.size <= KeyspaceLimits.replyBytes / 2 + 8_192)
            fields += stride(from: 0, to: found.count, by: 2).map { Store.text(found[$0]) }
            cursor = String(decoding: next, as: UTF8.self)
        } while cursor != "0"
        #expect(fields.sorted() == (0..<16).map { "'\($0)'" }.sorted())
    }
}
