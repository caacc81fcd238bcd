// Snapshots: a decoded machine continues exactly like the encoded one (outcomes, digests, and the
// next snapshot), even if it was encoded between two steps of unfinished work.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

extension StateMachine {
    /// Returns a machine after `steps` random commands, and its clock.
    static func random(seed: UInt64, steps: Int) -> (machine: StateMachine, clock: UInt64) {
        var source = CommandSource(seed: seed)
        var machine = StateMachine.fresh()
        for _ in 0..<steps {
            source.clock += UInt64(source.random.below(4_000))
            machine.at(source.clock)
            _ = machine.apply(source.next())
        }
        return (machine, source.clock)
    }

    /// Returns a machine with `count` values that expire at 5 s, one in ten at 4 s.
    static func crowded(_ count: Int) -> StateMachine {
        var machine = StateMachine.fresh()
        for number in 0..<count {
            let end = MachineTime.test(number % 10 == 0 ? 4_000 : 5_000)
            let set = SetValue(key: key("k\(number)"), value: bytes("v"), expiry: .to(.at(end)))
            _ = machine.apply(.set(set))
        }
        return machine
    }
}

@Suite("Snapshots")
struct SnapshotTests {
    @Test("the cluster level is part of the state and, above the first level, of the snapshot")
    func level() throws {
        var (machine, clock) = StateMachine.random(seed: 4, steps: 200)
        // The offset of the version, after the section's tag, length and checksum.
        let version = 9
        #expect(machine.encodedSnapshot()[version] == 4, "the version that the first release reads")
        let before = machine.digest
        machine.at(clock)
        #expect(machine.apply(.raiseLevel(.latest)) == .ok)
        #expect(machine.digest != before)
        #expect(machine.apply(.raiseLevel(.first)) == .ok)
        #expect(machine.level == .latest, "it never goes back")
        var copy = try Self.copy(of: machine)
        #expect(copy.level == .latest)
        Self.expectEqualFuture(&machine, &copy, from: clock, seed: 5)
    }

    @Test("a snapshot of a newer level has its own error")
    func newerLevel() {
        let later = ClusterLevel(rawValue: ClusterLevel.latest.rawValue + 1)
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(later))
        #expect(throws: DecodeError.newerLevel(later)) {
            try StateMachine(snapshot: machine.encodedSnapshot())
        }
    }

    /// Decodes `machine`'s snapshot and compares all visible state.
    private static func copy(of machine: StateMachine) throws -> StateMachine {
        let snapshot = machine.encodedSnapshot()
        let decoded = try StateMachine(snapshot: snapshot)
        #expect(decoded.digest == machine.digest)
        #expect(decoded.recomputedDigestSum() == machine.records.digestSum)
        #expect(decoded.fullCheck == [])
        #expect(decoded.time == machine.time)
        #expect(decoded.counters == machine.counters)
        #expect(decoded.gauges == machine.gauges)
        #expect(decoded.nextDeadline == machine.nextDeadline)
        #expect(Set(decoded.scanned()) == Set(machine.scanned()))
        #expect(decoded.encodedSnapshot() == snapshot)
        return decoded
    }

    /// Applies the same random commands to both, and expects equal results.
    private static func expectEqualFuture(
        _ left: inout StateMachine,
        _ right: inout StateMachine,
        from clock: UInt64,
        seed: UInt64
    ) {
        var source = CommandSource(seed: seed)
        source.clock = clock
        for step in 0..<300 {
            source.clock += UInt64(source.random.below(step % 50 == 0 ? 100_000 : 3_000))
            left.at(source.clock)
            right.at(source.clock)
            let command = source.next()
            #expect(left.apply(command) == right.apply(command))
            #expect(left.digest == right.digest)
            let user = bytes("user-\(step % 3)")
            #expect(left.list(user).map(\.info) == right.list(user).map(\.info))
        }
        #expect(left.encodedSnapshot() == right.encodedSnapshot())
        #expect(right.fullCheck == [])
    }

    @Test("an empty machine is decoded as it was encoded")
    func empty() throws {
        _ = try Self.copy(of: StateMachine(seed: HashSeed(low: 1, high: 2)))
        _ = try Self.copy(of: .fresh())
    }

    @Test("a decoded machine continues like the encoded one", arguments: 0..<25)
    func future(seed: UInt64) throws {
        var (machine, clock) = StateMachine.random(seed: seed, steps: 40 + Int(seed) * 30)
        var decoded = try Self.copy(of: machine)
        Self.expectEqualFuture(&machine, &decoded, from: clock, seed: seed + 1_000)
    }

    @Test("a machine with unfinished timer work is decoded as it was encoded, at every stage")
    func carriedOver() throws {
        var machine = StateMachine.crowded(3_000)
        var stages = (moving: 0, removing: 0)
        machine.at(9_000)
        while let next = machine.nextDeadline, next <= machine.time {
            stages.moving += machine.records.wheel.pendingLevel > 0 ? 1 : 0
            stages.removing += machine.gauges.values < 3_000 ? 1 : 0
            var decoded = try Self.copy(of: machine)
            machine.at(9_000)
            decoded.at(9_000)
            #expect(decoded.encodedSnapshot() == machine.encodedSnapshot())
        }
        #expect(stages.moving >= 3)
        #expect(stages.removing >= 3)
        #expect(machine.gauges.values == 0)
    }

    @Test(
        "commands during unfinished timer work have the same results on a decoded machine",
        arguments: 0..<5
    )
    func carriedOverFuture(seed: UInt64) throws {
        var machine = StateMachine.crowded(1_500)
        for number in 0..<12 {
            _ = machine.apply(.create(login(number, "user-\(number % 3)", idle: 4_500)))
        }
        for _ in 0..<seed { machine.at(9_000) }
        machine.at(4_600)
        var decoded = try Self.copy(of: machine)
        Self.expectEqualFuture(&machine, &decoded, from: 9_000, seed: seed)
    }

    @Test("snapshots can have several sections, and timer lists longer than one run")
    func long() throws {
        var machine = StateMachine.crowded(9_000)
        for number in 0..<8 {
            let value = [UInt8](repeating: UInt8(number), count: 90_000)
            _ = machine.apply(.set(SetValue(key: key("big\(number)"), value: value[...])))
        }
        // Scattered free numbers.
        for number in stride(from: 0, to: 9_000, by: 7) {
            _ = machine.apply(.delete([key("k\(number)")]))
        }
        var encoder = SnapshotEncoder(machine)
        var sections: [[UInt8]] = []
        while let section = encoder.next() { sections.append(section) }
        #expect(encoder.next() == nil)
        #expect(sections.filter { $0[0] == SnapshotSection.records.rawValue }.count >= 3)
        var decoder = SnapshotDecoder()
        for section in sections { try decoder.append(section[...]) }
        let decoded = try decoder.finish()
        #expect(decoded.digest == machine.digest)
        #expect(decoded.encodedSnapshot() == sections.flatMap { $0 })
        #expect(decoded.fullCheck == [])
    }

    @Test("pieces of any size are decoded to the same machine", arguments: [1, 2, 7, 64, 1_000])
    func pieces(size: Int) throws {
        let machine = StateMachine.random(seed: 5, steps: 100).machine
        let snapshot = machine.encodedSnapshot()
        var decoder = SnapshotDecoder()
        var start = 0
        while start < snapshot.count {
            let end = min(start + size, snapshot.count)
            try decoder.append(snapshot[start..<end])
            start = end
        }
        let decoded = try decoder.finish()
        #expect(decoded.encodedSnapshot() == snapshot)
    }

    @Test("an encoder writes the state at its creation")
    func frozen() {
        var machine = StateMachine.random(seed: 6, steps: 400).machine
        let before = machine.encodedSnapshot()
        var encoder = SnapshotEncoder(machine)
        var bytes = encoder.next() ?? []
        for number in 0..<12 {
            _ = machine.apply(.revoke(RevokeSession(handle: handle(number))))
            _ = machine.apply(.delete([key("key-\(number)")]))
            _ = machine.apply(.set(SetValue(key: key("new-\(number)"), value: [1])))
        }
        while let section = encoder.next() { bytes += section }
        #expect(bytes == before)
        #expect(machine.encodedSnapshot() != before)
    }

    @Test("the longest key and the latest time are decoded as they were encoded")
    func extremes() throws {
        var machine = StateMachine.fresh()
        let longest = Key([UInt8](repeating: 7, count: KeyspaceLimits.keyBytes))
        _ = machine.apply(.set(SetValue(key: longest, value: [])))
        _ = machine.apply(.set(SetValue(key: Key([]), value: [])))
        let never = SetValue(key: key("z"), value: [], expiry: .to(.at(.latest)))
        _ = machine.apply(.set(never))
        _ = machine.apply(.create(login(1, "", idle: .max, lifetime: .max)))
        let decoded = try Self.copy(of: machine)
        #expect(decoded.get(longest) != nil)
        #expect(decoded.deadline(key("z")) == .latest)
        #expect(decoded.status(1) == .valid)
    }

    @Test("the largest record fits in a section that is almost full")
    func largestSection() throws {
        var machine = StateMachine.fresh()
        // Three bytes of header, two of key, three and one around: one under the target.
        let filling = [UInt8](repeating: 1, count: Limits.snapshotSectionBytes - 10)
        _ = machine.apply(.set(SetValue(key: key("ab"), value: filling[...])))
        let longest = Key([UInt8](repeating: 7, count: KeyspaceLimits.keyBytes))
        let most = [UInt8](repeating: 2, count: KeyspaceLimits.valueBytes)
        let never = ExpiryChange.to(.at(.latest))
        _ = machine.apply(.set(SetValue(key: longest, value: most[...], expiry: never)))
        var encoder = SnapshotEncoder(machine)
        var decoder = SnapshotDecoder()
        var longestSection = 0
        while let section = encoder.next() {
            longestSection = max(longestSection, section.count - SnapshotFormat.frameBytes)
            try decoder.append(section[...])
        }
        #expect(longestSection > Limits.snapshotSectionBytes + KeyspaceLimits.valueBytes)
        #expect(longestSection <= Limits.sectionBytesMax)
        let decoded = try decoder.finish()
        #expect(decoded.digest == machine.digest)
        #expect(decoded.get(longest)?.count == KeyspaceLimits.valueBytes)
    }
}
