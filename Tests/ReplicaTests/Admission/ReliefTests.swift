// Tests that history gives way to logins, at the limit of a node and of an application alike.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateInvariants
import StateMachine
import Testing

@Suite("History gives way")
struct ReliefTests {
    private var group = Group(tuning: Tuning(parkingTicks: 30, pendingTicks: 60))
    private let leader: NodeID

    init() { leader = group.electAtLatestLevel() }

    private mutating func limit(to bytes: Int, isShare: Bool) throws {
        var table = ApplicationTable()
        try table.apply(.set(.init(name: "default", memoryBytesMax: bytes)))
        group.turn(leader) { replica, _ in
            if isShare {
                replica.quotas = table.quotas
            } else {
                replica.memoryLimit = MemoryLimit(bytes: bytes)
            }
        }
    }

    /// Sends some writes in each tick. Returns how many were refused.
    private mutating func send(_ commands: [Command]) -> Int {
        var tokens: [RequestToken] = []
        for start in stride(from: 0, to: commands.count, by: 50) {
            tokens += group.submit(commands[start...].prefix(50).map { .write($0) }, at: leader)
            group.tickAll()
        }
        return tokens.count { token in
            guard case .applied(let outcome)? = group.answers[token]?.answer else { return true }
            return outcome == .refused(.quotaReached)
        }
    }

    @Test("the oldest tombstones go, but only if memory is short", arguments: [false, true])
    mutating func tombstones(isShare: Bool) throws {
        for part in [0..<1_500, 1_500..<3_000] {
            #expect(send(part.flatMap { [login($0), logout($0)] }) == 0)
            group.advance(by: hours(1))
        }
        try limit(to: 2_000_000, isShare: isShare)
        #expect(send([login(3_000)]) == 0)
        #expect(group[leader].trimmedCount == 0)
        try limit(to: 600_000, isShare: isShare)
        group.tickAll(count: 3)
        #expect(send((3_001..<3_800).map { login($0) }) == 0)
        let machine = group[leader].machine
        let gone = (0..<3_000).filter { machine.status($0) == .unknown }
        #expect(gone.count == group[leader].trimmedCount)
        #expect(gone.count > 500)
        #expect(gone.count { $0 >= 1_500 } < gone.count / 10)
        #expect(machine.checkInvariants() == [])
        expectEqualMachines(&group)
    }

    @Test("a full store whose tombstones must stay logs nothing", arguments: [false, true])
    mutating func protected(isShare: Bool) throws {
        _ = send((0..<1_000).flatMap { [login($0), logout($0)] })
        try limit(to: 120_000, isShare: isShare)
        group.tickAll(count: 10)
        let last = group[leader].raft.log.last
        group.tickAll(count: 20)
        #expect(send([login(1_000)]) == 1)
        #expect(group[leader].raft.log.last == last)
        // No write has advanced the state's clock meanwhile.
        group.advance(by: hours(1))
        group.tickAll(count: 20)
        #expect(send([login(1_000)]) == 0)
    }

    @Test("the marks of an import do not fill a share")
    mutating func marks() throws {
        _ = send([redis("IMPORT.BEGIN")])
        try limit(to: 100_000, isShare: true)
        #expect(send((0..<4_000).flatMap { [store("s:\($0)"), redis("DEL", "s:\($0)")] }) == 0)
    }

    @Test("at the limit, sessions can still be locked, within a bound", arguments: [false, true])
    mutating func locks(isShare: Bool) throws {
        func set(_ key: some CustomStringConvertible, _ options: String...) throws -> Command {
            let words = ["SET", "\(key)", String(repeating: "x", count: 400)] + options
            return .call(try #require(Call(words.map(bytes))))
        }
        #expect(send([try set(0)]) == 0)
        try limit(to: 1, isShare: isShare)
        #expect(send([try set(1, "NX", "PX", "30000"), try set(2, "EX", "10", "nx")]) == 0)
        #expect(send([try set("a_LOCK", "NX"), try set("a:lock", "NX", "EX", "7200")]) == 0)
        let others = [try set(3, "NX"), try set(4, "EX", "10"), try set(5, "NX", "EX", "7200")]
        #expect(send(others) == 3)
        #expect(send(try (6..<6_000).map { try set($0, "NX", "EX", "600") }) > 1_000)
        #expect(group[leader].machine.memoryBytes < 2_400_000)
    }

    @Test("at a full share, only a short script can be loaded")
    mutating func scripts() throws {
        try limit(to: 1, isShare: true)
        for (length, refused) in [(100, 0), (10_000, 1)] {
            var call = try #require(
                Call(
                    ["SCRIPT.OF", "\(length)", String(repeating: "x", count: length), "\0"].map(
                        bytes
                    )
                )
            )
            call.database = Database.scripts
            #expect(send([.call(call)]) == refused)
        }
    }
}
