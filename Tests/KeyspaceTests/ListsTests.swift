// Tests what scripts/prove compare cannot: the limits of lists, and their stored form.

import StateInvariants
import TestKit
import Testing

@testable import Keyspace

@Suite("Lists")
struct ListsTests {
    private var run = Store()

    @Test("a list keeps its order and its deadline, and ends with its last element")
    mutating func life() {
        #expect(run("RPUSH k c d; EXPIRE k 9; LPUSH k b a; COPY k l; TYPE l") == "2; 1; 4; 1; list")
        #expect(run("RPOP l 2; LRANGE l -9 9; TTL l") == "['d' 'c']; ['a' 'b']; 9")
        #expect(run("GET k").hasPrefix("WRONGTYPE"))
        #expect(run("LTRIM k 1 0; EXISTS k; SET l v; GET l") == "OK; 0; OK; 'v'")
        #expect(run.keyspace.checkInvariants() == [])
    }

    @Test("beyond a limit nothing is added, but a list can still shrink")
    mutating func limits() {
        let all = call("RPUSH k" + String(repeating: " e", count: 4_096), valueBytesMax: 1 << 20)
        #expect(Store.text(run.keyspace.apply(all)) == "4096")
        #expect(run("RPUSH k e").contains("at most 4096 elements"))
        #expect(run("LPOP k") == "'e'")
        #expect(run("RPUSH k e").contains("limits.value-bytes") && run("LLEN k") == "4095")
    }

    @Test("transactions and scripts run as many commands on a long list as the manual says")
    mutating func budget() throws {
        let all = call("RPUSH k" + String(repeating: " e", count: 4_096), valueBytesMax: 1 << 20)
        _ = run.keyspace.apply(all)
        let (read, write) = (call("LLEN k"), call("LSET k 0 f", valueBytesMax: 1 << 20))
        let push = call("RPUSH k f", valueBytesMax: 1 << 20)
        for (command, count, fits) in [
            (read, 490, true), (read, 550, false), (push, 450, true), (push, 500, false),
            (write, 200, true), (write, 250, false),
        ] {
            var transaction = Transaction()
            for _ in 0..<count { try transaction.add(command) }
            let quote = Forecast.price(of: transaction, in: run.keyspace)
            #expect((quote.writes + quote.reads).fits(.budget) == fits, "\(count)")
        }
        var sandbox = Sandbox(run.keyspace, now: run.keyspace.time)
        let served = (0..<100).count { _ in (try? sandbox.run(read)) != nil }
        #expect((45..<50).contains(served))
    }

    @Test("bytes are refused, or are exactly the encoding of their elements")
    func damaged() throws {
        var random = SeededRandom(1)
        var accepted = 0
        for _ in 0..<5_000 {
            let value = (0..<random.below(14)).map { _ in
                UInt8(random.chance(80) ? 0 : random.below(5))
            }[...]
            guard let elements = ListValue.elements(of: value) else { continue }
            #expect(try ListValue.encode(elements, for: call("LLEN k")) == value && !value.isEmpty)
            accepted += 1
        }
        #expect(accepted > 100)
    }
}
