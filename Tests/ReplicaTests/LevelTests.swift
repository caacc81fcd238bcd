// Tests the cluster level of a group: its log contains nothing that a member does not support.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import Testing

@testable import StateMachine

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

    private static func pass(_ group: inout Group, ticks: Int = 15) {
        group.tickAll(count: ticks)
        group.settle()
    }

    /// Returns a group at level 3, whose members all meet an older release at the last node.
    private static func outdated() -> (group: Group, leader: NodeID, old: NodeID) {
        var group = Group(level: .third)
        let old = group.ids[2]
        group.crash(old)
        for id in group.ids.prefix(2) {
            group.turn(id) { replica, _ in replica.setLevel(.first, of: old) }
        }
        let leader = group.elect()
        return (group, leader, old)
    }

    @Test("below the floor, requests wait, and no entry is logged while an older member connects")
    func belowFloor() {
        var (group, leader, _) = Self.outdated()
        Self.pass(&group)
        let last = group[leader].raft.log.last
        let tokens = group.submit([.write(store("a")), .read], at: leader)
        let follower = group.ids[0] == leader ? group.ids[1] : group.ids[0]
        group.turn(leader) { replica, _ in
            let nobody = Requester(user: [], address: [])
            let isQueued = replica.report([SessionEvent(.backupTaken, of: [], by: nobody)])
            #expect(!isQueued)
        }
        Self.pass(&group, ticks: 40)
        #expect(group.answers.words(tokens) == [.noLeader, .noLeader])
        #expect(!group[follower].readsAtFollower)
        #expect(group[leader].raft.log.last == last && group[leader].machine.level == .third)
    }

    @Test("a leader raises its group to the floor although a node is down, and then serves")
    func floor() {
        var (group, leader, old) = Self.outdated()
        Self.pass(&group)
        let tokens = group.submit([.write(store("a")), .read], at: leader)
        group.turn(leader) { replica, _ in replica.setLevel(nil, of: old) }
        group.settle()
        #expect(group.answers.words(tokens) == [.applied, .readable])
        group.restart(old)
        group.rest()
        expectEqualMachines(&group)
        #expect(Self.levels(group) == [.floor, .floor, .floor])
    }

    @Test("a due rise waits for all members, and is followed by a snapshot")
    func rise() {
        var (group, leader) = Self.group()
        Self.greet(&group, leader, [.latest, .latest])
        Self.pass(&group)
        #expect(Self.levels(group) == [.floor, .floor, .floor])
        for levels in [[.latest, nil], [.floor, .latest], [.latest, .latest]] as [[ClusterLevel?]] {
            #expect(Self.levels(group) == [.floor, .floor, .floor])
            Self.greet(&group, leader, levels)
            group.turn(leader) { replica, _ in replica.isRiseDue = true }
            Self.pass(&group)
        }
        #expect(Self.levels(group) == [.latest, .latest, .latest])
        for member in group.members { #expect(group.decoded(member.snapshot)?.level == .latest) }
    }

    @Test("a write in the old format is applied with the limit that 0.3.0 has given it")
    func limitedOldCall() throws {
        var reader = ByteReader([0, 0, 0, 1, 97, 1, 49])
        let old = Command.oldCall(try OldCall(tag: 32, from: &reader))
        let commands = [0, 1_000].map { Command.limited(old, GrowthLimit(added: $0)) }
        let decoded = EntryPayload.decode(EntryPayload.encode(time: .zero, commands)[...])
        var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .fourth)
        let outcomes = decoded.commands.map { machine.apply($0) }
        #expect(outcomes == [.refused(.noMemory), .reply(.ok)])
    }

    @Test("a leader logs no entry that cannot be decoded")
    func unreadable() {
        var (group, leader) = Self.group()
        let last = group[leader].raft.log.last
        let nobody = Requester(user: [], address: [])
        let token = group.submit(.write(.audited(store("a"), by: nobody)), at: leader)
        group.settle()
        if case .refused? = group.answers[token]?.answer {
        } else {
            Issue.record("the write was not refused")
        }
        #expect(group[leader].raft.log.last == last)
        #expect(group.write(store("a"), at: leader) == .reply(.ok))
    }

    @Test("an owner, and a save that names a mark, need the latest level")
    func newCalls() throws {
        var (group, leader) = Self.group()
        var save = try #require(Call(["SET", "a", "v"].map(bytes)))
        save.seenMark = .zero
        let attach = try #require(Call(["KEY.ATTACH", "a", "ann", "", "", ""].map(bytes)))
        var transaction = Transaction()
        try transaction.add(attach)
        for command in [.call(save), .call(attach), .transaction(transaction)] as [Command] {
            let id = ForwardID(sender: 1, number: 1, oldest: 1, lane: 0)
            let token = group.submit(.write(.forwarded(command, id)), at: leader)
            group.settle()
            if case .levelTooLow(needed: .latest)? = group.answers[token]?.answer { continue }
            Issue.record("\(command) was not refused")
        }
    }

    @Test("an application's logout is logged without its databases until the latest level")
    func logoutOfApplication() {
        var (group, leader) = Self.group()
        var revoke = RevokeSubject(subject: bytes("ann"))
        revoke.databases = DatabaseSet([3])
        let id = ForwardID(sender: 1, number: 1, oldest: 1, lane: 0)
        for command in [.revokeAll(revoke), .forwarded(.revokeAll(revoke), id)] as [Command] {
            #expect(command.level == .latest)
            #expect(group.write(command, at: leader) == .revoked(0))
        }
    }

    @Test("the level only rises if every member has a link and supports it")
    func raise() throws {
        var (group, leader) = Self.group()
        let followers = group.followers(of: leader)
        let lacking: [([ClusterLevel?], [NodeID])] = [
            ([nil, nil], followers), ([.latest, nil], [followers[1]]),
            ([.floor, .latest], [followers[0]]),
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
        #expect(Self.levels(group) == [.floor, .floor, .floor])
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.latest), at: leader) == .ok)
        expectEqualMachines(&group)
        #expect(Self.levels(group) == [.latest, .latest, .latest])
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

    @Test(
        "a new cluster begins with one entry, at the level that all members support",
        arguments: [
            (ClusterLevel?.some(.latest), ClusterLevel.latest), (.floor, .floor), (nil, .floor),
        ]
    )
    func newCluster(peer: ClusterLevel?, expected: ClusterLevel) {
        var group = Group(level: .first)
        for id in group.ids {
            group.turn(id) { [ids = group.ids] replica, _ in
                (replica.isNewCluster, replica.startsTogether) = (true, true)
                for other in ids { replica.setLevel(peer, of: other) }
            }
        }
        let leader = group.elect()
        Self.pass(&group)
        #expect(Self.levels(group) == [expected, expected, expected])
        for id in group.ids { #expect(group[id].isTogether == true) }
        #expect(group[leader].raft.log.last.index == LogIndex(2))
        #expect(group[leader].raft.snapshot.position == .origin, "no old entry needs to go")
    }

    @Test("a node stops before an entry of a higher level than it supports")
    func newerLevel() {
        var (group, leader) = Self.group()
        let old = group.followers(of: leader)[0]
        group.crash(old)
        group.restart(old, understanding: .floor)
        group.rest()
        // It reported another level before its restart.
        Self.greet(&group, leader, [.latest, .latest])
        #expect(group.write(.raiseLevel(.latest), at: leader) == .ok)
        group.tickAll(count: 5)
        group.settle()
        #expect(group.fenced[old] == .newerLevel(Group.id, .latest, supported: .floor))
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
        group.restart(old, understanding: .floor)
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
        #expect(group.fenced[old] == .newerLevel(Group.id, .latest, supported: .floor))
    }
}
