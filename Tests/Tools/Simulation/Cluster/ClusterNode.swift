// A process with one event loop. It connects `Requests` to the replicas as the server's `Reactor`
// does, in the same order, and can be paused between the phases of a turn.
//
// It must never decide about a request: only the code under test does that.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

final class ClusterNode {
    struct Disk {
        var hardState = HardState()
        var entries: [Entry] = []

        mutating func store(_ batch: PersistBatch) {
            hardState = batch.hardState
            guard let first = batch.entries.first else { return }
            entries.replaceSubrange((Int(first.index.rawValue) - 1)..., with: batch.entries)
        }
    }

    private final class Group {
        var replica: Replica
        var effects = ReplicaEffects()
        let requests: GroupRequests
        var isDirty = false

        init(_ replica: Replica, _ view: NodeView) {
            (self.replica, requests) = (replica, GroupRequests(view))
        }
    }

    let id: NodeID
    let view: NodeView
    unowned let cluster: Cluster
    private(set) var disks: [Disk]
    private(set) var leaders: GroupDirectory
    var connections: [NodeConnection] = []
    private var groups: [Group] = []
    private var forwarders: [NodeForwarder] = []
    /// The tick of each peer's last message.
    private var lastContact: [NodeID: Int] = [:]
    private var lastTick: UInt64 = 0
    private var isTurnScheduled = false
    private var isStopped = false
    private var pausedUntil: UInt64 = 0
    /// A pause before this phase of a turn.
    var stall: (phase: Int, duration: UInt64)?
    /// Runs once, when the next write is submitted.
    var onWrite: (() -> Void)?

    init(_ id: NodeID, _ disks: [Disk], in cluster: Cluster) {
        (self.id, self.disks, self.cluster) = (id, disks, cluster)
        leaders = GroupDirectory(of: id, groupCount: disks.count, reactorCount: 1)
        let secrets = SeededSecrets(seed: cluster.random.next())
        view = NodeView(
            reactor: 0,
            cluster: 1,
            groupCount: disks.count,
            parkingTicks: Cluster.parkingTicks,
            patienceTicks: Cluster.patienceTicks,
            tickMilliseconds: Int(Cluster.tick / Time.millisecond),
            reader: RequestReader(secrets: secrets, bounds: RequestBounds(valueBytesMax: 1 << 20))
        )
        (view.isTogether, view.expireSlack) = (cluster.isTogether, 1_000)
        view.access =
            cluster.hasUsers ? AccessPolicy(.starting, .users) : AccessPolicy(.member, .open)
        view.access.hasKeys = cluster.hasUsers
        groups = disks.indices.map { Group(recover($0), view) }
        checkForPause()
        after(cluster.random.below(Cluster.tick), tick)
    }

    private func recover(_ number: Int) -> Replica {
        var machine = Work.initialStateMachine()
        _ = machine.apply(.raiseLevel(.latest))
        let rule = SessionKeyRule(prefix: Array(Visitor.sessionPrefix.utf8))
        _ = machine.apply(.sessionKeys(.add(rule, seed: HashSeed(low: 1, high: 2))))
        if cluster.isTogether, number == 0 { _ = machine.apply(.keepTogether) }
        let raft = RaftNode(
            configuration: RaftConfiguration(
                id: id,
                electionTicks: Cluster.electionTicks,
                seed: cluster.random.next(),
                votesWithheldFor: UInt64(Cluster.electionTicks) * Cluster.tick,
                reads: cluster.reads
            ),
            hardState: disks[number].hardState,
            snapshot: SnapshotMark(position: .origin, membership: Membership(voters: cluster.ids)),
            entries: disks[number].entries,
            startedAt: now
        )
        let tuning = Tuning(parkingTicks: Cluster.parkingTicks, pendingTicks: Cluster.parkingTicks)
        var replica = Replica(
            group: GroupID(UInt16(number)),
            raft: raft,
            machine: machine,
            tuning: tuning
        )
        replica.publishesSince = .zero
        for peer in cluster.ids where peer != id { replica.setLevel(.latest, of: peer) }
        leaders.update(replica.group, members: cluster.ids, leader: nil, at: now)
        return replica
    }

    var isPaused: Bool { cluster.now < pausedUntil }
    var hasRequests: Bool { connections.contains(where: \.hasRequests) }

    func pause(for duration: UInt64) {
        guard !isPaused else { return }
        pausedUntil = cluster.now + duration
        guard duration <= UInt64(Cluster.patienceTicks) * Cluster.tick else { return }
        cluster.history.shortPauses.append(cluster.now - cluster.latencyMax...pausedUntil)
    }

    func stop() {
        isStopped = true
        view.clients.closeAll()
        connections = []
    }

    /// Schedules work for the event loop. What falls into a pause runs after it, in any order.
    func after(_ delay: UInt64, _ work: @escaping () -> Void) {
        cluster.after(delay) { [self] in
            guard !isStopped else { return }
            guard cluster.now <= pausedUntil else { return work() }
            after(pausedUntil - cluster.now + cluster.random.between(1...Time.millisecond), work)
        }
    }

    // MARK: Inputs

    private func tick() {
        after(Cluster.tick, tick)
        view.ticks += 1
        lastTick = cluster.now
        checkForPause()
        if view.access.stage == .starting {
            if groups[0].replica.applied > .zero { view.access.stage = .member }
            for connection in connections { connection.serveLater() }
        }
        for group in groups {
            group.replica.tick(at: now, into: &group.effects)
            markDirty(group)
        }
        for peer in cluster.ids where peer != id {
            // The links carry signs of life, also between nodes that share no leader.
            if cluster.nodes[peer]?.isPaused == false, cluster.separation(id, peer) == 0 {
                lastContact[peer] = view.ticks
            }
            guard silentTicks(of: peer) == Cluster.electionTicks + 1 else { continue }
            replaceLeader(peer)
            for forwarder in forwarders where forwarder.lane.peer == peer {
                forwarder.stopWaiting()
            }
        }
        for forwarder in forwarders { forwarder.tick() }
        view.clients.tick()
    }

    func silentTicks(of peer: NodeID) -> Int { view.ticks - lastContact[peer, default: 0] }

    func receive(_ message: Message, in group: Int) {
        let turn = groups[group].replica.receive(message, at: now)
        guard turn == .short, !groups[group].isDirty else { return markDirty(groups[group]) }
        var replies: [Message] = []
        groups[group].replica.endShortTurn { replies.append($0) }
        for reply in replies { cluster.send(reply, in: group) }
    }

    func replaceLeader(_ peer: NodeID) {
        for group in groups where group.replica.raft.leader == peer {
            group.replica.peerDied(peer, at: now)
            group.requests.redirectTarget = nil
            markDirty(group)
        }
    }

    func transferGroups(to peer: NodeID) {
        for group in groups where group.replica.isLeader {
            group.replica.transferLeadership(to: peer)
            markDirty(group)
        }
    }

    func checkForPause() {
        guard
            view.clients.checkForPause(
                atMilliseconds: cluster.now / Time.millisecond,
                tick: view.ticks
            )
        else { return }
        for forwarder in forwarders where forwarder.lane.isForWrites { forwarder.withdrawAll() }
    }

    // MARK: Turns

    private func markDirty(_ group: Group) {
        group.isDirty = true
        scheduleTurn()
    }

    func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        after(cluster.random.below(100 * Time.microsecond)) {
            self.turn(from: 0, at: self.timeOfDay)
        }
    }

    private func turn(from first: Int, at time: MachineTime) {
        for phase in first...4 where !isStopped {
            if stall?.phase == phase, let duration = stall.take()?.duration {
                pause(for: duration)
                return cluster.after(duration) { self.turn(from: phase, at: time) }
            }
            switch phase {
            case 0:
                isTurnScheduled = false
                checkForPause()
                view.clients.beginTurn(of: self)
            case 1: for connection in connections { connection.serve() }
            case 2:
                for number in groups.indices where groups[number].isDirty {
                    endTurn(number, at: time)
                }
            case 3: for group in groups { answer(from: group, at: time) }
            default:
                for forwarder in forwarders { forwarder.flush() }
                for connection in connections { connection.flush() }
            }
        }
    }

    private func endTurn(_ number: Int, at time: MachineTime) {
        let group = groups[number]
        group.isDirty = false
        if cluster.hasSlowSnapshots {
            group.replica.memoryLimit = MemoryLimit(bytes: 1 << 30)
            if cluster.hasFaults {
                group.replica.memoryLimit?.logRoom = .simulated(at: cluster.now, on: id)
            }
            if group.replica.isSlowed { cluster.counts[.slowedTurns] += 1 }
        }
        group.replica.endTurn(wallTime: time, monotonicTime: now, into: &group.effects)
        if let reason = group.effects.stop { cluster.fail("\(id.rawValue) stops: \(reason)") }
        group.requests.endTurn(of: &group.replica, &group.effects)
        cluster.observe(group.replica, group.effects.publications)
        for message in group.effects.send { cluster.send(message, in: number) }
        if let batch = group.effects.persist {
            after(cluster.latency()) { self.store(batch, number) }
        }
        if let leadership = group.effects.leadership {
            cluster.log(
                "\(id.rawValue): group \(number) has leader \(leadership.leader?.rawValue ?? 0)"
            )
            leaders.update(
                group.replica.group,
                members: cluster.ids,
                leader: leadership.leader,
                at: now
            )
            if leadership.leader != nil { view.clients.hasNewLeader = true }
            scheduleTurn()
        }
        if group.effects.isUnfinished { markDirty(group) }
        group.effects.removeAll()
    }

    private func store(_ batch: PersistBatch, _ number: Int) {
        disks[number].store(batch)
        groups[number].replica.persisted(batch.mark)
        markDirty(groups[number])
    }

    private func answer(from group: Group, at time: MachineTime) {
        while group.requests.hasAnswers {
            // The turn's time may run out.
            if cluster.random.oneIn(16) { return scheduleTurn() }
            if let lookup = group.requests.nextLookup(
                from: &group.replica,
                now: time,
                clock: { now }
            ) {
                lookup.deliver()
                continue
            }
            guard
                let (request, verdict) = group.requests.next(
                    from: &group.replica,
                    now: time,
                    clock: { now }
                )
            else { return }
            switch verdict {
            case .result(let result), .unknownID(let result, _): send(result, to: request.target)
            case .redirect(let leader): route(request, to: leader)
            case .again: submit(request)
            case .failed(let answer):
                let result = group.requests.failure(answer, of: request, nodeName: "", fullNode: "")
                send(result, to: request.target)
            case .longRead, .backup, .script: cluster.fail("no client asks for \(verdict)")
            }
        }
    }

    private func send(_ result: StepResult, to target: ReplyTarget) {
        if case .needsConfirmation = result { cluster.counts[.confirmations] += 1 }
        view.clients[target.connection]?.receive(result, for: target)
    }

    private func route(_ request: GroupRequest, to leader: NodeID) {
        let route = leaders.route(
            to: request.group,
            from: 0,
            replica: .follows(leader),
            elsewhere: request.elsewhere,
            attempt: request.ticksWaited
        ) { _ in true }
        view.clients[request.target.connection]?.follow(route, for: request.target)
    }
}

extension ClusterNode: RequestHost {
    var now: Instant { Instant(cluster.now) }
    var timeOfDay: MachineTime { NodeClock.correctTime(at: cluster.now) }
    var isTickNear: Bool { cluster.now + 20 * Time.millisecond > lastTick + Cluster.tick }
    var scriptSources: any ScriptSources { NoScripts() }

    func level(of group: GroupID) -> ClusterLevel { .latest }
    func hasMember(below level: ClusterLevel) -> Bool { false }
    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int { 0 }
    func recordRefusedCommand(by user: [UInt8], from address: String) {}

    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue) {
        after(0) { self.send(.value(work()), to: target) }
    }

    func lookUp(_ request: Requests.ClientRequest, in id: GroupID, suitsFollower: Bool) -> Bool {
        let group = groups[Int(id.rawValue)]
        // As if another reactor had the group.
        guard !cluster.random.oneIn(4),
            group.requests.lookUp(
                request,
                suitsFollower: suitsFollower,
                in: &group.replica,
                into: &group.effects
            )
        else { return false }
        markDirty(group)
        return true
    }

    func submit(_ request: GroupRequest) {
        if request.action.isWrite { onWrite.take()?() }
        let group = groups[Int(request.group.rawValue)]
        switch group.requests.submit(
            request,
            to: &group.replica,
            hasInput: group.isDirty,
            into: &group.effects
        ) {
        case .accepted: markDirty(group)
        case .redirect(let leader): route(request, to: leader)
        case .hold: view.clients[request.target.connection]?.follow(.hold, for: request.target)
        case .script: cluster.fail("no client sends a script")
        }
    }

    func forward(_ forward: Forward) {
        if !forwarders.contains(where: { $0.lane == forward.lane }) {
            forwarders.append(NodeForwarder(forward.lane, at: self))
        }
        forwarders.first { $0.lane == forward.lane }?.send(forward)
    }

    func withdrawWrites(of clients: Set<UInt64>) {
        for forwarder in forwarders where forwarder.lane.isForWrites { forwarder.withdraw(clients) }
        for group in groups where group.replica.hasParkedRequests {
            group.requests.dropParkedWrites(
                of: clients,
                at: 0,
                in: &group.replica,
                into: &group.effects
            )
            markDirty(group)
        }
    }
}

final class NoScripts: ScriptSources {
    func check(_ script: Script) {}
    func resolve(_ script: inout Script) {}
    func contains(_ sum: String) -> Bool { false }
    func removeAll() {}
}
