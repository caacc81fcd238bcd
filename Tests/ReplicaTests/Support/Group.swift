// A whole group in one value: replicas with their state machines, a network that the test can cut
// and reorder, disks that forget everything that was not synced, and one virtual time from which
// each node's clock is derived. Every turn checks the invariants of the core, that state machines
// that applied the same entries have the same digest, and the answers (`AnswerBook`). The same seed
// produces the same run.
//
// `GroupDisk.swift` contains the drivers' handling of disks and snapshots.

import Bytes
import Keyspace
import RaftCore
import RaftInvariants
import Replica
import StateInvariants
import StateMachine
import TestKit

/// One node with its disk.
struct GroupMember {
    var replica: Replica
    var isUp = true
    /// The data that survives a crash: the stored batches and the snapshot.
    var disk: MemoryDisk
    var snapshot: [UInt8]
    /// The batch that is being written.
    var writing: PersistBatch?
    /// The driver's other tasks, oldest first.
    var work: [DriverWork] = []
    /// The chunks received of a leader's snapshot.
    var incoming: [UInt8] = []
    /// Whether the last turn requested another one.
    var isUnfinished = false
    /// Requests whose lease had ended when their answer arrived.
    var again: [RequestToken] = []
    /// How far the node's time of day is ahead of `Group.now`.
    var ahead = Milliseconds.zero
    /// The time that has passed only for this node, by both of its clocks.
    var extra = Milliseconds.zero
    /// How much faster its monotonic clock is than true time, in permille.
    var drift = 0
    /// When the node was stopped (SIGSTOP), by its own clock: as if it had just read that clock.
    var pausedAt: Instant?
}

struct Group {
    static let id = GroupID(3)
    /// Virtual time between two ticks of one node.
    static let tick = Milliseconds(100)

    var members: [GroupMember] = []
    /// Stored, because unoptimized code copies each member to read its id.
    private(set) var ids: [NodeID] = []
    var network: [Message] = []
    var random: SeededRandom
    /// Cut links, as [from, to].
    var cuts: Set<[NodeID]> = []
    var disputes: [LogIndex] = []
    var now = MachineTime.testStart
    var agreement = HostsTime.Agreement.agreed
    /// The number of messages for subscribers, by node.
    var publications: [NodeID: Int] = [:]
    var answers = AnswerBook()
    /// The digest that all state machines must have after each entry.
    var digests: [LogIndex: StateDigest] = [:]
    var counts = Counts()
    /// Nodes whose state machine the test changed without the log, and the reasons for which some
    /// of them have stopped.
    var planted: Set<NodeID> = []
    var fenced: [NodeID: StopReason] = [:]
    /// The answers to membership changes.
    var changes: [ChangeAnswer] = []
    /// The latest membership that each node's driver has received.
    var membership: [NodeID: Membership] = [:]
    /// Whether the RESP layer checks the clock again after a read under a lease.
    var respLayer = RESPLayer.checksClock
    /// The percentage of snapshot chunks in which a bit flips in transit. Other messages have
    /// checksums of their own.
    var chunkDamage = 0
    /// The most steps that any state machine has taken in one turn.
    var stepsPerTurnMax = 0
    /// The most requests that any node has answered in one turn.
    var answersPerTurnMax = 0
    var failure: String?
    let firstLevel: ClusterLevel
    private(set) var tuning: Tuning
    let configure: @Sendable (inout RaftConfiguration) -> Void

    enum RESPLayer {
        case checksClock
        case ignoresClock
    }

    /// The number of events, for minimums in tests.
    struct Counts: Equatable {
        var cuts = 0
        var installs = 0
        var uselessInstalls = 0
        var damages = 0
        var attestations = 0
        var underLease = 0
        var late = 0

        static func += (left: inout Counts, right: Counts) {
            left.cuts += right.cuts
            left.installs += right.installs
            left.uselessInstalls += right.uselessInstalls
            left.damages += right.damages
            left.attestations += right.attestations
            left.underLease += right.underLease
            left.late += right.late
        }
    }

    /// Creates a group in which nodes 1 to `size` vote; `addOutsider` adds more nodes.
    init(
        size: Int = 3,
        seed: UInt64 = 1,
        level: ClusterLevel = .floor,
        tuning: Tuning = Tuning(parkingTicks: 30, pendingTicks: 60),
        noticesGaps: Bool = false,
        configure: @escaping @Sendable (inout RaftConfiguration) -> Void = { _ in }
    ) {
        random = SeededRandom(seed)
        (firstLevel, self.tuning) = (level, tuning)
        // Most tests let hours pass without ticks.
        if !noticesGaps { self.tuning.gapMilliseconds = .max }
        self.configure = configure
        let voters = (1...size).map { NodeID(UInt64($0)) }
        for id in voters { addMember(id, Membership(voters: voters), seed: seed) }
    }

    /// Adds a node that waits to be added to the group, with the next id.
    mutating func addOutsider() -> NodeID {
        let id = NodeID(UInt64(members.count + 1))
        addMember(id, .none, seed: random.next())
        return id
    }

    private mutating func addMember(_ id: NodeID, _ membership: Membership, seed: UInt64) {
        var configuration = RaftConfiguration(id: id, seed: seed &* 31 &+ id.rawValue)
        configure(&configuration)
        let disk = MemoryDisk(membership: membership)
        let machine = StateMachine(
            seed: HashSeed(low: 0x0706_0504, high: 0x0f0e_0d0c),
            level: firstLevel
        )
        // Each clock has its own start.
        let start = Instant(id.rawValue * 1_000_000_000)
        let raft = disk.restart(configuration, at: start)
        let replica = Replica(group: Self.id, raft: raft, machine: machine, tuning: tuning)
        ids.append(id)
        members.append(
            GroupMember(replica: replica, disk: disk, snapshot: machine.encodedSnapshot())
        )
    }

    subscript(id: NodeID) -> Replica { members[index(of: id)].replica }

    func index(of id: NodeID) -> Int { Int(id.rawValue) - 1 }

    var leader: NodeID? {
        members.filter { $0.isUp && $0.replica.isLeader }
            .max { $0.replica.raft.term < $1.replica.raft.term }?.replica.raft.id
    }

    func followers(of leader: NodeID) -> [NodeID] { ids.filter { $0 != leader } }

    /// The first failure, here or in the answers.
    var broken: String? { failure ?? answers.failure }

    /// A node's monotonic clock.
    func clock(of id: NodeID) -> Instant {
        let elapsed = now.duration(since: .testStart).count + members[index(of: id)].extra.count
        let speed = UInt64(1_000 + members[index(of: id)].drift)
        return Instant(id.rawValue * 1_000_000_000 + elapsed * 1_000 * speed)
    }

    /// What all hosts' clocks seem to show to a node.
    func hostsTime(at id: NodeID) -> HostsTime {
        let ahead = members[index(of: id)].ahead.adding(members[index(of: id)].extra)
        let time = HostTime(millisecondsSince1970: now.advanced(by: ahead).millisecondsSince1970)
        return HostsTime(agreement, time...time, own: time, at: clock(of: id))
    }

    // MARK: Turns

    /// Whether a node is running: it exists, and is neither down nor stopped.
    func isAwake(_ id: NodeID) -> Bool {
        guard members.indices.contains(index(of: id)) else { return false }
        return members[index(of: id)].isUp && members[index(of: id)].pausedAt == nil
    }

    /// Runs one turn of one node: passes its inputs, executes its effects and checks everything. A
    /// node that was stopped continues in the middle of its turn, with the time that it read
    /// before.
    mutating func turn(_ id: NodeID, _ inputs: (inout Replica, inout ReplicaEffects) -> Void) {
        let index = index(of: id)
        guard members[index].isUp, broken == nil else { return }
        let before = members[index].replica.raft
        let clock = members[index].pausedAt ?? clock(of: id)
        members[index].pausedAt = nil
        var effects = ReplicaEffects()
        inputs(&members[index].replica, &effects)
        for token in members[index].again {
            members[index].replica.submit(answers.request(token), token, into: &effects)
        }
        members[index].again = []
        let time = hostsTime(at: id)
        let steps = members[index].replica.machine.steps
        members[index].replica.endTurn(hostsTime: time, monotonicTime: clock, into: &effects)
        stepsPerTurnMax = max(stepsPerTurnMax, members[index].replica.machine.steps - steps)
        answersPerTurnMax = max(answersPerTurnMax, effects.answers.count)
        members[index].isUnfinished = effects.isUnfinished
        for command in effects.longCommands { members[index].work.append(.run(command)) }
        if effects.stop == nil { check(index, before: before) }
        carryOut(effects, at: index)
    }

    private mutating func carryOut(_ effects: ReplicaEffects, at index: Int) {
        if let reason = effects.stop { return stop(index, reason) }
        network.append(contentsOf: effects.send)
        publications[ids[index], default: 0] += effects.publications.count
        if let batch = effects.persist {
            if members[index].writing != nil { fail("two batches are written at the same time") }
            members[index].writing = batch
            if members[index].replica.isLeader { countAttestations(batch.entries) }
        }
        takeSnapshotEffects(effects, at: index)
        changes += effects.changes.map(\.answer)
        if let index = effects.dispute { disputes.append(index) }
        if let latest = effects.membership {
            membership[members[index].replica.raft.id] = latest
        }
        for (token, answer) in effects.answers { give(answer, token, at: index) }
    }

    /// Delivers an answer like the RESP layer: reads the state and then, if a lease replaces the
    /// quorum, the clock.
    private mutating func give(_ answer: Answer, _ token: RequestToken, at index: Int) {
        let replica = members[index].replica
        if let end = answer.lease {
            counts.underLease += 1
            if clock(of: replica.raft.id) >= end, respLayer == .checksClock {
                counts.late += 1
                members[index].again.append(token)
                return
            }
        }
        let given = Given(
            answer: answer,
            node: replica.raft.id,
            applied: replica.applied,
            machine: answer.isRead ? replica.machine : nil
        )
        answers.record(token, given)
    }

    private mutating func stop(_ index: Int, _ reason: StopReason) {
        let id = members[index].replica.raft.id
        switch reason {
        case .diverged where planted.contains(id), .memoryCorrupted where planted.contains(id):
            break
        case .newerLevel: break
        case .diverged, .memoryCorrupted, .violation, .undecodableEntry:
            return fail("node \(id.rawValue) stops: \(reason)")
        }
        fenced[id] = reason
        crash(id)
    }

    private mutating func check(_ index: Int, before: RaftNode) {
        let replica = members[index].replica
        if let broken = replica.raft.brokenInvariant() { fail("node \(index + 1): \(broken)") }
        if let broken = replica.raft.brokenTransition(from: before) {
            fail("node \(index + 1): \(broken)")
        }
        if replica.applied > replica.raft.commit { fail("node \(index + 1) applies too early") }
        let isWaiting = members[index].work.contains { if case .run = $0 { true } else { false } }
        if replica.applied < replica.raft.commit, !members[index].isUnfinished, !isWaiting,
            replica.hasState,
            !replica.isSlowed || replica.memoryLimit?.permissions.copiedBytes == .max
        {
            fail("node \(index + 1) applies too late")
        }
        checkDigest(index)
    }

    /// State machines that applied the same entries are equal.
    mutating func checkDigest(_ index: Int) {
        guard members[index].replica.hasState else { return }
        let replica = members[index].replica
        if planted.contains(replica.raft.id) || !replica.isBetweenEntries { return }
        let digest = replica.machine.digest
        if let known = digests.updateValue(digest, forKey: replica.applied), known != digest {
            fail("node \(index + 1): another state after entry \(replica.applied.rawValue)")
        }
    }

    private mutating func countAttestations(_ entries: [Entry]) {
        for entry in entries {
            guard case .command(let payload) = entry.content else { continue }
            guard var commands = try? EntryPayload(decoding: payload) else { continue }
            while let command = try? commands.next() {
                if case .attest = command { counts.attestations += 1 }
            }
        }
    }

    mutating func fail(_ message: String) {
        if failure == nil { failure = message }
    }

    // MARK: Requests

    /// Submits all requests in one turn.
    @discardableResult
    mutating func submit(_ requests: [Request], at id: NodeID, client: UInt32 = 0) -> [RequestToken]
    {
        let tokens = requests.map { answers.ask($0, at: id) }
        turn(id) { replica, effects in
            for (request, var token) in zip(requests, tokens) {
                token.client = client
                replica.submit(request, token, into: &effects)
            }
        }
        return tokens
    }

    @discardableResult
    mutating func submit(_ request: Request, at id: NodeID) -> RequestToken {
        let token = answers.ask(request, at: id)
        turn(id) { replica, effects in replica.submit(request, token, into: &effects) }
        return token
    }

    /// Submits a write and waits until it is complete.
    @discardableResult
    mutating func write(_ command: Command, at id: NodeID) -> Outcome? {
        let token = submit(.write(command), at: id)
        settle()
        return answers[token]?.answer.outcome
    }

    /// Validates a session and waits until nothing changes; `nil` if the read is not allowed.
    mutating func validate(
        _ number: Int,
        _ purpose: ValidatePurpose = .use,
        at id: NodeID
    ) -> StatusWord? {
        let token = submit(.validate(proof(number, purpose)), at: id)
        settle()
        return answers[token]?.answer.status
    }

    /// Requests a membership change and waits until nothing changes.
    mutating func change(_ change: MembershipChange, at id: NodeID) {
        turn(id) { replica, _ in
            replica.changeMembership(change, ChangeToken(rawValue: 1))
        }
        settle()
    }

    // MARK: Time

    mutating func advance(by duration: Milliseconds) { now = now.advanced(by: duration) }

    mutating func tick(_ id: NodeID, count: Int = 1) {
        for _ in 0..<count {
            guard isAwake(id) else { return }
            let clock = clock(of: id)
            turn(id) { replica, effects in replica.tick(at: clock, into: &effects) }
        }
    }

    /// Ticks all nodes, settling after each tick. If `standing`, the time of day does not advance:
    /// then the leader logs no time, and after a heartbeat all nodes have applied the same entries.
    mutating func tickAll(count: Int = 1, standing: Bool = false) {
        for _ in 0..<count {
            if !standing { advance(by: Self.tick) }
            for id in ids { tick(id) }
            settle()
        }
    }

    // MARK: Delivery

    /// Delivers the message at an index of the network, or loses it on a cut link.
    mutating func deliver(at index: Int) {
        guard network.indices.contains(index) else { return fail("there is nothing to deliver") }
        var message = network.remove(at: index)
        damage(&message)
        if cuts.contains([message.from, message.to]) || !isAwake(message.to) { return }
        let clock = clock(of: message.to)
        turn(message.to) { [message] replica, _ in replica.receive(message, at: clock) }
    }

    private mutating func damage(_ message: inout Message) {
        guard case .snapshotChunk(var chunk) = message.body, chunkDamage > 0 else { return }
        guard random.chance(chunkDamage), !chunk.bytes.isEmpty else { return }
        let spot = chunk.bytes.startIndex + random.below(chunk.bytes.count)
        chunk.bytes[spot] ^= 1 << UInt8(random.below(8))
        message.body = .snapshotChunk(chunk)
    }

    /// Completes the work of all disks and drivers and delivers all messages in order until nothing
    /// changes.
    mutating func settle() {
        var budget = 100_000
        while budget > 0, broken == nil {
            budget -= 1
            let busy = ids.filter { isBusy($0) }
            for id in busy { finishWork(id) }
            if !network.isEmpty {
                deliver(at: 0)
            } else if busy.isEmpty {
                return
            }
        }
        fail("the network does not become idle")
    }

    private func isBusy(_ id: NodeID) -> Bool {
        let member = members[index(of: id)]
        guard isAwake(id) else { return false }
        return member.writing != nil || !member.work.isEmpty || member.isUnfinished
            || !member.again.isEmpty
    }

    mutating func finishWork(_ id: NodeID) {
        sync(id)
        work(id)
        let member = members[index(of: id)]
        if member.isUnfinished || !member.again.isEmpty { turn(id) { _, _ in } }
    }
}
