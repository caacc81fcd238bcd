// Tests validations that must write first: a use that is due for logging, and an expiration that is
// not in the log yet. Also tests the time entries of an idle leader.

import Keyspace
import RaftCore
import Replica
import TestConditions
import Testing

@testable import StateMachine

@Suite
struct TouchTests {
    /// With an idle timeout of 160 s, a touch is due 10 s after the last one.
    private static let idle = Milliseconds.seconds(160)

    private static func groupWithSession() -> (group: Group, leader: NodeID) {
        var group = Group()
        let leader = group.elect()
        group.write(login(1, idle: idle), at: leader)
        return (group, leader)
    }

    /// The commands in the log entries after `start`.
    private static func commands(
        _ group: Group,
        after start: LogIndex,
        at id: NodeID
    ) throws -> [[Command]] {
        let log = group[id].raft.log
        var entries: [[Command]] = []
        var index = start.next
        while index <= log.last.index {
            if case .command(let payload) = log[index].content {
                var entry = try EntryPayload(decoding: payload)
                var commands: [Command] = []
                while let command = try entry.next() { commands.append(command) }
                entries.append(commands)
            }
            index = index.next
        }
        return entries
    }

    @Test("expiring keys cause one entry in two ticks, however many turns these have")
    func oneTimeEntryInAPeriod() {
        var (group, leader) = Self.groupWithSession()
        for number in 1...20 {
            group.write(redis("PSETEX", "\(number)", "\(number)", ""), at: leader)
        }
        let start = group[leader].raft.log.last.index
        for _ in 1...20 {
            group.advance(by: Milliseconds(1))
            _ = group.submit(.read, at: leader)
            group.settle()
        }
        #expect(group[leader].raft.log.last.index == start.next)
        group.tickAll(count: 2)
        #expect(group[leader].machine.gauges.values == 0)

        for number in 1...40 {
            group.write(redis("PSETEX", "\(number)", "\(100 * number)", ""), at: leader)
        }
        let second = group[leader].raft.log.last.index
        group.tickAll(count: 20)
        #expect(group[leader].raft.log.last.index.distance(from: second) == 10)
    }

    @Test(
        "a policy's interval spares touches, and no change of it ends a session early",
        arguments: [0, 30, 600] as [UInt16]
    )
    func interval(later: UInt16) {
        var group = Group()
        let leader = group.electAtLatestLevel()
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        policy.touchSeconds = 600
        group.write(.setPolicy(policy), at: leader)
        group.write(login(1, idle: Self.idle), at: leader)
        group.advance(by: .seconds(39))
        let machine = group[leader].machine
        #expect(machine.validate(proof(1), now: group.now).followUp == .answer)
        #expect(
            machine.validate(proof(1), now: group.now.advanced(by: .seconds(1))).followUp
                == .logTouch
        )
        (policy.revision, policy.touchSeconds) = (2, later)
        group.write(.setPolicy(policy), at: leader)
        #expect(
            group[leader].machine.session(handle(1))?.deadline
                == group.now.advanced(by: .seconds(161))
        )
        group.write(.touch([handle(1)]), at: leader)
        let span = Milliseconds.seconds(160 + UInt64(min(40, max(10, later))))
        #expect(group[leader].machine.session(handle(1))?.deadline == group.now.advanced(by: span))
    }

    @Test
    func aFreshUseIsAPureRead() throws {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(9))
        #expect(group.validate(1, at: leader) == .valid)
        // A validation without a touch never writes, however old the last use is.
        group.advance(by: .seconds(100))
        #expect(group.validate(1, .peek, at: leader) == .valid)
        #expect(group.validate(2, at: leader) == .unknown)
        #expect(group[leader].raft.log.last.index == start)
        #expect(group.broken == nil)
    }

    @Test
    func aValidateThatNeedsATouchIsAnsweredOnlyAfterTheTouchCommitted() throws {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(11))
        let token = group.submit(.validate(proof(1)), at: leader)
        while group[leader].raft.log.last.index == start, group.broken == nil {
            group.deliver(at: 0)
        }
        let entries = try Self.commands(group, after: start, at: leader)
        #expect(entries == [[.touch([handle(1)])]])
        #expect(group.answers[token] == nil)
        // The touch is in the leader's log and on its disk, which is not enough.
        group.sync(leader)
        while !group.network.isEmpty { group.deliver(at: 0) }
        #expect(group.answers[token] == nil)
        group.settle()
        let given = try #require(group.answers[token])
        #expect(given.answer.word == .validated)
        #expect(given.applied == start.next)
        #expect(given.machine?.session(handle(1))?.lastTouch == group.now)
        expectEqualMachines(&group)
    }

    @Test
    func manyValidatesOfOneSessionInOneTurnAreOneTouch() throws {
        var (group, leader) = Self.groupWithSession()
        group.write(login(2, idle: Self.idle), at: leader)
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(11))
        let numbers = [1, 2, 1, 1, 2, 1]
        let tokens = group.submit(numbers.map { .validate(proof($0)) }, at: leader)
        group.settle()
        let touch = Command.touch([handle(1), handle(2)].sorted())
        let entries = try Self.commands(group, after: start, at: leader)
        #expect(entries == [[touch]])
        #expect(group.answers.words(tokens) == Array(repeating: .validated, count: 6))
        expectEqualMachines(&group)
    }

    @Test
    func moreTouchesThanAnEntryTakesAreSeveralEntries() throws {
        var group = Group()
        let leader = group.elect()
        let count = ReplicaLimits.followUpsPerEntryMax + 1
        group.submit((0..<count).map { .write(login($0, idle: Self.idle)) }, at: leader)
        group.settle()
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(11))
        let tokens = group.submit((0..<count).map { .validate(proof($0)) }, at: leader)
        group.settle()
        #expect(group[leader].raft.log.last.index == start.advanced(by: 2))
        #expect(Set(group.answers.words(tokens)) == [.validated])
        expectEqualMachines(&group)
    }

    @Test
    func theTouchIsInOneEntryWithTheWritesOfItsTurn() throws {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(11))
        let tokens = group.submit([.validate(proof(1)), .write(store("a"))], at: leader)
        group.settle()
        #expect(group.answers.words(tokens) == [.validated, .applied])
        let flat = try Self.commands(group, after: start, at: leader).flatMap(\.self)
        #expect(flat.map(\.addsState) == [true, false] && flat.last == .touch([handle(1)]))
        expectEqualMachines(&group)
    }

    /// The worst case: no two sessions share a turn, so each touch is an entry of its own.
    @Test(.slow)
    func mostValidatesOfSessionsInUseWriteNothing() {
        var group = Group()
        let leader = group.elect()
        let count = 50
        for number in 0..<count {
            group.write(login(number, idle: .seconds(1_800)), at: leader)
        }
        let start = group[leader].raft.log.last.index
        var validates = 0
        // Five minutes, with one use of each session every two seconds.
        for _ in 0..<150 {
            for number in 0..<count {
                group.advance(by: Milliseconds(2_000 / UInt64(count)))
                if group.validate(number, at: leader) == .valid { validates += 1 }
            }
        }
        let entries = Int(group[leader].raft.log.last.index.distance(from: start))
        #expect(validates == 150 * count)
        let rate = entries * 1_000 / validates
        print("log entries for 1,000 validates, one every 2 s for a session: \(rate)")
        #expect(1...34 ~= rate)
        expectEqualMachines(&group)
    }

    @Test
    func anExpirationIsLoggedBeforeItIsReported() throws {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        let token = group.submit(.validate(proof(1)), at: leader)
        while let place = group.network.firstIndex(where: { $0.from == leader }) {
            group.deliver(at: place)
        }
        // The session expires while the barrier is being confirmed: then the log does not contain
        // it yet.
        group.advance(by: .seconds(171))
        group.deliver(at: 0)
        #expect(group[leader].raft.log.last.index > start)
        #expect(group[leader].machine.status(1) == .valid)
        #expect(group.answers[token] == nil)
        group.settle()
        let given = try #require(group.answers[token])
        #expect(given.answer.status == .expired)
        #expect(given.applied > start)
        let entries = try Self.commands(group, after: start, at: leader)
        // First only the time; then the use of the id after the expiration.
        #expect(entries.last == [.misuse([Misuse(handle: handle(1), kind: .afterEnd)])])
        #expect(entries.count > 1 && entries.dropLast().allSatisfy { $0.isEmpty })
        expectEqualMachines(&group)
    }

    /// By the log's time the device has proved its key recently, by the clock it has not: the log
    /// needs the time first, and then the use.
    @Test
    func aUseThatWaitedForTheTimeIsLoggedToo() throws {
        var group = Group()
        let leader = group.elect()
        var policy = SessionPolicy(name: bytes("web"), revision: 1)
        policy.binding.proofEvery = .seconds(600)
        policy.binding.action = .warn
        group.write(.setPolicy(policy), at: leader)
        guard case .create(var create) = login(1, idle: .seconds(1_800)) else { return }
        create.policy = policy.name
        create.key = secret(9)
        group.write(.create(create), at: leader)
        group.advance(by: .seconds(1_500))
        #expect(group.validate(1, at: leader) == .valid)
        let session = try #require(group[leader].machine.session(handle(1)))
        #expect(session.lastTouch == group.now)
        expectEqualMachines(&group)
    }

    @Test
    func anIdleLeaderLogsTheTimeOnceADeadlineHasPassed() throws {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(100))
        group.tickAll(count: 5)
        #expect(group[leader].raft.log.last.index == start)
        group.advance(by: .seconds(80))
        group.tickAll(count: 10)
        for id in group.ids { #expect(group[id].machine.status(1) == .expired) }
        // It is idle again: the next deadline is that of the tombstone.
        let end = group[leader].raft.log.last.index
        #expect(end > start)
        group.tickAll(count: 20)
        #expect(group[leader].raft.log.last.index == end)
        expectEqualMachines(&group)
    }

    @Test
    func onlyOneTimeEntryIsPending() {
        var (group, leader) = Self.groupWithSession()
        let start = group[leader].raft.log.last.index
        group.isolate(leader)
        group.advance(by: .seconds(180))
        for _ in 0..<8 { group.tick(leader) }
        #expect(group[leader].raft.log.last.index == start.next)
        #expect(group.broken == nil)
    }

    /// Proposals that were lost after the end of the present log must not delay it.
    @Test
    func aReelectedIdleLeaderStillLogsTheTime() {
        var (group, old) = Self.groupWithSession()
        group.isolate(old)
        for number in 0..<12 { group.submit(.write(store("lost-\(number)")), at: old) }
        let new = group.followers(of: old)[0]
        group.campaign(new)
        group.heal()
        group.tickAll(count: 3)
        group.crash(new)
        group.campaign(old)
        group.advance(by: .seconds(180))
        group.tickAll(count: 5)
        #expect(group[old].machine.status(1) == .expired)
        group.restart(new)
        expectEqualMachines(&group)
    }

    private static func groupWithDueTouch() -> (group: Group, leader: NodeID) {
        var (group, leader) = groupWithSession()
        group.advance(by: .seconds(11))
        group.turn(leader) { _, _ in }
        return (group, leader)
    }

    @Test
    func aTouchWhoseLeaderStepsDownGoesToTheNextLeader() {
        var (group, old) = Self.groupWithDueTouch()
        group.isolate(old)
        let token = group.submit(.validate(proof(1)), at: old)
        let new = group.followers(of: old)[0]
        group.campaign(new)
        group.write(logout(1), at: new)
        #expect(group.answers[token] == nil)
        group.heal()
        group.tickAll(count: 3)
        #expect(group.answers.words([token]) == [.redirect])
        #expect(group.validate(1, at: new) == .revoked)
        expectEqualMachines(&group)
    }

    @Test
    func aDueTouchNeedsNoBarrier() {
        var (group, leader) = Self.groupWithDueTouch()
        group.submit(.validate(proof(1)), at: leader)
        #expect(group.network.count == 2)
        #expect(
            group.network.allSatisfy { if case .appendRequest = $0.body { true } else { false } }
        )
    }

    @Test
    func aTouchWaitsForTheEntriesThatAreCommitted() throws {
        var (group, leader) = Self.groupWithDueTouch()
        group.submit(.write(logout(1)), at: leader)
        let start = group[leader].raft.log.last.index
        for id in group.ids {
            while let place = group.network.firstIndex(where: { $0.to != leader }) {
                group.deliver(at: place)
            }
            group.sync(id)
        }
        let acknowledgements = exchange(&group.network, with: [])
        let token = group.answers.ask(.validate(proof(1)), at: leader)
        group.turn(leader) { replica, effects in
            for message in acknowledgements { replica.receive(message, at: .zero) }
            replica.submit(.validate(proof(1)), token, into: &effects)
        }
        group.settle()
        #expect(group.answers[token]?.answer.status == .revoked)
        #expect(try !Self.commands(group, after: start, at: leader).contains([.touch([handle(1)])]))
    }
}
