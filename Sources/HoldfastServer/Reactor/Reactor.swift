// A reactor is one event loop with the Raft groups and the client connections that it owns. A node
// has several; `GroupDirectory` says which one runs a group. Inputs are collected as they
// arrive, and then processed together in a "turn". A "tick" is one period of the Raft timer.
//
//     bytes from clients -> requests  ┐                      ┌ replies to clients
//     frames from peers  -> messages  ├> groups, `endTurn` ->├ messages to peers
//     completed disk writes, ticks    ┘                      ├ one batch to the disk thread
//                                                            └ jobs for the snapshot thread
//
// This file: state and inputs. `+Turn`: the turn. `+Requests`: routes and replies. `+Members`: peer
// links and membership. `+Leadership`: leader balancing. `+Placement`: groups on other nodes.
//
// Confinement makes it Sendable: every stored property that is not constant is used on `loop` only.
// Other threads use `loop.execute`.
//
// It must never block, or report that a request succeeded before its group has answered it.

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import RaftCore
import Replica
import Routing
import StateMachine

/// A group's replica, with its effects that are still to be executed.
final class LocalGroup {
    let id: GroupID
    var replica: Replica
    var effects = ReplicaEffects()
    /// Whether the replica has received input since its last turn.
    var isDirty = false
    /// The leader to which the replica redirects all requests, as of its last turn; `nil` if the
    /// replica must see each request.
    var redirectTarget: NodeID?
    /// The last tick at which the group had a leader that took requests; `nil` before the first.
    var lastLedTick: Int?
    /// The reply targets of pending membership changes.
    var changes: [ChangeToken: ChangeRequest] = [:]
    var lastChangeToken: UInt64 = 0
    var memberState = MemberState.unknown
    /// Whether the replica was fetching lost log entries from other nodes at the last check.
    var wasRepairing = false
    /// Reads whose lease ended before the reply was complete; they are submitted again.
    var lateReads: [GroupRequest] = []
    /// The backups that wait for a snapshot.
    var backups: [BackupWaiter] = []
    var scripts = ScriptQueue<ScriptRun>()
    /// The writes that wait while a script has the group to itself.
    var heldWrites: [GroupRequest] = []
    /// The position at which a leader has reported a membership without this node, since the last
    /// tick.
    var excludedAt: LogPosition?
    /// Whether the files of a dropped replica are being removed. The empty one gets no input yet.
    var isDropping = false
    /// The group's part in `NodeContext.memoryUse`.
    var countedBytes = 0
    /// Its part in `NodeContext.snapshotBacklog`.
    var countedBacklog = 0
    /// Whether the memory of another node that holds the group was full at the last tick.
    var hasFullVoter = false

    /// This node's membership state, according to the group's log.
    ///
    ///     unknown -> member -> leaving -> removed
    ///
    /// It returns to `member` from any state when a membership that contains the node is in force
    /// again.
    enum MemberState: Hashable {
        /// The node has not been a member since it started.
        case unknown
        case member
        /// The newest membership does not contain the node, but may still be undone.
        case leaving
        /// The removal is final and was logged.
        case removed
    }

    init(id: GroupID, replica: Replica) {
        self.id = id
        self.replica = replica
    }
}

/// Sendable because it is confined to `loop`: see the file header.
final class Reactor: @unchecked Sendable {
    let index: Int
    let loop: any EventLoop
    let node: NodeContext
    let groupCount: Int

    /// By group number; `nil` for the groups of other reactors.
    var groups: [LocalGroup?]
    /// This reactor's copy of the board's, as of the last time that it published a group.
    var directory: GroupDirectory
    var requests = RequestTable()
    /// This reactor's copy of `NodeContext.limits`.
    var limits: ServerLimits
    var reader: RequestReader
    let meter: ReactorMeter
    var connections: [UInt64: ClientConnection] = [:]
    var lastConnectionID: UInt64 = 0
    var reserve = ConnectionReserve()
    var sentinels = SentinelClients()
    var peers: [NodeID: PeerLink] = [:]
    var forwarders: [Forwarder.Lane: Forwarder] = [:]
    /// For the groups that are known to be at level 3.
    var forwardNumbers: [GroupID: ForwardNumbers] = [:]
    /// The members of all groups of the node, as far as this reactor knows.
    var members: [NodeID: NodeConfiguration] = [:]
    /// All reactors of the node, including this one.
    var reactors: [Reactor] = []
    /// Ticks since start.
    var ticks = 0
    var pauses: PauseWatch
    /// The connections whose waiting writes the next turn withdraws.
    var goneClients: Set<UInt64> = []
    /// The tick of the last request that went to the slow log; -1 before the first.
    var lastSlowTick = -1
    var balance = LeaderBalance()
    /// Used by the first reactor, which watches the disk for all.
    private var diskWatch: DiskWatch
    /// The time of day that the groups led here write into their logs.
    var clock = SteadyClock(startingAt: WallClock.now(), MonotonicClock.now())
    /// Whether `clock` differed from the host's clock at the last check.
    var isClockSkewed = false

    /// Whether clients must log in; `unknown` until this node has the latest users (`UserWatch`).
    var loginRule = LoginRule.unknown
    /// Whether database 0 is together; `nil` until that is known.
    var isTogether: Bool?
    /// This reactor's copy of the board's, as of the last tick.
    var isPlaced = false
    /// Subscribers get no messages of entries from before this time, which a start replays.
    let startTime = WallClock.now()
    /// Whether the cluster has not started yet: then messages to the groups are dropped, so no
    /// leader is elected.
    var isBootstrapping: Bool

    /// Groups that have received input since their last turn.
    var dirtyGroups: [LocalGroup] = []
    /// Groups with scripts that may run.
    var scriptGroups = CircularBuffer<LocalGroup>()
    var scriptBrake = ScriptBrake()
    var messages = DeliveryQueue()
    var longReads = LongReads()
    /// Whether the clients of all reactors hold more than half of their limit (`ClientMemory`).
    var areClientsShortOfMemory = false
    var largeRequests = LargeRequestGate()
    var turnWatch = TurnWatch()
    /// Answers of the groups that are not written yet.
    var answers = CircularBuffer<PendingAnswer>()
    /// Connections with requests to read or start.
    var turnOrder = FairQueue<ClientConnection>()
    /// Connections with replies to write out.
    var unflushed = CircularBuffer<ClientConnection>()
    var diskBatches: [DiskBatch] = []
    /// Data for the other reactors, by reactor index. It is passed on when the turn ends.
    var outgoing: [Outbox]
    /// Whether a group of any reactor has got a leader since the last turn.
    var hasNewLeader = false
    var isTurnScheduled = false
    var isInTurn = false
    /// Whether the last turn left a backlog of groups or answers.
    var isBehind = false
    /// Whether the reactor has stopped: no more turns run, and nothing reaches the disk, which
    /// closes next.
    private(set) var isStopped = false
    private var tickTask: RepeatedTask?

    struct Outbox {
        var requests: [GroupRequest] = []
        var changes: [ChangeRequest] = []
        var replies: [(ReplyTarget, GroupReply)] = []
        /// With the time at which each arrived.
        var messages: [(GroupID, Message, Instant)] = []
        var deliveries: [Delivery] = []

        var isEmpty: Bool {
            deliveries.isEmpty && requests.isEmpty && replies.isEmpty && messages.isEmpty
                && changes.isEmpty
        }
    }

    init(index: Int, loop: any EventLoop, node: NodeContext, groups: [LocalGroup?]) {
        self.index = index
        self.loop = loop
        self.node = node
        groupCount = groups.count
        meter = node.meters[index]
        self.groups = groups
        directory = node.board.directory
        limits = node.limits
        reader = limits.reader
        isBootstrapping = node.bootstrap != nil
        outgoing = Array(repeating: Outbox(), count: node.reactorCount)
        let timing = node.configuration.timing
        pauses = PauseWatch(patience: timing.patienceTicks, tickMilliseconds: timing.tick)
        diskWatch = DiskWatch(stallTicks: timing.diskStallTicks, stopTicks: timing.diskStopTicks)
    }

    /// Starts the reactor. Called once, on the loop, when all reactors of the node exist.
    func start(with reactors: [Reactor]) {
        loop.preconditionInEventLoop()
        self.reactors = reactors
        for case let group? in groups {
            membershipChanged(group.replica.raft.membership, group)
            publish(group)
            countMemory(of: group)
        }
        let tick = TimeAmount.milliseconds(Int64(node.configuration.timing.tick))
        // Capture `self` strongly: a weak reference would slow down each retain of the reactor.
        // `stop` breaks the cycle by cancelling the task.
        tickTask = loop.scheduleRepeatedTask(initialDelay: tick, delay: tick) { _ in self.tick() }
    }

    /// Stops the reactor, which cannot start again.
    func stop() {
        loop.preconditionInEventLoop()
        tickTask?.cancel()
        isStopped = true
        for connection in connections.values { connection.close() }
        for handler in sentinels.handlers.values { handler.close() }
        for peer in peers.values { peer.close() }
        for forwarder in forwarders.values { forwarder.close() }
    }

    // MARK: Inputs

    private func tick() {
        ticks += 1
        let now = MonotonicClock.now()
        meter.counts.withLockedValue { $0.lastTick = now }
        checkForPause(at: now)
        let level = node.space.level
        if !isPlaced, node.board.isPlaced, ticks > 1 {
            closeSubscribers("with 'replicas', only group 0 has key events")
        }
        isPlaced = node.board.isPlaced
        for case let group? in groups {
            dropIfExcluded(group)
            group.replica.space = level
            group.hasFullVoter = fullVoter(of: group) != nil
            group.replica.tick(at: MonotonicClock.now(), into: &group.effects)
            markDirty(group)
        }
        tickPeers()
        shareLiveness()
        for forwarder in forwarders.values { forwarder.tick() }
        checkClientMemory()
        for connection in connections.values { connection.tick() }
        continueLongReads()
        endTrials()
        balanceLeaders()
        if groups.prefix(isPlaced ? 1 : groups.count).contains(where: { $0.map(isCutOff) == true })
        {
            closeSubscribers("this node reaches no majority, or was removed")
        }
        guard self === reactors.first else { return }
        tickSentinels()
        watchDisk()
        watchClock()
        node.disk.continueCleaning()
        if ticks % Limits.spaceCheckTicks == 0 { watchSpace() }
        if ticks % Limits.bootstrapReminderTicks == 1 { logPendingBootstrap() }
        if ticks % Limits.snapshotSweepTicks == 0 { node.snapshots.sweep() }
    }

    /// Whether this node will not learn what the group commits, as far as it can tell.
    func isCutOff(from group: LocalGroup) -> Bool {
        group.memberState == .removed
            || group.replica.inspect { replica in
                // A node that never campaigns does not find out whether it reaches a majority.
                replica.raft.isPartitioned
                    || replica.raft.leader == nil && !replica.raft.canCampaign
                        && ticks - (group.lastLedTick ?? 0) > 2
                            * node.configuration.timing.electionTicks
            }
    }

    private func watchDisk() {
        let timing = node.configuration.timing
        switch diskWatch.update(node.disk.position) {
        case nil: return
        case .stalled:
            node.logger.error(
                "disk write stalled; other nodes take over the waiting groups",
                metadata: [
                    "after-ms": "\(timing.diskStall)", "stops-after-ms": "\(timing.diskStop)",
                ]
            )
        case .recovered: node.logger.notice("the stalled disk write has ended")
        case .dead: fatal(DiskWatch.fatalReason(after: timing.diskStop))
        }
        node.board.isDiskStalled = diskWatch.isStalled
    }

    private func watchSpace() {
        let largest = node.board.snapshot().lazy.map(\.memoryBytes).max() ?? 0
        node.space.expect(snapshotOf: largest)
        node.disk.checkSpace()
    }

    /// Notifies the other reactors of the peers that sent messages to this reactor. Otherwise a
    /// reactor that happens to receive nothing from a live peer would consider it offline.
    private func shareLiveness() {
        let alive = peers.values.filter { $0.takeHasNewMessage() }.map(\.peer.id)
        guard !alive.isEmpty, reactors.count > 1 else { return }
        for other in reactors where other !== self {
            other.loop.execute {
                for id in alive { other.peers[id]?.markAlive(at: other.ticks) }
            }
        }
    }

    /// Passes a peer's message, which arrived at `now`, to its group.
    func received(_ message: Message, for group: GroupID, at now: Instant) {
        peers[message.from]?.received(at: ticks)
        let owner = directory[group].reactor
        guard owner == index else {
            outgoing[owner].messages.append((group, message, now))
            return scheduleTurn()
        }
        process(message, for: group, at: now)
    }

    private func process(_ message: Message, for group: GroupID, at now: Instant) {
        peers[message.from]?.received(at: ticks)
        guard !isBootstrapping, let local = groups[Int(group.rawValue)], !local.isDropping else {
            return
        }
        local.replica.receive(message, at: now)
        markDirty(local)
    }

    /// Notes that the link to a peer broke or could not connect. A link breaks at once when the
    /// peer's process dies.
    func lostContact(with peer: NodeID) {
        record(leads: [], of: peer)
        for case let group? in groups {
            group.replica.lostContact(with: peer)
            group.redirectTarget = nil
            markDirty(group)
        }
    }

    /// Lets the groups of a peer elect another leader if its process has died: this node cannot
    /// connect to it, and none of its connections is open. Either alone can be a firewall's doing.
    func checkDeath(of peer: NodeID) {
        guard peers[peer]?.isUnreachable == true, node.admissions.level(of: peer) == nil else {
            return
        }
        replaceLeader(peer)
    }

    /// Stops waiting for a peer that has sent nothing for an election timeout. Its successors
    /// campaign in their order, without the random delay, and forwarded requests return.
    func fellSilent(_ peer: NodeID) {
        replaceLeader(peer)
        for (lane, forwarder) in forwarders where lane.peer == peer { forwarder.stopWaiting() }
    }

    private func replaceLeader(_ peer: NodeID) {
        for case let group? in groups where group.replica.raft.leader == peer {
            group.replica.peerDied(peer, at: MonotonicClock.now())
            group.redirectTarget = nil
            markDirty(group)
        }
    }

    /// Submits the postponed requests of all connections now, because a group has a new leader.
    func resumePostponed() {
        hasNewLeader = false
        for connection in connections.values { connection.submitPostponed() }
    }

    /// Passes write completions to the groups. May be called on any thread.
    func stored(_ marks: [(group: GroupID, mark: PersistMark)]) {
        loop.execute {
            for (group, mark) in marks {
                let local = self.localGroup(group)
                guard !local.isDropping else {
                    self.node.snapshots.empty(group, of: self.node.configuration.cluster, for: self)
                    continue
                }
                local.replica.persisted(mark)
                self.markDirty(local)
            }
        }
    }

    /// Returns a group that this reactor owns.
    func localGroup(_ group: GroupID) -> LocalGroup {
        guard let local = groups[Int(group.rawValue)] else {
            preconditionFailure("another reactor owns this group")
        }
        return local
    }

    func markDirty(_ group: LocalGroup) {
        guard !group.isDirty else { return }
        group.isDirty = true
        dirtyGroups.append(group)
        scheduleTurn()
    }

    /// Writes the connection's replies when the turn ends.
    func flushAtEnd(_ connection: ClientConnection) {
        unflushed.append(connection)
        scheduleTurn()
    }

    /// Queues a connection that may have requests to read or start. `isBusy` means that it already
    /// has requests in progress.
    func serveLater(_ connection: ClientConnection, isBusy: Bool) {
        turnOrder.add(connection, isBusy: isBusy)
        scheduleTurn()
    }

    /// Schedules a turn after everything that the loop found ready: executed tasks run after I/O. A
    /// running turn checks at its end whether another one is needed.
    func scheduleTurn() {
        guard !isInTurn, !isTurnScheduled, !isStopped else { return }
        isTurnScheduled = true
        loop.execute { self.turn() }
    }

    /// Processes the data that another reactor has sent.
    func process(_ outbox: Outbox) {
        for (group, message, now) in outbox.messages { process(message, for: group, at: now) }
        for request in outbox.requests { submit(request) }
        for change in outbox.changes { submit(change) }
        for (target, reply) in outbox.replies { send(reply, to: target) }
        for delivery in outbox.deliveries { queue(delivery) }
    }
}
