// Runs a `ReactorCore` on an event loop, and gives it the clocks, sockets and threads. The core
// decides the order of a turn; this class executes it, and does what only a real node has: users,
// subscribers, Sentinel, changes of members, backups and reports.
//
// This file has the state and the inputs, and `+Host` what the core asks for.
//
// Confinement makes it Sendable: every stored property that is not constant is used on `loop` only.
// Other threads use `loop.execute`.
//
// It must never block.

import ClusterConfig
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests

/// Sendable because it is confined to `loop`: see the file header.
final class Reactor: @unchecked Sendable {
    let index: Int
    let loop: any EventLoop
    let node: NodeContext
    let core: ReactorCore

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

    var scriptBrake = ScriptBrake()
    var messages = DeliveryQueue()
    var defragmenter = Defragmenter()
    let topicChanges = TopicChanges()
    var turnWatch = TurnWatch()
    var diskBatches: [DiskBatch] = []
    /// The membership changes that their groups have yet to answer.
    var changes: [ChangeToken: ChangeRequest] = [:]
    var lastChangeToken: UInt64 = 0
    var backups: [GroupID: [BackupWaiter]] = [:]
    /// The groups that were fetching lost log entries from other nodes at the last check.
    var repairingGroups: Set<GroupID> = []
    private var tickTask: RepeatedTask?
    private var housekeeper: Housekeeper?

    init(index: Int, loop: any EventLoop, node: NodeContext, replicas: [Replica]) {
        self.index = index
        self.loop = loop
        self.node = node
        meter = node.meters[index]
        limits = node.limits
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
        core = ReactorCore(view, node.shared, node.board.directory, replicas: replicas)
        core.isBootstrapping = node.bootstrap != nil
        core.limitMemory(to: limits.memoryBytesMax)
        core.host = self
    }

    /// Starts the reactor. Called once, on the loop, when all reactors of the node exist.
    func start(with reactors: [Reactor]) {
        loop.preconditionInEventLoop()
        self.reactors = reactors
        if index == 0 { housekeeper = Housekeeper(self) }
        for case let group? in core.groups {
            membershipChanged(group.replica.raft.membership, group)
            publish(group)
            core.countMemory(of: group)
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
        core.isStopped = true
        view.clients.closeAll()
        for handler in sentinels.handlers.values { handler.close() }
        peers.close()
    }

    // MARK: Inputs

    private func tick() {
        let now = MonotonicClock.now()
        meter.counts.withLockedValue { $0.lastTick = now }
        if !isPlaced, node.board.isPlaced, ticks > 0 {
            closeSubscribers("with 'replicas', only group 0 has key events")
        }
        view.isPlaced = node.board.isPlaced
        for case let group? in core.groups { dropIfExcluded(group) }
        core.tick(space: node.space.levelOfLog, isCopy: node.space.faults.isCopy)
        usePermissions()
        enforceMessageLimits()
        endTrials()
        if ticks.isMultiple(of: Limits.publishTicks) { publishGroups() }
        sendSentinelClientsAway()
        let published = core.groups.prefix(isPlaced ? 1 : core.groups.count)
        if published.contains(where: { $0.map(core.isCutOff) == true }) {
            closeSubscribers("this node reaches no majority, or was removed")
        }
        housekeeper?.tick()
    }

    func turn() {
        measureTurn()
        core.turn()
    }

    /// Marks the boundary between two turns, for `NodeContext.longestTurn`.
    private func measureTurn() {
        guard turnWatch.endTurn(at: now, steps: view.steps) else { return }
        let used = turnWatch.longest
        node.longestTurn.withLockedValue {
            $0 = (max($0.microseconds, used.microseconds), max($0.steps, used.steps))
        }
    }

    /// Sends the messages of short turns, unless they can share a write with those of a whole one.
    func flushShortTurns(askedOn path: ReturnPath? = nil) {
        guard core.isBetweenTurns else { return }
        peers.flush(askedOn: path)
        measureTurn()
    }

    /// Passes write completions to the groups. May be called on any thread.
    func stored(_ marks: [(group: GroupID, mark: PersistMark)]) {
        loop.execute {
            for (group, mark) in marks {
                let local = self.core[group]
                guard !local.isDropping else {
                    self.node.snapshots.empty(group, of: self.node.configuration.cluster, for: self)
                    continue
                }
                self.core.persisted(mark, in: local)
            }
            self.flushShortTurns()
        }
    }
}

extension [Reactor] {
    /// Lets each reactor run `body` on its own loop, later.
    func execute(_ body: @escaping @Sendable (Reactor) -> Void) {
        for reactor in self { reactor.loop.execute { body(reactor) } }
    }

    /// Returns the reactor of a loop; the first for any other loop.
    func owner(of loop: any EventLoop) -> Reactor { first { $0.loop === loop } ?? self[0] }
}
