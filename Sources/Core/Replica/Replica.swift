// One shard group on one node: the Raft node, the session state machine, and the clients that wait
// for either. The replica does no I/O; its driver (the server or the simulator) does.
//
// The driver works in turns. It passes in ticks, messages, requests and the results of disk work,
// and then calls `endTurn`. That call packs the turn's writes into as few log entries as possible,
// and returns the effects: messages to send, answers for clients, and work for the disk.
//
// While no leader serves, a request waits in a queue (it is parked). On the leader:
//
//   - A write is queued until the turn ends, then proposed, and answered when it is applied.
//   - A read waits at a barrier (Raft's ReadIndex) until a quorum or a lease confirms the leader.
//   - A session validation is a read. If the session's idle deadline must be extended, the
//     validation also queues a write, called a touch.
//
// This file has the state, the inputs and the turn. The extensions have the rest:
//
//   +Admission       accepts, redirects or parks requests
//   +Applying        applies committed entries
//   +Divergence      compares the state with that of the other replicas
//   +FollowerReads   serves reads and validations while another node leads
//   +Level           enforces and raises the cluster level (feature version)
//   +Memory          lets writes wait, or refuses them, and frees history
//   +Placement       drops the replica of a group that has moved away
//   +Proposing       turns the queued writes into entries
//   +Reads           serves reads and validations
//   +Snapshots       creates and loads snapshots
//   +Time            keeps the group's clock
//   +Touches         proposes due touches without a barrier
//   +Uses            logs the uses of sessions in batches
//
// It must never: answer a write before it is applied here, serve a read before its barrier is
// confirmed and everything up to it is applied, read a clock, do I/O, or produce output once
// `stopReason` is set.

package import Bytes
package import Keyspace
package import RaftCore
package import StateMachine

/// The turn that an input needs. An input that returns none needs a whole one.
package enum TurnLength: Sendable {
    case whole
    /// `endShortTurn` is enough, unless another input or unfinished work needs a whole turn.
    case short
}

/// A group's replica on this node.
package struct Replica: Sendable {
    package let group: GroupID
    package internal(set) var raft: RaftNode
    package internal(set) var machine: StateMachine
    /// The last entry that the state machine contains, applied or from a snapshot.
    package internal(set) var applied: LogIndex
    /// The last committed entry. Ahead of `applied` if a turn used up its `applyBudget`.
    var committed: LogIndex
    /// Commands that can still be applied in this turn; an entry without commands counts as one.
    var applyBudget = 0
    /// The state machine's `steps` when this turn began, less the charges beyond that count.
    var stepsBeforeTurn = 0
    var admission = WriteAdmission()
    var relief = MemoryRelief()
    var patcher = Patcher()
    /// The tombstones and records of devices that this replica has removed early.
    package internal(set) var trimmedCount = 0
    /// The memory of the state that was given up for a snapshot, until that is loaded.
    var releasedBytes: Int? { didSet { updateCandidacy() } }
    /// The entry after `applied`, if a turn has applied a part of it.
    var currentEntry: EntryInProgress?

    /// The leader, if the connection to it broke and it has sent nothing since. Requests wait for
    /// the likely election instead of being redirected to a dead node.
    private(set) var suspectedLeader: NodeID?
    /// The node that says it leads the group. Requests go there while this node is no member.
    package var leaderHint: NodeID?
    /// The reason to stop. Once set, this replica has no more effects.
    private var stopReason: StopReason?
    /// The free space that the driver last measured. It applies to all later requests.
    package var space = SpaceLevel.ample { didSet { updateCandidacy() } }
    /// If not, the log would grow without end, so a follower takes only the entries that it must.
    package var storesSnapshots = true
    /// A leader refuses the commands that do not fit. The driver updates it before each turn.
    package var memoryLimit: MemoryLimit? {
        // An entry may also replace a value that a snapshot pins.
        didSet { raft.logRoom = memoryLimit?.permissions.followerBytes.map { $0 / 2 } }
    }
    /// Whether all nodes agree to the latest level (`RiseSchedule`).
    package var isRiseDue = false
    /// Whether this release has founded the cluster, so that no earlier one has served the group.
    package var isNewCluster = false
    /// Whether a new cluster keeps database 0 together. Set only for group 0.
    package var startsTogether = false
    /// Whether entries produce messages, because the node has subscribers.
    package var publishes = false
    /// Receives each step of applying before it runs. It has no influence on the replica.
    package var onApply: (@Sendable (ApplyStep) -> Void)?
    /// The entry at which the previous process died. Its long commands run in the turn: on another
    /// thread they would be the last step while another group ends the process.
    package var suspectedEntry: LogPosition?

    /// Whether a leader refuses new entries because its proposals wait too long. Updated each tick.
    var areCommitsSlow = false

    let tuning: Tuning
    /// The highest cluster level (feature version) that this node supports.
    let highestLevel: ClusterLevel
    /// The highest level that each peer supports, for peers with a link to this node.
    var peerLevels: [NodeID: ClusterLevel] = [:]
    /// The term in which this node has proposed a higher level that is not applied yet.
    var levelProposalTerm = Term.zero
    /// Ticks since the start.
    var ticks = 0
    /// The latest reading of the node's monotonic clock.
    var clock = Instant.zero
    /// The monotonic time and the end of the log when the process started.
    let start: (instant: Instant, last: LogPosition)
    var groupClock: GroupClock
    /// The offset that this node logs while it leads.
    var dateOffset = DateOffset.zero
    /// What the hosts' clocks showed in the latest whole turn.
    var hostsTime: HostsTime?
    /// The group's time in the latest turn.
    package internal(set) var time = MachineTime.zero
    /// Since when this node could lead, but waits for the hosts' clocks to agree.
    var clockWaitStart: Instant?
    /// The last period in which this node has proposed an entry only for its time.
    var timeEntryPeriod: Int?

    /// The output of the Raft node that this turn has not processed yet.
    var raftEffects = Effects()
    /// Requests that wait for a leader.
    var parkedRequests = ParkingLot()
    /// Writes that wait to be proposed or committed.
    var proposals = ProposalQueue()
    /// Reads that wait for their ReadIndex.
    var barriers = ReadBarriers()
    var followerReads = FollowerReads()
    /// Validations that probably need a touch, until this turn decides that.
    var dueTouches: [WaitingRequest] = []
    var notedUses = NotedUses()
    /// The uses that got into no batch here, or whose batch this node could not propose.
    package internal(set) var droppedUseCount = 0
    /// Decides when to create a snapshot.
    var snapshots: SnapshotPolicy
    /// A received snapshot that Raft will restore at the end of the turn.
    var receivedSnapshot: SnapshotCapture?
    /// Recent digests (hashes) of the state, which replicas compare to detect corruption.
    var checkpoints: Checkpoints
    /// The digests that a leader has collected from the voters.
    var tally = FingerprintTally()

    /// Creates the replica of a starting node. `machine` is loaded from the snapshot of `raft`.
    package init(
        group: GroupID,
        raft: RaftNode,
        machine: StateMachine,
        tuning: Tuning,
        highestLevel: ClusterLevel = .latest
    ) {
        precondition(tuning.appliedPerTurnMax >= 1)
        self.group = group
        self.raft = raft
        self.machine = machine
        self.tuning = tuning
        self.highestLevel = highestLevel
        start = (raft.now, raft.log.last)
        groupClock = GroupClock(gapMilliseconds: tuning.gapMilliseconds)
        applied = raft.snapshot.position.index
        committed = applied
        snapshots = SnapshotPolicy(tuning: tuning, snapshotIndex: applied, group: group)
        checkpoints = Checkpoints(interval: tuning.fingerprintEntries, from: applied)
    }

    package var isLeader: Bool { raft.isLeader }

    /// The `Steps` of the latest turn: its commands, and the prices that it has looked up.
    package var turnSteps: Int {
        machine.steps &- stepsBeforeTurn + admission.weight * Steps.record
    }

    /// A node without its state could serve as little as one without disk space.
    private mutating func updateCandidacy() { raft.isDiskFull = space == .exhausted || !hasState }

    // MARK: Inputs

    /// Accepts a client's request that arrived `waited` ticks ago. The answer is in the effects of
    /// this or a later turn.
    package mutating func submit(
        _ request: Request,
        _ token: RequestToken,
        waited: Int = 0,
        into effects: inout ReplicaEffects
    ) {
        handle(request, token, arrivedAtTick: ticks - waited, &effects)
    }

    /// Records that the connection to a node broke. If that node leads, it may have died.
    package mutating func lostContact(with node: NodeID) {
        raft.excludeFromReadQuorum(node, into: &raftEffects)
        guard raft.leader == node else { return }
        suspectedLeader = node
        // Rotate by group id, so that the lost node's groups do not all elect the same successor.
        raft.suspectLeader(rotation: Int(group.rawValue))
    }

    /// Records that a node's process seems to have died: all its connections have closed, and a new
    /// one has failed. The driver may repeat this while that lasts.
    package mutating func peerDied(_ node: NodeID, at now: Instant) {
        guard raft.leader == node else { return }
        suspectedLeader = node
        setClock(now)
        raft.succeedLeader(rotation: Int(group.rawValue), into: &raftEffects)
    }

    /// Processes a message that arrived at monotonic time `now`.
    @discardableResult
    package mutating func receive(_ message: Message, at now: Instant) -> TurnLength {
        if case .uses(let bytes) = message.body { receive(uses: bytes) }
        guard !hasNoRoom(for: message) else { return .whole }
        let wasSuspected = message.from == suspectedLeader
        if wasSuspected {
            suspectedLeader = nil
            raft.drawElectionTimeout()
        }
        setClock(now)
        raft.step(.received(message), into: &raftEffects)
        takeTime(from: message)
        if case .readRequest = message.body { answerFollowersEarly() }
        return message.isRoutine && !wasSuspected ? turnAfterRoutine : .whole
    }

    /// Records that the latest disk write is durable.
    @discardableResult
    package mutating func persisted(_ mark: PersistMark) -> TurnLength {
        raft.step(.persisted(mark), into: &raftEffects)
        // A vote may be due, and only a whole turn adds the time to it.
        return raft.leader == nil ? .whole : turnAfterRoutine
    }

    private var turnAfterRoutine: TurnLength {
        raftEffects.readable.isEmpty && raftEffects.violation == nil && !isStopped && raft.isSettled
            ? .short : .whole
    }

    package mutating func distrustLog() { raft.distrustLog() }

    package mutating func transferLeadership(to target: NodeID) {
        raft.step(.transferLeadership(to: target), into: &raftEffects)
    }

    /// Requests a membership change; the answer is in the effects of this turn. If the change
    /// starts, `event` is proposed in the same turn.
    package mutating func changeMembership(
        _ change: MembershipChange,
        _ token: ChangeToken,
        reporting event: SessionEvent? = nil
    ) {
        raft.step(.changeMembership(change, token), into: &raftEffects)
        // The last result is this request's. The change proceeds even if its event is refused.
        if case .begun? = raftEffects.changes.last?.1, let event { _ = report([event]) }
    }

    /// Queues audit events for the Raft log. Returns `false` if this node cannot propose them now.
    package mutating func report(_ events: [SessionEvent]) -> Bool {
        isServing && proposalRefusal == nil && proposals.enqueue(events)
    }

    /// Processes a tick at monotonic time `now`.
    package mutating func tick(
        at now: Instant,
        hints: ElectionHints = ElectionHints(),
        into effects: inout ReplicaEffects
    ) {
        raft.electionHints = hints
        setClock(now)
        raft.step(.tick, into: &raftEffects)
        ticks += 1
        // Without a majority this node can neither lead nor learn the outcome of a write. An early
        // error lets clients try another node.
        let waitMax = raft.isPartitioned ? 2 * raft.configuration.electionTicks : .max
        let parkingCutoff = ticks - min(tuning.parkingTicks, waitMax)
        let pendingCutoff = ticks - min(tuning.pendingTicks, waitMax)
        for token in parkedRequests.take(where: { $0.arrivedAtTick < parkingCutoff }) {
            effects.answer(token, .noLeader)
        }
        for token in proposals.expire(before: pendingCutoff) { effects.answer(token, .unknown) }
        for token in barriers.expire(before: pendingCutoff) { effects.answer(token, .noLeader) }
        checkFollowerReads(&effects)
        if !tally.isEmpty {
            proposeAttestationIfDecided()
            if let index = tally.takeDispute(among: raft.membership, atTick: ticks) {
                effects.dispute = index
            }
        }
        checkCommits()
        passOnUses()
    }

    private mutating func setClock(_ now: Instant) {
        clock = max(clock, now)
        raft.setClock(clock)
    }

    // MARK: The end of a turn

    /// Ends a turn whose inputs were all `TurnLength.short`. Its only effects are messages.
    package mutating func endShortTurn(send: (Message) -> Void) {
        for message in raftEffects.send { send(message) }
        raftEffects.send.clear()
    }

    /// Ends a turn: proposes queued writes, applies committed entries, and answers requests. The
    /// driver must execute `effects`, and call `persisted` when their disk write is durable.
    package mutating func endTurn(
        hostsTime: HostsTime,
        monotonicTime: Instant,
        into effects: inout ReplicaEffects
    ) {
        setClock(monotonicTime)
        self.hostsTime = hostsTime
        advanceTime(by: hostsTime)
        applyBudget = tuning.appliedPerTurnMax
        stepsBeforeTurn = machine.steps
        admission.weight = 0
        // This comes first, so that no further command is applied while much of it remains.
        if !machine.keyspace.isSettled { machine.settle(steps: tuning.stepsPerTurnMax) }
        if stopReason == nil { runTurn(at: time, &effects) }
        guard let stopReason else { return }
        // The replica's state cannot be trusted any more: discard this turn's output.
        raftEffects.removeAll()
        effects.removeAll()
        effects.stop = stopReason
    }

    private mutating func runTurn(at now: MachineTime, _ effects: inout ReplicaEffects) {
        // If a leadership transfer was cancelled or the suspected leader is alive, no new leader
        // will be announced. Retry the parked requests with the current one.
        if !parksRequests { unparkAll(&effects) }
        runPass(at: now, isLast: false, &effects)
        // The first pass may have produced touches, unparked requests or reached a checkpoint. Run
        // a second pass so that this work does not wait for the next turn.
        if needsSecondPass { runPass(at: now, isLast: true, &effects) }
        if !machine.keyspace.isSettled {
            machine.settle(steps: tuning.stepsPerTurnMax - (machine.steps &- stepsBeforeTurn))
        }
        if isBetweenEntries, hasState { startSnapshotIfDue(&effects) }
        effects.redirect = parkedRequests.count == 0 ? remoteLeader : nil
        effects.isUnfinished = isUnfinished
    }

    // Not inlined: the compiler would copy the replica for these conditions.

    @inline(never) private var needsSecondPass: Bool {
        proposals.hasQueued || barriers.hasQueued || checkpoints.hasUnreported || canAskLeader
            || !dueTouches.isEmpty
            // Otherwise a sweep of an idle group would take only one step in each tick.
            || raft.isLeader && !proposals.hasPending(in: raft.term)
                && machine.nextDeadline == .zero
    }

    @inline(never) private var isUnfinished: Bool {
        let isWaiting = currentEntry?.isWaiting == true || currentEntry?.waitsForRoom == true
        return applied < committed && hasState && !isWaiting || proposals.hasQueued
            || barriers.hasQueued || !dueTouches.isEmpty || relief.isSearching
            || !machine.keyspace.isSettled || dueLevel != nil
            || parkedRequests.count > 0 && isServing
    }

    /// Hands the queued writes and reads to Raft, then processes its effects.
    private mutating func runPass(
        at now: MachineTime,
        isLast: Bool,
        _ effects: inout ReplicaEffects
    ) {
        for fingerprint in checkpoints.takeUnreported() {
            raft.step(.fingerprint(fingerprint), into: &raftEffects)
        }
        if raft.isLeader {
            if raft.isTransferring { parkQueued(&effects) }
            // The applying between the passes may spare them the barrier.
            if !dueTouches.isEmpty, isLast || canTouchWithoutBarrier { queueDueTouches(at: now) }
            proposeQueued(at: now, &effects)
            // All reads wait for the first commit of the term, so one barrier is enough until then.
            if !raft.hasCommittedInTerm { barriers.mergeIntoUnconfirmedRound() }
            if let token = barriers.startRound(atTick: ticks) {
                raft.step(.read(token), into: &raftEffects)
            }
        }
        askLeaderIfNeeded(&effects)
        raft.flush(into: &raftEffects)
        processRaftEffects(at: now, &effects)
    }

    mutating func stop(_ reason: StopReason) {
        if stopReason == nil { stopReason = reason }
    }

    var isStopped: Bool { stopReason != nil }

    /// Restores a snapshot and applies committed entries first, so that reads see them.
    private mutating func processRaftEffects(
        at now: MachineTime,
        _ effects: inout ReplicaEffects
    ) {
        forwardRaftEffects(&effects)
        if let violation = raftEffects.violation { stop(.violation(violation)) }
        if let loss = raftEffects.loss { effects.loss = loss }
        if raftEffects.restore != nil || !hasState && receivedSnapshot != nil {
            restoreReceivedSnapshot(&effects)
        }
        if let through = raftEffects.applyThrough { committed = through }
        applyCommitted(&effects)
        for barrier in raftEffects.readable {
            barriers.confirmed(barrier)
            followerReads.barriers.confirmed(barrier)
        }
        for token in raftEffects.unreadable {
            if followerReads.barriers.contains(token) { pauseFollowerReads(&effects) }
            for waiting in barriers.failed(token) { handle(waiting, &effects) }
        }
        serveReads(at: now, &effects)
        serveFollowerReads(&effects)
        for (node, fingerprint) in raftEffects.fingerprints {
            recordReportedDigest(fingerprint, from: node)
        }
        if let leadership = raftEffects.leadership { leadershipChanged(leadership, &effects) }
        raftEffects.removeAll()
    }

    /// Passes on the effects that only concern the driver.
    private mutating func forwardRaftEffects(_ effects: inout ReplicaEffects) {
        addTimeToMessages()
        if effects.send.isEmpty {
            swap(&effects.send, &raftEffects.send)
        } else {
            effects.send += raftEffects.send
        }
        if !raftEffects.changes.isEmpty { effects.changes += raftEffects.changes }
        if !raftEffects.fetch.isEmpty { effects.fetch += raftEffects.fetch }
        if !raftEffects.chunks.isEmpty { effects.chunks += raftEffects.chunks }
        if raftEffects.isSnapshotWanted { snapshots.requestReplacement() }
        if let batch = raftEffects.persist { effects.persist = batch }
        if let leadership = raftEffects.leadership { effects.leadership = leadership }
        if let membership = raftEffects.membership { effects.membership = membership }
    }

    private mutating func leadershipChanged(
        _ leadership: Leadership,
        _ effects: inout ReplicaEffects
    ) {
        tally.removeAll()
        relief = MemoryRelief()
        abandonFollowerReads(&effects)
        if leadership.role != .leader {
            for waiting in barriers.takeAll() { handle(waiting, &effects) }
            // Unlike a write, a validation may run twice. It need not wait for its entry's fate.
            for (proof, token) in proposals.takePendingValidations() {
                handle(.validate(proof), token, arrivedAtTick: ticks, &effects)
            }
            parkQueued(&effects)
        }
        if leadership.leader != nil { unparkAll(&effects) }
    }
}
