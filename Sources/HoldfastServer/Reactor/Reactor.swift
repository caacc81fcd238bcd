// A reactor is one event loop with the Raft groups and the client connections that it owns. A node
// has several; `GroupDirectory` says which one runs a group. Inputs are collected as they
// arrive, and then processed together in a "turn". A "tick" is one period of the Raft timer.
//
//     bytes from clients -> requests  ┐                      ┌ replies to clients
//     frames from peers  -> messages  ├> groups, `endTurn` ->├ messages to peers
//     completed disk writes, ticks    ┘                      ├ one batch to the disk thread
//                                                            └ jobs for the snapshot thread
//
// This file: state and inputs. `+Turn`: the turn. `+Requests`: requests and results. `+Members`:
// membership. `+Leadership`: leader balancing. `+Placement`: groups on other nodes.
//
// Confinement makes it Sendable: every stored property that is not constant is used on `loop` only.
// Other threads use `loop.execute`.
//
// It must never block, or report that a request succeeded before its group has answered it.

import ClusterConfig
import Commands
import Fitness
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeStorage
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

/// Sendable because it is confined to `loop`: see the file header.
final class Reactor: @unchecked Sendable {
    let index: Int
    let loop: any EventLoop
    let node: NodeContext

    /// By group number; `nil` for the groups of other reactors.
    var groups: [LocalGroup?]
    /// This reactor's copy of the board's, as of the last time that it published a group.
    var directory: GroupDirectory
    /// This reactor's copy of `NodeContext.limits`.
    var limits: ServerLimits
    let meter: ReactorMeter
    let view: NodeView
    let timing: Timing
    let statistics: RequestStatistics
    var connections: [UInt64: ClientConnection] = [:]
    var sentinels = SentinelClients()
    private(set) lazy var peers = PeerTable(self)
    /// All reactors of the node, including this one.
    var reactors: [Reactor] = []
    /// Ticks since start.
    var ticks: Int { view.ticks }
    var isPlaced: Bool { view.isPlaced }
    var balance = LeaderBalance()
    /// The time of day that the groups led here write into their logs.
    var clock = SteadyClock(startingAt: WallClock.now(), MonotonicClock.now())

    /// Subscribers get no messages of entries from before this time, which a start replays.
    let startTime = WallClock.now()
    /// Whether the cluster has not started yet: then messages to the groups are dropped, so no
    /// leader is elected.
    var isBootstrapping: Bool

    /// Groups that have received input since their last turn.
    var dirtyGroups: [LocalGroup] = []
    /// Groups with scripts that may run.
    var scriptOrder = CircularBuffer<ScriptRunner>()
    /// Whether the last turn had no time left for them.
    var areScriptsDue = false
    var scriptBrake = ScriptBrake()
    var messages = DeliveryQueue()
    var logBudget = LogBudget()
    var defragmenter = Defragmenter()
    var longReads = LongReads()
    let topicChanges = TopicChanges()
    /// Whether the clients of all reactors hold more than half of their limit (`ClientMemory`).
    var areClientsShortOfMemory = false
    var largeRequests = LargeRequestGate()
    var unaskedInput = UnaskedInput()
    var turnWatch = TurnWatch()
    /// Groups with answers that are not passed on yet.
    var answeringGroups = CircularBuffer<LocalGroup>()
    /// Connections with requests to read or start.
    var turnOrder = FairQueue<any TurnTaker>()
    /// Connections with replies to write out.
    var unflushed: [ClientConnection] = []
    /// Links with large appends that are not encoded yet.
    var pacedLinks = CircularBuffer<PeerLink>()
    /// Whether the last turn has served connections, and not such a link.
    var hasServedLast = true
    var diskBatches: [DiskBatch] = []
    /// Data for the other reactors, by reactor index. It is passed on when the turn ends.
    var outgoing: [Outbox]
    var isTurnScheduled = false
    var isInTurn = false
    /// Whether the last turn left a backlog of groups or answers.
    var isBehind = false
    /// Whether the reactor has stopped: no more turns run, and nothing reaches the disk, which
    /// closes next.
    private(set) var isStopped = false
    private var tickTask: RepeatedTask?
    private var housekeeper: Housekeeper?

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

    init(index: Int, loop: any EventLoop, node: NodeContext, replicas: [Replica]) {
        self.index = index
        self.loop = loop
        self.node = node
        meter = node.meters[index]
        directory = node.board.directory
        limits = node.limits
        isBootstrapping = node.bootstrap != nil
        outgoing = Array(repeating: Outbox(), count: node.reactorCount)
        timing = node.configuration.timing
        let view = NodeView(
            reactor: index,
            cluster: node.configuration.cluster.low,
            groupCount: replicas.count,
            parkingTicks: timing.parkingTicks,
            patienceTicks: timing.patienceTicks,
            tickMilliseconds: timing.tick,
            reader: limits.reader
        )
        view.expireSlack = limits.expireSlack
        self.view = view
        statistics = RequestStatistics(node, meter, view)
        groups = replicas.map {
            node.board.directory[$0.group].reactor == index ? LocalGroup($0, view) : nil
        }
    }

    /// Starts the reactor. Called once, on the loop, when all reactors of the node exist.
    func start(with reactors: [Reactor]) {
        loop.preconditionInEventLoop()
        self.reactors = reactors
        if index == 0 { housekeeper = Housekeeper(self) }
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
        view.clients.closeAll()
        for handler in sentinels.handlers.values { handler.close() }
        peers.close()
    }

    // MARK: Inputs

    private func tick() {
        view.ticks += 1
        let now = MonotonicClock.now()
        meter.counts.withLockedValue { $0.lastTick = now }
        checkForPause(at: now)
        let level = node.space.level
        if !isPlaced, node.board.isPlaced, ticks > 1 {
            closeSubscribers("with 'replicas', only group 0 has key events")
        }
        view.isPlaced = node.board.isPlaced
        for case let group? in groups {
            dropIfExcluded(group)
            group.replica.space = level
            group.hasFullVoter = fullVoter(of: group) != nil
            tickQuotas(of: group)
            let hints = group.replica.inspect { balance.judgement.electionHints(for: $0.raft) }
            group.replica.tick(at: MonotonicClock.now(), hints: hints, into: &group.effects)
            markDirty(group)
        }
        peers.tick()
        tickMemory()
        checkClientMemory()
        view.clients.tick()
        continueLongReads()
        enforceMessageLimits()
        endTrials()
        if ticks.isMultiple(of: Limits.publishTicks) {
            publishGroups()
            enforceLogBudget()
        }
        balanceLeaders()
        sendSentinelClientsAway()
        if groups.prefix(isPlaced ? 1 : groups.count).contains(where: { $0.map(isCutOff) == true })
        {
            closeSubscribers("this node reaches no majority, or was removed")
        }
        housekeeper?.tick()
    }

    /// Whether this node will not learn what the group commits, as far as it can tell.
    func isCutOff(from group: LocalGroup) -> Bool {
        group.memberState == .removed
            || group.replica.inspect { replica in
                // A node that never campaigns does not find out whether it reaches a majority.
                replica.raft.isPartitioned
                    || replica.raft.leader == nil && !replica.raft.canCampaign
                        && ticks - (group.requests.lastLedTick ?? 0) > 2
                            * node.configuration.timing.electionTicks
            }
    }

    /// Passes a peer's message, which arrived at `now`, to its group.
    func received(_ message: Message, for group: GroupID, at now: Instant) {
        let owner = directory[group].reactor
        guard owner == index else {
            peers[message.from]?.received(at: ticks)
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
        take(local.replica.receive(message, at: now), for: local)
    }

    /// Schedules a whole turn, or ends a short one. Call `flushShortTurns` after the last input.
    private func take(_ turn: TurnLength, for group: LocalGroup) {
        guard turn == .short, !group.isDirty, !isStopped else { return markDirty(group) }
        group.replica.endShortTurn { peers.post($0, group.id) }
    }

    /// Sends the messages of short turns, unless they can share a write with those of a whole one.
    func flushShortTurns(askedOn path: ReturnPath? = nil) {
        guard !isTurnScheduled, !isInTurn else { return }
        peers.flush(askedOn: path)
        measureTurn(at: MonotonicClock.now())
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
                self.take(local.replica.persisted(mark), for: local)
            }
            self.flushShortTurns()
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
    func serveLater(_ connection: any TurnTaker, isBusy: Bool) {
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
        for (target, reply) in outbox.replies {
            switch reply {
            case .result(let result): send(result, to: target)
            case .route(let route): send(route, to: target)
            }
        }
        for delivery in outbox.deliveries { queue(delivery) }
        flushShortTurns()
    }
}

extension [Reactor] {
    /// Returns the reactor of a loop; the first for any other loop.
    func owner(of loop: any EventLoop) -> Reactor { first { $0.loop === loop } ?? self[0] }
}
