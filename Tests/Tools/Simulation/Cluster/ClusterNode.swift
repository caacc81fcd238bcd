// A process of a `Cluster`: the server's core, with sockets and a disk. It can be paused between
// the phases of a turn.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import NodeCore
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

final class ClusterNode: SimulatedReactor {
    /// Each makes another layer refuse requests.
    enum Shortage: CaseIterable { case disk, connections, memory }

    unowned let cluster: Cluster
    private(set) var disks: [PlainDisk]
    var connections: [NodeConnection] = []
    private var forwarders: [NodeForwarder] = []
    private var neighbors = Neighbors()
    private var lastTick: UInt64 = 0
    private var pausedUntil: UInt64 = 0
    /// A pause before this phase of a turn.
    var stall: (phase: TurnPhase, duration: UInt64)?
    var shortage: (kind: Shortage, until: UInt64) = (.disk, 0)
    /// Runs once, when the next write is submitted.
    var onWrite: (() -> Void)?

    init(_ id: NodeID, _ disks: [PlainDisk], in cluster: Cluster) {
        (self.disks, self.cluster) = (disks, cluster)
        super.init(
            disks.enumerated().map { Self.recover($1, of: $0, at: id, in: cluster) },
            Cluster.timeouts,
            seed: cluster.random.next()
        )
        meet(cluster.ids)
        for group in groups {
            core.directory.update(group.id, members: cluster.ids, leader: nil, at: now)
        }
        (view.isTogether, view.expireSlack) = (cluster.isTogether, 1_000)
        view.level = .latest
        view.access =
            cluster.hasUsers ? AccessPolicy(.starting, .users) : AccessPolicy(.member, .open)
        view.access.hasKeys = cluster.hasUsers
        core.checkForPause(at: now)
        after(cluster.random.below(Cluster.tick), tick)
    }

    private static func recover(
        _ disk: PlainDisk,
        of number: Int,
        at id: NodeID,
        in cluster: Cluster
    )
        -> Replica
    {
        var machine = Work.initialStateMachine()
        _ = machine.apply(.raiseLevel(.latest))
        let rule = SessionKeyRule(prefix: Array(Visitor.sessionPrefix.utf8))
        _ = machine.apply(.sessionKeys(.add(rule, seed: HashSeed(low: 1, high: 2))))
        _ = machine.apply(.setPolicy(IdleUser.policy))
        if cluster.isTogether, number == 0 { _ = machine.apply(.keepTogether) }
        let raft = RaftNode(
            configuration: RaftConfiguration(
                id: id,
                electionTicks: Cluster.electionTicks,
                seed: cluster.random.next(),
                votesWithheldFor: UInt64(Cluster.electionTicks) * Cluster.tick,
                reads: cluster.reads
            ),
            hardState: disk.hardState,
            snapshot: SnapshotMark(position: .origin, membership: Membership(voters: cluster.ids)),
            entries: disk.entries,
            startedAt: Instant(cluster.now)
        )
        var tuning = Tuning(
            parkingTicks: Cluster.parkingTicks,
            pendingTicks: 2 * Cluster.parkingTicks
        )
        tuning.useBatchTicks = cluster.random.pick([2, 8, 20])
        return Replica(group: GroupID(UInt16(number)), raft: raft, machine: machine, tuning: tuning)
    }

    var isPaused: Bool { cluster.now < pausedUntil }
    func lacks(_ kind: Shortage) -> Bool { shortage.kind == kind && cluster.now < shortage.until }
    var hasRequests: Bool { connections.contains(where: \.hasRequests) }

    var pulse: Pulse {
        var pulse = Pulse(cluster: "simulated", node: id.rawValue)
        // A proxy may not have heard of the slack yet.
        pulse.hasSlack = id.rawValue == 1
        (pulse.level, pulse.isReady) = (view.level, view.access.stage == .member)
        (pulse.isTogether, pulse.members) = (cluster.isTogether, cluster.members)
        if let leader = core.directory.entries[0].leader {
            (pulse.leader, pulse.term) = (leader.rawValue, groups[0].replica.raft.term.rawValue)
        }
        return pulse
    }

    func pause(for duration: UInt64) {
        guard !isPaused else { return }
        pausedUntil = cluster.now + duration
        guard duration <= UInt64(Cluster.patienceTicks) * Cluster.tick else { return }
        cluster.history.shortPauses.append(cluster.now - cluster.latencyMax...pausedUntil)
    }

    func stop() {
        core.isStopped = true
        view.clients.closeAll()
        connections = []
    }

    /// Schedules work for the event loop. What falls into a pause runs after it, in any order.
    func after(_ delay: UInt64, _ work: @escaping () -> Void) {
        cluster.after(delay) { [self] in
            guard !core.isStopped else { return }
            guard cluster.now <= pausedUntil else { return work() }
            after(pausedUntil - cluster.now + cluster.random.between(1...Time.millisecond), work)
        }
    }

    private func tick() {
        after(Cluster.tick, tick)
        lastTick = cluster.now
        if view.access.stage == .starting {
            if groups[0].replica.applied > .zero { view.access.stage = .member }
            for connection in connections { connection.serveLater() }
        }
        if cluster.hasSlowSnapshots {
            neighbors.update(core, at: cluster.now, on: id, isFull: cluster.hasFaults)
        }
        core.tick(space: lacks(.disk) ? .low : .ample)
        // Peers report their clocks every second. A long pause discards the earlier reports.
        for peer in core.peers where view.ticks.isMultiple(of: 20) {
            core.receive(timeOfDay, from: peer.id, at: now)
        }
    }

    func transferGroups(to peer: NodeID) {
        for group in groups where group.replica.isLeader {
            group.replica.transferLeadership(to: peer)
            core.markDirty(group)
        }
    }

    // MARK: Turns

    override var now: Instant { Instant(cluster.now) }
    override var isTickNear: Bool { cluster.now + 20 * Time.millisecond > lastTick + Cluster.tick }
    override var hasSubscribers: Bool { true }

    override func run(_ program: Program, in sandbox: inout Sandbox) -> Result<
        RESPValue, ErrorReply
    > {
        defer { if sandbox.effects.buildsOnDrafts { cluster.counts[.builtScripts] += 1 } }
        return Result { () throws(ErrorReply) in try program.appendOrRead(in: &sandbox) }
    }

    override func isPast(_ deadline: Instant) -> Bool { cluster.random.oneIn(16) }

    override func requestTurn(afterPause: Bool) {
        after(cluster.random.below(100 * Time.microsecond)) { self.turn(from: .begin) }
    }

    private func turn(from first: TurnPhase) {
        var next: TurnPhase? = first
        while let phase = next, !core.isStopped {
            if stall?.phase == phase, let duration = stall.take()?.duration {
                pause(for: duration)
                return cluster.after(duration) { self.turn(from: phase) }
            }
            next = core.run(phase)
        }
    }

    override func post(_ message: Message, of group: GroupID) { cluster.send(message, in: group) }

    override func executeEffects(of group: LocalGroup) {
        if let reason = group.effects.stop { cluster.fail("\(id.rawValue) stops: \(reason)") }
        if group.replica.isSlowed { cluster.counts[.slowedTurns] += 1 }
        cluster.observe(group.replica, group.effects.publications)
        if let batch = group.effects.persist {
            after(cluster.latency()) { [self] in
                disks[Int(group.id.rawValue)].store(batch)
                core.persisted(batch.mark, in: group)
            }
        }
        guard let leader = group.effects.leadership.map(\.leader) else { return }
        cluster.log(
            "\(id.rawValue): group \(group.id.rawValue) has leader \(leader?.rawValue ?? 0)"
        )
        core.directory.update(group.id, members: cluster.ids, leader: leader, at: now)
    }

    // MARK: Requests

    override func lookUp(_ request: Requests.ClientRequest, in id: GroupID, suitsFollower: Bool)
        -> Bool
    {
        // As if another reactor had the group.
        !cluster.random.oneIn(4) && super.lookUp(request, in: id, suitsFollower: suitsFollower)
    }

    override func submit(_ request: GroupRequest) {
        if request.action.isWrite { onWrite.take()?() }
        switch request.action {
        case .validate(let validation, _) where !validation.isTentative:
            cluster.counts[.confirmations] += 1
        case .write(.refresh(let refresh), _) where !refresh.isTentative:
            cluster.counts[.confirmations] += 1
        default: break
        }
        super.submit(request)
    }

    override func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        serially: Bool,
        then finish: @escaping (Value) -> Void
    ) { after(0) { finish(work()) } }

    // MARK: Peers

    override func forward(_ forward: Forward) {
        if !forwarders.contains(where: { $0.lane == forward.lane }) {
            forwarders.append(NodeForwarder(forward.lane, at: self))
        }
        forwarders.first { $0.lane == forward.lane }?.send(forward)
    }

    override func sendForwards() { for forwarder in forwarders { forwarder.flush() } }

    override func tickLinks() {
        // The links carry signs of life, also between nodes that share no leader.
        for peer in core.peers
        where cluster.nodes[peer.id]?.isPaused == false && cluster.separation(id, peer.id) == 0 {
            peer.received(at: view.ticks)
        }
        for forwarder in forwarders { forwarder.tick() }
    }

    override func withdrawForwardedWrites(of clients: Set<UInt64>?) {
        for forwarder in forwarders where forwarder.lane.isForWrites {
            if let clients { forwarder.withdraw(clients) } else { forwarder.withdrawAll() }
        }
    }

    override func stopWaiting(for peer: NodeID) {
        for forwarder in forwarders where forwarder.lane.peer == peer { forwarder.stopWaiting() }
    }
}
