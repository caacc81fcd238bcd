// Tests the writes that wait because the snapshots are behind.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite("Writes that wait for a snapshot")
struct SlowedWritesTests {
    private static let value = String(repeating: "v", count: 30_000)
    private var group = Group(tuning: Tuning(parkingTicks: 30, pendingTicks: 60))
    private let leader: NodeID
    private let save: [RequestToken]

    init() {
        leader = group.electAtLatestLevel()
        group.setLogRoom(0, at: leader)
        save = group.submit([.write(store("cart", Self.value))], at: leader, client: 1)
    }

    private mutating func send(_ commands: [Command], from client: UInt32) -> [AnswerWord?] {
        let tokens = group.submit(commands.map { .write($0) }, at: leader, client: client)
        group.settle()
        return group.answers.words(tokens)
    }

    private mutating func resume() {
        group.setLogRoom(2, at: leader)
        group.settle()
    }

    @Test("a save waits without an error, and small writes of other clients pass it")
    mutating func passing() {
        #expect(
            send([login(1), logout(1), store("a")], from: 2) == [.applied, .applied, .applied]
        )
        group.tickAll(count: 29)
        #expect(group.answers.words(save) == [nil])
        #expect(group[leader].isSlowed)
        resume()
        #expect(group.answers.words(save) == [.applied])
        #expect(!group[leader].isSlowed)
    }

    @Test("a write does not pass one of its own client")
    mutating func ownOrder() {
        #expect(send([store("lock")], from: 1) == [nil])
        resume()
        #expect(group[leader].machine.has("lock"))
    }

    @Test("a logout does not pass the save that would undo it", arguments: [false, true])
    mutating func sameKey(isFlush: Bool) {
        #expect(send([isFlush ? redis("FLUSHDB") : redis("DEL", "cart")], from: 2) == [nil])
        resume()
        #expect(group.answers.words(save) == [.applied])
        #expect(!group[leader].machine.has("cart"))
    }

    @Test("a flood of small writes waits too, and keeps no other client from passing")
    mutating func flood() {
        let writes = (0..<300).map { store("\($0)", String(Self.value.prefix(1_000))) }
        let passed = send(writes, from: 2).count { $0 == .applied }
        #expect(100..<150 ~= passed)
        group.tick(leader)
        #expect(send([store("b")], from: 2) == [nil])
        #expect(send([login(1)], from: 3) == [.applied])
        group.setLogRoom(-3, at: leader)
        #expect(send([login(2)], from: 3) == [nil])
    }

    @Test("a write ends at its time limit, or when its client gives up", arguments: [false, true])
    mutating func ended(isGivenUp: Bool) throws {
        if isGivenUp {
            group.turn(leader) { replica, effects in
                replica.dropParked(into: &effects) { _ in true }
            }
        } else {
            group.tickAll(count: 30)
        }
        resume()
        guard case .refused(let error)? = group.answers[save[0]]?.answer else {
            throw ErrorReply.syntax
        }
        #expect(error.code == (isGivenUp ? "UNAVAILABLE" : "OVERLOADED"))
        #expect(!group[leader].machine.has("cart"))
    }

    @Test("a pipeline that makes progress does not time out")
    mutating func pipeline() {
        let tokens = group.submit(
            (0..<9).map { .write(store("\($0)", Self.value)) },
            at: leader,
            client: 1
        )
        for _ in 0..<3 {
            group.tickAll(count: 20)
            group.turn(leader) { replica, _ in replica.memoryLimit?.permissions.logBytes = 1 }
            group.setLogRoom(0, at: leader)
        }
        #expect(group[leader].isSlowed)
        resume()
        #expect(group.answers.words(tokens).allSatisfy { $0 == .applied })
    }

    @Test("a follower whose snapshots are far behind takes no entries, and delays no commit")
    mutating func follower() {
        let slow = group.followers(of: leader)[0]
        let term = group[leader].raft.term
        group.setLogRoom(-2, at: slow)
        resume()
        for number in 0..<50 {
            #expect(send([store("\(number)")], from: 1) == [.applied])
            group.tickAll()
        }
        #expect(!group[slow].machine.has("21"))
        group.setLogRoom(0, at: slow)
        group.rest()
        #expect(group[slow].machine.has("49"))
        #expect(group[slow].raft.term == term)
    }

    @Test(
        "a follower that the majority needs continues until its host is full",
        arguments: [false, true]
    )
    mutating func neededFollower(isHostFull: Bool) {
        let followers = group.followers(of: leader)
        group.crash(followers[0])
        group.setLogRoom(-2, at: followers[1])
        group.turn(followers[1]) { replica, _ in
            replica.memoryLimit?.permissions.appends = isHostFull ? .never : .ifNeeded
        }
        resume()
        group.tickAll(count: 8)
        #expect(group.answers.words(save) == [isHostFull ? nil : .applied])
    }

    @Test("a follower catches up only by its allowance, unless no snapshot can raise that")
    mutating func catchingUp() {
        let follower = group.followers(of: leader)[0]
        group.isolate(follower)
        resume()
        group.heal()
        group.setLogRoom(1, at: follower)
        for isFreeing in [true, false] {
            group.turn(follower) { replica, _ in
                replica.memoryLimit?.permissions.catchUpBytes = 1_000
                replica.memoryLimit?.permissions.isFreeing = isFreeing
            }
            group.tickAll(count: 8)
            #expect((group[follower].applied < group[leader].applied) == isFreeing)
        }
    }

    @Test("a needed follower without memory still takes small writes")
    mutating func smallAppends() {
        let followers = group.followers(of: leader)
        group.crash(followers[0])
        group.setLogRoom(-2, at: followers[1])
        group.turn(followers[1]) { replica, _ in
            replica.memoryLimit?.permissions.appends = .never
            replica.memoryLimit?.permissions.smallAppendBytes = 1_000
        }
        let login = group.submit([.write(login(1))], at: leader, client: 2)
        group.tickAll(count: 8)
        #expect(group.answers.words(login + save) == [.applied, nil])
    }

    @Test(
        "while a needed follower has no memory, writes wait for their whole time limit",
        arguments: [5, 31]
    )
    mutating func fullFollower(ticks: Int) {
        neededFollower(isHostFull: true)
        group.tickAll(count: 10)
        let later = group.submit([.write(login(1))], at: leader, client: 2)
        group.tickAll(count: ticks)
        group.setLogRoom(2, at: group.followers(of: leader)[1])
        group.tickAll(count: 8)
        #expect(group.answers.words(later) != [nil])
        #expect((group[leader].machine.status(1) == .valid) == (ticks < 30))
    }
}
