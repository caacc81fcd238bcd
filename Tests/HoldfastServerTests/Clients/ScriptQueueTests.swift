import Keyspace
import RaftCore
import Testing

@testable import HoldfastServer

@Suite("The order of scripts")
struct ScriptQueueTests {
    private final class Item {
        let name: String
        let keys: [DatabaseKey]

        init(_ name: String) {
            (self.name, keys) = (name, [DatabaseKey(ArraySlice(name.utf8.prefix(1)))])
        }
    }

    private var queue = ScriptQueue<Item>()

    /// Starts all scripts that may run. Each has effects on the key that its name begins with.
    private mutating func start() -> [Item] {
        var started: [Item] = []
        while let item = queue.next(keys: \.keys) {
            queue.claim(item.keys, for: item)
            started.append(item)
        }
        return started
    }

    @Test("scripts on one key run one after the other, and beside those on other keys")
    mutating func oneKey() {
        for name in ["a1", "a2", "b1", "a3"] { queue.add(Item(name)) }
        var running = start()
        for expected in [["a1", "b1"], ["a2"], ["a3"], []] {
            #expect(running.map(\.name) == expected)
            for item in running { _ = queue.finish(item) }
            running = start()
        }
    }

    @Test("a script that keeps meeting its limits is refused for a while, until it succeeds")
    func brake() {
        let a = ScriptBrake.Key(sum: "a", database: 1)
        let b = ScriptBrake.Key(sum: "b", database: 1)
        var brake = ScriptBrake()
        let later = Instant.zero.advanced(by: 250_000_000)
        for isStopped in [true, true, false, true, true] {
            brake.record(a, isStopped: isStopped, at: .zero)
            #expect(!brake.refuses(a, at: .zero))
        }
        brake.record(a, isStopped: true, at: .zero)
        #expect(!brake.refuses(ScriptBrake.Key(sum: "a", database: 2), at: .zero))
        #expect(
            brake.refuses(a, at: .zero) && !brake.refuses(b, at: .zero)
                && !brake.refuses(a, at: later)
        )
    }

    @Test("after a conflict a script runs alone until it is answered")
    mutating func conflict() {
        for name in ["a1", "b1"] { queue.add(Item(name)) }
        let both = start()
        for item in both { queue.repeat(item) }
        queue.add(Item("c1"))
        #expect(start().map(\.name) == ["a1"] && queue.holdsWrites)
        queue.repeat(both[0])
        #expect(start().map(\.name) == ["a1"])
        let releases = [
            queue.finish(both[0]), start().map(\.name) == ["b1"], queue.finish(both[1]),
        ]
        #expect(releases == [true, true, true] && !queue.holdsWrites)
        #expect(start().map(\.name) == ["c1"])
    }
}
