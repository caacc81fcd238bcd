// Tests the cluster level of a group: its log contains nothing that a member does not support.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite("Cluster level")
struct LevelTests {
    /// Returns a group whose members have no links yet.
    private static func group() -> (group: Group, leader: NodeID) {
        var group = Group()
        let leader = group.elect()
        #expect(group.write(login(1), at: leader) != nil)
        return (group, leader)
    }

    /// Sets the levels that the other members support, for the leader.
    private static func greet(_ group: inout Group, _ leader: NodeID, _ levels: [ClusterLevel?]) {
        for (peer, level) in zip(group.followers(of: leader), levels) {
            group.turn(leader) { replica, _ in replica.setLevel(level, of: peer) }
        }
    }

    private static func levels(_ group: Group) -> [ClusterLevel] {
        group.ids.map { group[$0].machine.level }
    }

    @Test("Redis commands are logged in the old format until level 3, and invalid ones not at all")
    func formats() throws {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.latest, .latest])
        for level in [ClusterLevel.first, .second, .third] {
            if level > .first { #expect(group.write(.raiseLevel(level), at: leader) == .ok) }
            #expect(group.write(store("a", "\(level)"), at: leader) == .reply(.ok))
            let last = group[leader].raft.log.last.index
            guard case .command(let payload) = group[leader].raft.log[last].content else {
                Issue.record("the write is not the last entry")
                return
            }
            var entry = try EntryPayload(decoding: payload)
            #expect(try entry.next()?.level == (level == .third ? .third : .first))
            #expect(
                group.write(redis("SET", "a", "b", "EX"), at: leader) == .reply(RESPValue(.syntax))
            )
            #expect((group[leader].raft.log.last.index == last) == (level < .third))
            #expect(group[leader].machine.get(key("a")) == bytes("\(level)"))
        }
    }

    @Test("a command of level 4 is not logged at level 3, even if it was forwarded")
    func fourth() throws {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.third, .third])
        #expect(group.write(.raiseLevel(.third), at: leader) == .ok)
        var transaction = Transaction()
        for call in store("a").calls + redis("LLEN", "b").calls { try transaction.add(call) }
        let commands = [
            redis("IMPORT.DROP", "a", "own"), redis("RPUSH", "a", "1"), .transaction(transaction),
            .script(transaction, reply: []), .sessionKeys(.remove(SessionKeyRule(prefix: [1]))),
        ]
        let id = ForwardID(sender: 1, number: 1, oldest: 1, lane: 0)
        for command in commands + commands.map({ .forwarded($0, id) }) {
            let token = group.submit(.write(command), at: leader)
            group.settle()
            if case .levelTooLow(needed: .fourth)? = group.answers[token]?.answer { continue }
            Issue.record("\(command) was not refused")
        }
    }

    @Test("writes that wait for memory while the level rises stay readable for 0.3.0")
    func fullMemory() {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.fourth, .fourth])
        let value = String(repeating: "v", count: 2_000)
        group.write(store("old", value), at: leader)
        let bytes = group[leader].machine.memoryBytes + 100
        group.turn(leader) { replica, _ in replica.memoryLimit = MemoryLimit(bytes: bytes) }
        let writes = [.raiseLevel(.fourth), store("new", value), store("old", value)]
        let tokens = group.submit(writes.map { .write($0) }, at: leader)
        group.settle()
        #expect(group.answers.words(tokens) == [.applied, .applied, .applied])
        let log = group[leader].raft.log
        let commands = log.slice(after: log.base.index, through: log.last.index).flatMap {
            entry -> [Command] in
            if case .command(let payload) = entry.content {
                EntryPayload.decode(payload).commands
            } else {
                []
            }
        }
        #expect(commands.count { if case .oldCall = $0 { true } else { false } } == 3)
    }

    @Test("a write in the old format is applied with the limit that 0.3.0 has given it")
    func limitedOldCall() throws {
        let old = Command.oldCall(try #require(try OldCall(store("a", "1").calls[0])))
        let commands = [0, 1_000].map { Command.limited(old, GrowthLimit(added: $0)) }
        let decoded = EntryPayload.decode(EntryPayload.encode(time: .zero, commands)[...])
        var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .fourth)
        let outcomes = decoded.commands.map { machine.apply($0) }
        #expect(outcomes == [.refused(.noMemory), .reply(.ok)])
    }

    @Test("a leader logs no entry that cannot be decoded, or that is above the level")
    func unreadable() {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.third, .third])
        #expect(group.write(.raiseLevel(.third), at: leader) == .ok)
        let last = group[leader].raft.log.last
        let nobody = Requester(user: [], address: [])
        let token = group.submit(.write(.audited(store("a"), by: nobody)), at: leader)
        group.turn(leader) { replica, _ in
            _ = replica.report([SessionEvent(.backupTaken, of: [], by: nobody)])
        }
        group.settle()
        if case .refused? = group.answers[token]?.answer {
        } else {
            Issue.record("the write was not refused")
        }
        #expect(group[leader].raft.log.last == last)
        #expect(group.write(store("a"), at: leader) == .reply(.ok))
    }

    @Test("APPEND needs level 3")
    func append() throws {
        var (group, leader) = Self.group()
        let refused = group.submit(.write(redis("APPEND", "a", "x")), at: leader)
        group.settle()
        guard case .levelTooLow(needed: .third)? = group.answers[refused]?.answer else {
            Issue.record("APPEND was not refused")
            return
        }
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.third), at: leader) == .ok)
        _ = group.submit(Array(repeating: .write(redis("APPEND", "a", "x")), count: 64), at: leader)
        group.settle()
        #expect(group[leader].machine.get(key("a"))?.count == 64)
    }

    @Test("the level only rises if every member has a link and supports it")
    func raise() throws {
        var (group, leader) = Self.group()
        let followers = group.followers(of: leader)
        let lacking: [([ClusterLevel?], [NodeID])] = [
            ([nil, nil], followers), ([.latest, nil], [followers[1]]),
            ([.first, .latest], [followers[0]]),
        ]
        for (levels, expected) in lacking {
            Self.greet(&group, leader, levels)
            let token = group.submit(.write(.raiseLevel(.latest)), at: leader)
            group.settle()
            guard case .levelUnsupported(let nodes)? = group.answers[token]?.answer else {
                Issue.record("raised with \(levels)")
                return
            }
            #expect(nodes == expected)
        }
        #expect(Self.levels(group) == [.first, .first, .first])
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.latest), at: leader) == .ok)
        expectEqualMachines(&group)
        #expect(Self.levels(group) == [.latest, .latest, .latest])
    }

    @Test(
        "at the first level the log omits the requesting user, so that old members can read it"
    )
    func askers() {
        var (group, leader) = Self.group()
        let requester = Requester(user: Array("root".utf8), address: Array("192.0.2.7".utf8))
        func set(_ revision: UInt64) -> Command {
            .audited(.setPolicy(SessionPolicy(name: [1], revision: revision)), by: requester)
        }
        func events() -> [SessionEvent] {
            group[leader].machine.eventBatch(after: nil, limit: 100, .all)?.events
                .filter { !$0.kind.isSessionEvent } ?? []
        }
        #expect(group.write(set(1), at: leader) == .ok)
        #expect(group[leader].machine.policyList.count == 1 && events().isEmpty)
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.audited(.raiseLevel(.latest), by: requester), at: leader) == .ok)
        #expect(group.write(set(2), at: leader) == .ok)
        #expect(events().map(\.kind) == [.levelRaised, .policySet])
        expectEqualMachines(&group)
    }

    @Test("a membership change is logged as an event if it starts")
    func members() {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.latest), at: leader) == .ok)
        let requester = Requester(user: Array("root".utf8), address: [])
        let removed = group.followers(of: leader)[0]
        for id in [NodeID(99), removed] {
            let event = SessionEvent(.memberRemoved, of: [UInt8(id.rawValue)], by: requester)
            group.turn(leader) { replica, _ in
                replica.changeMembership(.remove(id), ChangeToken(rawValue: 1), reporting: event)
            }
            group.settle()
        }
        let events =
            group[leader].machine.eventBatch(after: nil, limit: 100, .all)?.events ?? []
        let found = events.filter { $0.kind == .memberRemoved }
        #expect(found.map(\.subject) == [[UInt8(removed.rawValue)]])
        #expect(found.map(\.actor) == [requester.user])
    }

    @Test("the level does not exceed the one that the leader supports")
    func unknownLevel() {
        var (group, leader) = Self.group()
        let next = ClusterLevel(rawValue: ClusterLevel.latest.rawValue + 1)
        Self.greet(&group, leader, [next, next])
        let token = group.submit(.write(.raiseLevel(next)), at: leader)
        group.settle()
        #expect(group.answers.words([token]) == [.levelUnsupported])
    }

    @Test("a leader limits the level until its own removal is committed")
    func leavingLeader() {
        var (group, leader) = Self.group()
        let next = ClusterLevel(rawValue: ClusterLevel.latest.rawValue + 1)
        Self.greet(&group, leader, [next, next])
        group.turn(leader) { replica, _ in
            replica.changeMembership(.remove(leader), ChangeToken(rawValue: 1))
        }
        while group[leader].raft.membership.members.count == 3, group.broken == nil {
            for id in group.ids { group.finishWork(id) }
            group.deliver(at: 0)
        }
        #expect(group[leader].isLeader)
        let token = group.submit(.write(.raiseLevel(next)), at: leader)
        group.settle()
        #expect(group.answers.words([token]) == [.levelUnsupported])
    }

    @Test("the level rises automatically in a new cluster, once all members are connected")
    func newCluster() {
        var group = Group()
        for id in group.ids { group.turn(id) { replica, _ in replica.isNewCluster = true } }
        let leader = group.elect()
        #expect(group.write(login(1), at: leader) != nil)
        #expect(Self.levels(group) == [.first, .first, .first])
        Self.greet(&group, leader, [.latest, .latest])
        group.tickAll(count: 5)
        group.settle()
        #expect(Self.levels(group) == [.latest, .latest, .latest])
        let last = group[leader].raft.log.last.index
        group.tickAll(count: 5)
        group.settle()
        #expect(group[leader].raft.log.last.index == last, "one entry is enough")
    }

    @Test("a new cluster with a node of level 2 starts there, and stays until it is raised")
    func mixedCluster() {
        var group = Group()
        for id in group.ids { group.turn(id) { replica, _ in replica.isNewCluster = true } }
        let leader = group.elect()
        for levels in [[ClusterLevel.second, .third], [.third, .third]] {
            Self.greet(&group, leader, levels)
            group.tickAll(count: 5)
            group.settle()
            #expect(Self.levels(group) == [.second, .second, .second])
        }
        let user = User(name: [97], role: .app, verifier: [1])
        #expect(group.write(.user(.add(user)), at: leader) == .ok)
        let second = Command.user(.password(of: user.name, .add([2])))
        let token = group.submit(.write(second), at: leader)
        group.settle()
        #expect(group.answers.words([token]) == [.levelTooLow])
        #expect(group.write(.raiseLevel(.third), at: leader) == .ok)
        #expect(group.write(second, at: leader) == .ok)
    }

    @Test(
        "a new cluster starts closed, unless it was open for a long time",
        arguments: [(isUsed: false, ticks: 400), (true, 0), (true, 400)]
    )
    func startsInProtectedMode(isUsed: Bool, ticks: Int) {
        var group = Group()
        for id in group.ids {
            group.turn(id) { replica, _ in
                replica.isNewCluster = true
                replica.startsInProtectedMode = true
            }
        }
        let leader = group.elect()
        if isUsed { #expect(group.write(login(1), at: leader) != nil) }
        group.tickAll(count: ticks)
        Self.greet(&group, leader, [.latest, .latest])
        group.tickAll(count: 5)
        group.settle()
        #expect(Self.levels(group) == [.latest, .latest, .latest])
        let isClosed = !isUsed || ticks == 0
        for id in group.ids { #expect(group[id].machine.isClosed == isClosed) }
    }

    @Test("a node stops before an entry of a higher level than it supports")
    func newerLevel() {
        var (group, leader) = Self.group()
        let old = group.followers(of: leader)[0]
        group.crash(old)
        group.restart(old, understanding: .first)
        group.rest()
        // It reported another level before its restart.
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.latest), at: leader) == .ok)
        group.tickAll(count: 5)
        group.settle()
        #expect(group.fenced[old] == .newerLevel(Group.id, .latest, supported: .first))
        group.restart(old)
        group.rest()
        expectEqualMachines(&group)
        #expect(Self.levels(group) == [.latest, .latest, .latest])
    }

    @Test("a node reports the higher level, not the unknown command that follows in the entry")
    func unknownCommandAfterNewerLevel() {
        var (group, leader) = Self.group()
        let old = group.followers(of: leader)[0]
        group.crash(old)
        group.restart(old, understanding: .first)
        group.rest()
        var commands = ByteWriter(capacity: 16)
        Command.raiseLevel(.latest).encode(into: &commands)
        commands.write(UInt8.max)
        let payload = EntryPayload.encode(
            time: .zero,
            count: 2,
            encodedCommands: commands.bytes[...]
        )
        let (term, last) = (group[leader].raft.term, group[leader].raft.log.last)
        let entry = Entry(term: term, index: last.index.next, content: .command(payload[...]))
        let request = AppendRequest(previous: last, entries: [entry], commit: entry.index)
        let message = Message(from: leader, to: old, term: term, body: .appendRequest(request))
        group.turn(old) { replica, _ in replica.receive(message, at: .zero) }
        #expect(group.fenced[old] == .newerLevel(Group.id, .latest, supported: .first))
    }
}
