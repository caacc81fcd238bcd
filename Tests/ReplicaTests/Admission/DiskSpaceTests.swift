// Tests which requests a leader refuses when its disk is nearly full or full, and which it still
// accepts.

import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct DiskSpaceTests {
    private static let idle = Milliseconds.seconds(160)

    /// Creates two sessions and a value, on a leader with this much free space.
    private static func group(_ space: SpaceLevel) -> (group: Group, leader: NodeID) {
        var group = Group()
        let leader = group.elect()
        for command in [login(1, idle: idle), login(2, idle: idle), store("a")] {
            #expect(group.write(command, at: leader) != nil)
        }
        group.turn(leader) { replica, _ in replica.space = space }
        return (group, leader)
    }

    private static let adding: [Command] = [login(3), store("b"), store("a", "another")]

    private static let lasting: [Command] = [
        logout(1),
        .renew(RenewSession(id: HashedID(handle(2), secret(2)), idle: nil, lifetime: hours(2))),
        .revokeAll(RevokeSubject(subject: bytes("user-2"))),
        .touch([handle(2)]), redis("GETEX", "a", "PERSIST"), redis("GETDEL", "a"),
        redis("DEL", "a"), redis("EXPIRE", "a", "3600"), redis("PERSIST", "a"),
        .time,
    ]

    @Test(
        "nearly full disk: commands that add to the state are refused, others accepted"
    )
    func low() {
        var (group, leader) = Self.group(.low)
        let refused = group.submit(Self.adding.map { .write($0) }, at: leader)
        let taken = group.submit(Self.lasting.map { .write($0) }, at: leader)
        group.settle()
        #expect(group.answers.words(refused) == [.noSpace, .noSpace, .noSpace])
        #expect(group.answers.words(taken) == taken.map { _ in .applied })
        #expect(group[leader].machine.status(3) == .unknown)
        #expect(group[leader].machine.status(1) == .revoked)
        expectEqualMachines(&group)
    }

    @Test(
        "full memory: commands that add to the state are refused, others accepted"
    )
    func memory() {
        var (group, leader) = Self.group(.ample)
        group.turn(leader) { replica, _ in
            replica.memoryLimit = MemoryLimit(bytes: 1, usedByOthers: 1)
        }
        let refused = group.submit(Self.adding.map { .write($0) }, at: leader)
        let taken = group.submit(Self.lasting.map { .write($0) }, at: leader)
        group.settle()
        #expect(group.answers.words(refused) == [.noMemory, .noMemory, .noMemory])
        #expect(group.answers.words(taken) == taken.map { _ in .applied })
        #expect(group[leader].machine.status(3) == .unknown)
        group.turn(leader) { replica, _ in replica.memoryLimit = nil }
        let again = group.submit(Self.adding.map { .write($0) }, at: leader)
        group.settle()
        #expect(group.answers.words(again) == again.map { _ in .applied })
        expectEqualMachines(&group)
    }

    @Test("nearly full disk: a use that is due for logging is logged")
    func lowUse() {
        var (group, leader) = Self.group(.low)
        let start = group[leader].raft.log.last.index
        group.advance(by: .seconds(11))
        #expect(group.validate(1, at: leader) == .valid)
        #expect(group[leader].raft.log.last.index == start.next)
    }

    @Test("full disk: no entry is proposed, and reads are answered")
    func exhausted() {
        var (group, leader) = Self.group(.exhausted)
        let start = group[leader].raft.log.last.index
        let commands = Self.adding + Self.lasting
        let refused = group.submit(commands.map { .write($0) }, at: leader)
        let read = group.submit([.read, .validate(proof(1))], at: leader)
        group.settle()
        #expect(group.answers.words(refused) == refused.map { _ in .noSpace })
        #expect(group.answers.words(read) == [.readable, .validated])
        // A use that must be logged before it is answered, and an expiration.
        group.advance(by: .seconds(11))
        let use = group.submit(.validate(proof(1)), at: leader)
        group.settle()
        group.advance(by: Self.idle)
        group.tickAll(count: 3)
        let end = group.submit(.validate(proof(1)), at: leader)
        group.settle()
        #expect(group.answers.words([use, end]) == [.noSpace, .noSpace])
        #expect(group[leader].raft.log.last.index == start)
        #expect(group[leader].isLeader)
        #expect(group.broken == nil)
    }

    @Test("full disk: the end of a session is reported, although the use cannot be logged")
    func ended() {
        var (group, leader) = Self.group(.ample)
        group.write(logout(1), at: leader)
        group.turn(leader) { replica, _ in replica.space = .exhausted }
        #expect(group.validate(1, at: leader) == .revoked)
        group.turn(leader) { replica, _ in replica.space = .ample }
        let start = group[leader].raft.log.last.index
        #expect(group.validate(1, at: leader) == .revoked)
        #expect(group[leader].raft.log.last.index == start.next)
    }

    @Test("full disk: a use whose warning cannot be logged is still accepted")
    func warned() {
        var group = Group()
        let leader = group.elect()
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        policy.binding.agent = .exact
        policy.binding.action = .warn
        group.write(.setPolicy(policy), at: leader)
        guard case .create(var create) = login(1, idle: Self.idle) else { return }
        create.agent = bytes("a browser")
        group.write(.create(create), at: leader)
        group.turn(leader) { replica, _ in replica.space = .exhausted }
        #expect(group.validate(1, at: leader) == .valid)
        group.advance(by: .seconds(11))
        let use = group.submit(.validate(proof(1)), at: leader)
        group.settle()
        #expect(group.answers.words([use]) == [.noSpace], "the use itself has to be logged")
    }

    @Test("all requests are accepted again when there is free space")
    func again() {
        var (group, leader) = Self.group(.exhausted)
        group.advance(by: Self.idle)
        group.advance(by: .seconds(20))
        group.tickAll(count: 3)
        #expect(group[leader].machine.status(1) == .valid)
        group.turn(leader) { replica, _ in replica.space = .ample }
        group.tickAll(count: 3)
        // The expiration that was due was logged automatically.
        #expect(group[leader].machine.status(1) == .expired)
        #expect(group.write(store("b"), at: leader) == .reply(.ok))
        expectEqualMachines(&group)
    }

    @Test("a follower stores everything it receives, however little free space it has")
    func follower() {
        var (group, leader) = Self.group(.ample)
        for follower in group.followers(of: leader) {
            group.turn(follower) { replica, _ in replica.space = .exhausted }
        }
        #expect(group.write(store("b"), at: leader) == .reply(.ok))
        expectEqualMachines(&group)
    }
}
