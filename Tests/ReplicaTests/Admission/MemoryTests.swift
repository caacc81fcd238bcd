// Tests what a leader refuses before it logs a write, and how expensive entries share the turns.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite("Prices of writes")
struct MemoryTests {
    private static let value = String(repeating: "v", count: 100_000)
    private var group: Group
    private let leader: NodeID

    init() { self.init(pendingTicks: 60) }

    private init(pendingTicks: Int) {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: pendingTicks)
        tuning.stepsPerTurnMax = 1_000_000
        tuning.stepsPerCommandMax = 4_000_000
        group = Group(tuning: tuning)
        leader = group.electAtLatestLevel()
    }

    private var used: Int { group[leader].machine.memoryBytes }

    private mutating func limit(to bytes: Int) {
        group.turn(leader) { replica, _ in replica.memoryLimit = MemoryLimit(bytes: bytes) }
    }

    /// Submits writes in one turn, and returns their answers.
    private mutating func burst(_ commands: [Command]) -> [AnswerWord?] {
        let tokens = group.submit(commands.map { .write($0) }, at: leader)
        group.settle()
        return group.answers.words(tokens)
    }

    private func transaction(_ commands: [Command]) throws -> Command {
        var transaction = Transaction()
        for call in commands.flatMap(\.calls) { try transaction.add(call) }
        return .transaction(transaction)
    }

    @Test(
        "a burst stops at the limit, even if its source is not applied yet",
        arguments: [false, true]
    )
    mutating func copies(isSourceApplied: Bool) {
        limit(to: 4_000_000)
        if isSourceApplied { group.write(store("source", Self.value), at: leader) }
        let answers = burst(
            [store("source", Self.value)] + (0..<200).map { redis("COPY", "source", "\($0)") }
        )
        #expect(answers.allSatisfy { $0 == .applied || $0 == .noMemory })
        #expect(used <= 4_000_000 + 110_000)
        #expect(used >= (isSourceApplied ? 4_000_000 : 100_000))
        expectEqualMachines(&group)
    }

    @Test("a burst stops at its application's quota, and other databases and deletions go on")
    mutating func quota() throws {
        var table = ApplicationTable()
        let id = try table.apply(.add(.init(name: "shop", databases: [1], memoryBytesMax: 450_000)))
        let quotas = table.quotas
        group.turn(leader) { replica, _ in replica.quotas = quotas }
        func inShop(_ command: Command) -> Command {
            var call = command.calls[0]
            call.database = 1
            return .call(call)
        }
        // The source is not applied yet, so only the state machine can price the copies.
        let copies = (0..<50).map { redis("COPY", "source", "\($0)") }
        _ = burst(([store("source", Self.value)] + copies).map(inShop))
        #expect(group[leader].machine.keyspace.keyCounts[1] == 4)
        #expect(group[leader].machine.memoryBytes(of: table.scope(of: id)) <= 450_000)
        let last = group[leader].raft.log.last
        #expect(burst([inShop(store("more", Self.value))]) != [.applied])
        #expect(group[leader].raft.log.last == last, "the leader refuses first")
        #expect(
            burst([store("other", Self.value), inShop(redis("DEL", "0"))]) == [.applied, .applied]
        )
        #expect(burst([inShop(store("more", Self.value))]) == [.applied])
        #expect(group[leader].machine.keyspace.keyCounts[...1] == [1, 4])
        expectEqualMachines(&group)
    }

    @Test("a burst below the limit waits for its turn, and is not refused")
    mutating func belowLimit() {
        limit(to: 32_000_000)
        let tokens = group.submit(
            (0..<300).map { .write(redis("SETRANGE", "\($0)", "99999", "x")) },
            at: leader
        )
        #expect(group[leader].memoryUse.data < 10_000_000)
        group.settle()
        #expect(group.answers.words(tokens).allSatisfy { $0 == .applied })
        #expect(group[leader].memoryUse.data == used)
    }

    @Test("expensive writes are logged a few at a time, or refused", arguments: [false, true])
    mutating func pacing(isOverdue: Bool) {
        self = Self(pendingTicks: 12)
        group.write(redis("SETRANGE", "big", "999999", "x"), at: leader)
        let writes = (0..<100).map { redis("SETRANGE", "big", "\($0)", "y") } + [redis("DEL", "a")]
        let tokens = group.submit(writes.map { .write($0) }, at: leader)
        group.tick(leader, count: isOverdue ? 3 : 2)
        group.settle()
        let answers = group.answers.words(tokens)
        let refused = answers.count { $0 == .overloaded }
        #expect(isOverdue ? (50..<100).contains(refused) : refused == 0)
        #expect(answers.last == .applied && answers.count { $0 == .applied } == 101 - refused)
        expectEqualMachines(&group)
    }

    @Test("at the limit, a short script can still be loaded")
    mutating func scriptAtLimit() throws {
        limit(to: 1)
        let loads = try ["return 1", Self.value].map { text in
            var call = try #require(Call(["SCRIPT", "\(text.count)", text].map(bytes)))
            call.database = Database.scripts
            return Command.call(call)
        }
        #expect(burst(loads) == [.applied, .noMemory])
    }

    @Test("at the limit, writes that grow nothing succeed")
    mutating func atLimit() throws {
        func set(_ value: String) -> Command {
            let field = SessionField(name: bytes("cart"), value: bytes(value))
            return .setFields(SetFields(id: HashedID(handle(1), secret(1)), fields: [field]))
        }
        _ = burst([login(1), set("123"), store("a", "123"), redis("HSET", "h", "f", "123")])
        limit(to: 1)
        let save = try transaction([redis("DEL", "h"), redis("HSET", "h", "f", "456")])
        let same = [set("456"), store("a", "456"), store("a", "789"), redis("INCR", "a"), save]
        #expect(burst(same).allSatisfy { $0 == .applied })
        let more = [
            set("4567"), store("a", "4567"), store("b"), redis("HSET", "h", "g", ""), login(2),
        ]
        #expect(burst(more).allSatisfy { $0 == .noMemory })
        // Only the state machine sees that the key is gone when the SET runs.
        #expect(burst([redis("RENAME", "a", "b"), store("a", "123")]) == [.applied, .noMemory])
        expectEqualMachines(&group)
    }

    @Test("an import ends when its marks have no room, and no deletion is refused")
    mutating func marks() {
        limit(to: 80_000)
        _ = burst([redis("IMPORT.BEGIN")])
        #expect(burst((0..<2_000).map { redis("DEL", "key-\($0)") }).allSatisfy { $0 == .applied })
        #expect(used <= 90_000)
        let put = redis("IMPORT.PUT", "key-1999", "string", "-1", "0", "1", "v")
        limit(to: 1_000_000)
        #expect(group.write(put, at: leader) == .reply(RESPValue(.importEnded)))
    }

    @Test("a full memory ends an import only if its marks have a share", arguments: [1, 40])
    mutating func marksAtLimit(count: Int) {
        _ = burst([store("data", Self.value), redis("IMPORT.BEGIN")])
        _ = burst((0..<count).map { redis("DEL", "\($0)" + Self.value.prefix(1_000)) })
        // No write arrives here: the refused logins may belong to other groups.
        limit(to: used)
        group.settle()
        #expect(burst([login(1)]) == [count == 1 ? .noMemory : .applied])
        let isRunning = group.write(redis("IMPORT.END"), at: leader) == .reply(.integer(1))
        #expect(isRunning == (count == 1))
    }

    @Test("a logout far above the limit ends no import that has few marks")
    mutating func fewMarks() {
        _ = burst([store("data", String(repeating: "v", count: 900_000)), redis("IMPORT.BEGIN")])
        limit(to: used * 3 / 4)
        #expect(burst([redis("DEL", "key")]) == [.applied])
        #expect(group.write(redis("IMPORT.END"), at: leader) == .reply(.integer(1)))
    }

    @Test("an import whose copies fill the memory goes on")
    mutating func copiesAtLimit() {
        _ = burst([redis("IMPORT.BEGIN")])
        _ = burst(
            (0..<200).map {
                redis("IMPORT.COPY", "\($0)", "string", "-1", "0", "1", "absent", "", "v")
            }
        )
        #expect(group[leader].machine.keyspace.keyCounts[0] == 200)
        limit(to: used)
        group.settle()
        #expect(group.write(redis("IMPORT.END"), at: leader) == .reply(.integer(1)))
    }

    @Test(
        "a write that fits is not refused because it depends on a pending one",
        arguments: [1, 4]
    )
    mutating func dependent(megabytes: Int) throws {
        limit(to: megabytes * 1_000_000)
        group.write(store("k", Self.value), at: leader)
        for writes in [
            [redis("COPY", "k", "a"), redis("COPY", "a", "b")],
            [redis("DEL", "k"), store("k", Self.value)],
            [redis("RENAME", "a", "c"), try transaction([redis("COPY", "c", "d")])],
        ] {
            #expect(burst(writes) == [.applied, .applied])
        }
    }

    @Test("a transaction beyond the budget is not logged", arguments: [0, 14_000])
    mutating func budget(afterReads count: Int) throws {
        let last = group[leader].raft.log.last
        let creates = try transaction(
            (0..<count).map { _ in redis("EXISTS", "a", "b", "c", "d") }
                + (0..<2_000).map { redis("SETRANGE", "\($0)", "1048575", "x") }
        )
        let token = group.submit(.write(creates), at: leader)
        group.settle()
        guard case .refused(let error)? = group.answers[token]?.answer else {
            throw ErrorReply.syntax
        }
        #expect(error.code == "EXECABORT")
        #expect(group[leader].raft.log.last == last)
    }

    @Test("a transaction of many arguments keeps its place, and its price in memory")
    mutating func quoted() throws {
        let stores = try transaction((0..<6_000).map { store("\($0)", "first") })
        #expect(burst([stores, store("0", "later")]) == [.applied, .applied])
        #expect(group[leader].machine.get(key("0")) == bytes("later"))
        limit(to: 1)
        let more = try transaction((1...6_000).map { store("\($0)", "other") })
        let last = group[leader].raft.log.last
        #expect(burst([more]) == [.noMemory])
        #expect(group[leader].raft.log.last == last)
        #expect(burst([stores]) == [.applied])
    }

    @Test("an expensive entry takes several turns")
    mutating func split() {
        group.write(store("a", Self.value), at: leader)
        let tokens = group.submit(
            (0..<100).map { _ in .write(redis("APPEND", "a", "x")) },
            at: leader
        )
        group.settle()
        #expect(group.answers.words(tokens).allSatisfy { $0 == .applied })
        #expect(group[leader].machine.get(key("a"))?.count == 100_100)
        #expect(group.answersPerTurnMax == 2)
        // These are not priced in the state, so only their counted steps end a turn.
        _ = burst(Array(repeating: store("b", String(Self.value.prefix(10_000))), count: 100))
        #expect(1_000_000..<1_200_000 ~= group.stepsPerTurnMax)
        expectEqualMachines(&group)
    }

    @Test("a turn counts what a write reads", arguments: ["SDIFFSTORE d a a", "SINTERSTORE d a b"])
    mutating func reading(line: String) throws {
        _ = burst(
            (0..<100).flatMap { [redis("SADD", "a", "\($0)"), redis("SADD", "b", "b\($0)")] }
        )
        let write = Command.call(try #require(Call(bytes(line).split(separator: 0x20))))
        for command in [write, try transaction([write])] {
            group.answersPerTurnMax = 0
            #expect(burst(Array(repeating: command, count: 20)).allSatisfy { $0 == .applied })
            #expect(group.answersPerTurnMax <= 2)
        }
    }

    @Test("a turn counts the pricing of a write that the state machine refuses")
    mutating func pricedAndRefused() throws {
        let call = try #require(Call((["SADD", "a"] + (0..<500).map { "\($0)" }).map(bytes)))
        let answers = burst(
            Array(repeating: .limited(.call(call), GrowthLimit(added: 0)), count: 20)
        )
        #expect(answers.allSatisfy { $0 == .noMemory })
        #expect(group.answersPerTurnMax <= 2)
    }

    @Test("at the limit, a leader takes several turns to refuse writes that are hard to price")
    mutating func refusals() {
        _ = burst((0..<64).map { login(7 * $0) })
        limit(to: 1)
        var change = ChangeSubject(subject: bytes("user-0"))
        change.fields = (0..<128).map { SessionField(name: bytes("\($0)"), value: []) }
        group.answersPerTurnMax = 0
        let answers = burst(Array(repeating: .changeSubject(change), count: 5))
        #expect(answers.allSatisfy { $0 == .noMemory })
        #expect(group.answersPerTurnMax <= 2)
    }

    @Test("a long command runs outside the turns, and the writes after it wait")
    mutating func long() throws {
        group.write(store("a", Self.value), at: leader)
        let appends = try transaction((0..<100).map { _ in redis("APPEND", "a", "x") })
        #expect(burst([appends, redis("APPEND", "a", "y")]) == [.applied, .applied])
        #expect(group[leader].machine.get(key("a"))?.suffix(2) == bytes("xy"))
        #expect(group.stepsPerTurnMax < 1_000_000)
        expectEqualMachines(&group)
    }

    @Test("a full store refuses logins, and forgets no logout")
    mutating func logouts() throws {
        let rule = SessionKeyRule(prefix: Array("s:".utf8))
        group.write(.sessionKeys(.add(rule, seed: HashSeed(low: 1, high: 2))), at: leader)
        limit(to: 100_000)
        var logins = 0
        for round in 0..<200 {
            let names = (0..<20).map { "s:\(round):\($0)" }
            logins += burst(names.map { store($0) }).count { $0 == .applied }
            try #require(burst(names.map { redis("DEL", $0) }).allSatisfy { $0 == .applied })
        }
        #expect(1_000..<4_000 ~= logins && used <= 110_000)
        #expect(group[leader].machine.keyspace.sessionKeys.markCount == logins)
        expectEqualMachines(&group)
    }

    @Test("a follower keeps only the start of a huge reply, and never gives that to a repeat")
    func unanswered() throws {
        let calls =
            [store("a", Self.value)] + Array(repeating: redis("GET", "a"), count: 90) + [store("b")]
        let command = Command.forwarded(
            try transaction(calls),
            ForwardID(sender: 1, number: 1, oldest: 1, lane: 0)
        )
        var (own, follower) = (group[leader].machine, group[leader].machine)
        let megabytes = [own.apply(command), follower.applyUnanswered(command)].map { outcome in
            if case .reply(let reply) = outcome { reply.size / 1_000_000 } else { 0 }
        }
        #expect(megabytes == [9, 4] && own.digest == follower.digest)
        let again = follower.apply(command)
        #expect(again == .refused(.forgotten))
    }

    @Test("a limit survives the log, and cannot be nested")
    func codec() throws {
        func decoded(_ command: Command) -> Command? {
            var writer = ByteWriter(capacity: 64)
            command.encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            return try? Command(from: &reader)
        }
        let id = ForwardID(sender: 1, number: 2, oldest: 1, lane: 0)
        let limited = Command.forwarded(store("a"), id).limited(to: GrowthLimit(added: 7))
        #expect(decoded(limited) == limited)
        #expect(decoded(.limited(.limited(store("a"), GrowthLimit()), GrowthLimit())) == nil)
    }
}
