import Testing

@testable import Keyspace
@testable import NodeCore

@Suite("The order of scripts")
struct ScriptQueueTests {
    /// It writes the key that its name begins with. With a "!" it builds on nothing.
    private final class Item: QueuedScript {
        let name: String
        let declaredKeys: [DatabaseKey]
        var mayBuild: Bool { !name.hasSuffix("!") }

        init(_ name: String) {
            (self.name, declaredKeys) = (name, [DatabaseKey(ArraySlice(name.utf8.prefix(1)))])
        }
    }

    private var queue = ScriptQueue<Item>()
    private var draft: Draft? = Draft(keyspace: Keyspace(seed: HashSeed(low: 1, high: 2)))

    /// Starts all scripts that may run.
    private mutating func start(adding names: String...) -> [Item] {
        for name in names { queue.add(Item(name)) }
        var started: [Item] = []
        while let item = queue.next() {
            queue.claim(Set(item.declaredKeys), as: draft)
            started.append(item)
        }
        return started
    }

    private mutating func release(_ items: some Sequence<Item>, hasFailed: Bool = false) {
        for item in items { queue.release(Set(item.declaredKeys), hasFailed: hasFailed) }
    }

    @Test("scripts on a large key run one after the other, and beside those on other keys")
    mutating func withoutDrafts() {
        draft = nil
        var running = start(adding: "a1", "a2", "b1", "a3")
        for expected in [["a1", "b1"], ["a2"], ["a3"], []] {
            #expect(running.map(\.name) == expected)
            release(running)
            running = start()
        }
    }

    @Test("scripts build on each other, but overtake none that waits")
    mutating func withDrafts() {
        let first = start(adding: "a1", "a2", "a3!", "a4")
        #expect(first.map(\.name) == ["a1", "a2"])
        release(first)
        #expect(start().map(\.name) == ["a3!", "a4"])
    }

    @Test("after a failure nothing builds on a key until all its scripts are answered")
    mutating func failure() {
        let first = start(adding: "a1", "a2")
        release(first.prefix(1), hasFailed: true)
        #expect(start(adding: "a3").isEmpty)
        release(first.suffix(1))
        #expect(start().map(\.name) == ["a3"])
    }

    @Test("after a conflict a script runs alone until it is answered")
    mutating func conflict() {
        let both = start(adding: "a1", "b1")
        for item in both { queue.starve(item) }
        #expect(start(adding: "c1").map(\.name) == ["a1"] && queue.holdsWrites)
        queue.starve(both[0])
        #expect(start().map(\.name) == ["a1"])
        let releases = [
            queue.finish(both[0]), start().map(\.name) == ["b1"], queue.finish(both[1]),
        ]
        #expect(releases == [true, true, true] && !queue.holdsWrites)
        #expect(start().map(\.name) == ["c1"])
    }
}
