// Tests that a save is logged as its difference exactly if the leader knows the value it will meet.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine
import TestKit
import Testing

@Suite("Patches")
struct PatchTests {
    private var group = Group()
    private var leader: NodeID

    init() {
        leader = group.electAtLatestLevel()
        group.write(redis("SETEX", "a", "100", Self.value("first")), at: leader)
    }

    private static func value(_ middle: String) -> String {
        String(repeating: "<", count: 1_000) + middle + String(repeating: ">", count: 1_000)
    }

    /// Saves `a`, in one turn after `earlier`. Returns whether the save was logged as a patch.
    private mutating func save(_ middle: String, after earlier: [Command] = []) -> Bool {
        let commands = earlier + [redis("SET", "a", Self.value(middle), "EX", "200")]
        _ = group.submit(commands.map { .write($0) }, at: leader)
        let entry = group[leader].raft.log[group[leader].raft.log.last.index]
        group.rest()
        for id in group.ids {
            #expect(group[id].machine.get(key("a")) == bytes(Self.value(middle)))
        }
        guard case .command(let payload) = entry.content else { return false }
        return EntryPayload.decode(payload).commands.last?.isPatch == true
    }

    @Test(
        "a save beside other writes is a patch, and sets the deadline",
        arguments: ["first", "", "<<<<<<<<<other"]
    )
    mutating func patched(middle: String) {
        _ = group.submit(.write(login(1)), at: leader)
        #expect(save(middle, after: [store("b")]) == true)
        group.advance(by: .seconds(150))
        group.write(.time, at: leader)
        #expect(group[leader].machine.has("a"))
    }

    @Test(
        "after a write that may change its key, a save is logged whole",
        arguments: [
            redis("DEL", "b", "a"), redis("FLUSHDB"), redis("RENAME", "a", "b"),
            store("a", value("second")),
        ],
        [false, true]
    )
    mutating func changed(earlier: Command, isInSameEntry: Bool) {
        if !isInSameEntry { _ = group.submit(.write(earlier), at: leader) }
        #expect(save("third", after: isInSameEntry ? [earlier] : []) == false)
        #expect(save("fourth") == true)
    }

    @Test("a key that expires with the entry is no base")
    mutating func expiring() {
        group.advance(by: .seconds(100))
        #expect(save("first") == false)
    }

    @Test("a patch restores its save, and changes no other value", arguments: 0..<UInt64(40))
    func restored(seed: UInt64) throws {
        var random = SeededRandom(seed)
        func text(_ range: Range<Int>) -> String {
            (0..<Int.random(in: range, using: &random)).map { _ in
                Bool.random(using: &random) ? "a" : "b"
            }.joined()
        }
        let (head, tail) = (text(0..<20), text(530..<600))
        var machine = group[leader].machine
        _ = machine.apply(store("a", head + text(0..<20) + tail))
        let save = redis("SET", "a", head + text(0..<20) + tail, "XX", "GET")
        let patch = try #require(Patch(save.calls[0], in: machine.keyspace, until: machine.time))
        let whole = Command.forwarded(save, ForwardID(sender: 1, number: 1, oldest: 1, lane: 1))
            .limited(to: GrowthLimit(added: 30))
        let logged = EntryPayload.encode(time: machine.time, [whole.rewrapping(.patch(patch))])
        let command = try #require(EntryPayload.decode(logged[...]).commands.first)
        #expect(logged.count < 130)
        #expect(machine.restored(command) == whole)
        for index in logged.indices {
            var (damaged, copy) = (logged, machine)
            damaged[index] = UInt8.random(in: 0...255, using: &random)
            for command in EntryPayload.decode(damaged[...]).commands { _ = copy.apply(command) }
        }
        _ = machine.apply(store("a", Self.value("other")))
        #expect(machine.restored(command) == nil)
    }

    @Test("from level 6 on, a patch without its base leaves no old value", arguments: [5, 6])
    func missingBase(level: UInt8) throws {
        var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .init(rawValue: level))
        _ = machine.apply(store("a", Self.value("logged in")))
        var unskipped = machine
        _ = unskipped.apply(store("a", Self.value("skipped")))
        let logout = store("a", Self.value("logged out")).calls[0]
        let patch = try #require(Patch(logout, in: unskipped.keyspace, until: machine.time))
        _ = machine.apply(.patch(patch))
        #expect(machine.get(key("a")) == (level == 5 ? bytes(Self.value("logged in")) : nil))
    }

    @Test("short patches of large values cause a snapshot, because their replay takes long")
    mutating func snapshots() {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: 60)
        tuning.snapshotBytes = 10_000
        group = Group(tuning: tuning)
        leader = group.electAtLatestLevel()
        let save = store("a", String(repeating: "x", count: 64_000))
        group.write(save, at: leader)
        let first = group[leader].raft.snapshot.position.index
        for count in 1...25 {
            group.write(save, at: leader)
            if count == 10 { #expect(group[leader].raft.snapshot.position.index == first) }
        }
        #expect(group[leader].raft.snapshot.position.index > first)
    }
}
