// Starts processes from their disks, crashes them, and pauses them.

import Bytes
import PeerWire
import RaftCore
import RaftInvariants
import Replica
import StateInvariants
import StateMachine

extension Simulator {
    /// Adds a node with a new disk and `membership` as the initial membership of its group.
    func addNode(_ id: NodeID, membership: Membership) {
        precondition(Int(id.rawValue) == nodes.count + 1, "ids are given in order")
        var random = Stream(seed: options.seed, .clocks, id.rawValue)
        let clock = NodeClock(
            start: random.between(Time.second...1_000 * Time.second),
            driftPPM: drawDrift(id, &random),
            wallOffset: drawWallOffset(&random)
        )
        nodes.append(
            SimNode(
                id: id,
                disk: Self.newDisk(
                    id,
                    membership: membership,
                    salt: random.next(),
                    state: initialStateMachine()
                ),
                clock: clock,
                // A node that is added later has the release that the operator uses at that time.
                release: options.faults.upgrade != nil && nodes.count < options.nodes
                    ? .floor : .latest,
                membership: membership,
                seed: options.seed
            )
        )
        recordWallOffset(of: nodes[nodes.count - 1])
    }

    static func newDisk(
        _ id: NodeID,
        membership: Membership,
        salt: UInt64,
        state: StateMachine = Work.initialStateMachine()
    ) -> SimDisk {
        guard let incarnation = Incarnation(rawValue: salt | 1) else {
            preconditionFailure("an odd number is not 0")
        }
        let mark = SnapshotMark(position: .origin, membership: membership)
        return SimDisk(
            incarnation: incarnation,
            first: SnapshotFile(mark: mark, bytes: state.encodedSnapshot())
        )
    }

    /// Returns a random clock drift in parts per million.
    func drawDrift(_ id: NodeID, _ random: inout Stream) -> Int64 {
        let bound = options.clocks.driftPPMMax
        if let slowest = options.clocks.slowest { return id == slowest ? -bound : bound }
        // Favor the extremes, which are the most likely to expose bugs.
        switch random.below(4) {
        case 0: return bound
        case 1: return -bound
        default: return Int64(random.below(UInt64(2 * bound + 1))) - bound
        }
    }

    func drawWallOffset(_ random: inout Stream) -> Int64 {
        let bound = options.clocks.wallOffsetMax
        return Int64(random.below(2 * bound + 1)) - Int64(bound)
    }

    // MARK: Starting

    /// Recovers the node's disk, starts a process from it, and checks that no durable state was
    /// lost.
    func start(_ node: SimNode) {
        guard node.status == .down else { return }
        let isTrusted = options.sabotage == .ignoresDamage
        let found = node.disk.recover(isTrusted: isTrusted) ?? salvage(node)
        guard var recovered = found, let machine = machine(of: recovered.snapshot) else { return }
        if options.sabotage == .losesVote { recovered.hardState.vote = nil }
        node.disk.open()
        let wasDamaged = node.isDamaged
        node.isDamaged = false
        node.wasCorrupt = false
        node.epoch += 1
        node.starts += 1
        node.status = .up
        counts[.starts] += 1
        node.checkedCommit = .zero
        if node.starts > 1, options.clocks.rebootsClock {
            node.clock.reboot(at: now, to: node.schedulingRandom.below(1_000 * Time.second))
        }
        let raft = RaftNode(
            configuration: configuration(of: node),
            hardState: recovered.hardState,
            snapshot: recovered.snapshot.mark,
            base: recovered.base,
            entries: recovered.entries,
            startedAt: node.clock.instant(at: now)
        )
        if machine.level > node.release {
            // The old release would refuse this data directory, so the operator upgrades the node.
            counts[.tooOld] += 1
            node.release = .latest
        }
        var replica = Replica(
            group: Self.group,
            raft: raft,
            machine: maybeCorrupt(machine, of: node),
            tuning: options.tuning,
            highestLevel: node.release
        )
        replica.isNewCluster = node.number <= options.nodes && options.faults.upgrade == nil
        replica.startsTogether = options.startsTogether
        replica.isRiseDue = options.faults.upgrade == nil || options.risesByItself
        let process = Process(replica, on: node, in: self, knownPeers: knownPeers(of: node))
        process.knownPeers.level = max(.floor, machine.level)
        node.process = process
        node.membership = raft.membership
        logTrace(
            "\(node.number) starts in term \(raft.term.rawValue), snapshot "
                + "\(raft.snapshot.position.text), log from \(recovered.base.text), "
                + "\(recovered.entries.count) entries, now to \(raft.log.last.text)"
        )
        let violation = node.isWipedWithOldID ? nil : node.shadow.checkRestart(raft)
        if let violation, !isTrusted { return fail("\(node.number) starts, but \(violation)") }
        if wasDamaged { node.shadow.recordReappeared(recovered.entries) }
        if let violation = raft.brokenInvariant() {
            fail("\(node.number) starts, but \(violation)")
        }
        scheduleTick(node, process)
    }

    /// Returns the initial membership in the node's configuration.
    func bootstrapMembership(of node: SimNode) -> Membership {
        guard node.number <= options.nodes else { return .none }
        return Membership(voters: (1...UInt64(options.nodes)).map { NodeID($0) })
    }

    /// Recovers what is left of a damaged disk; `nil` if the node must not start.
    private func salvage(_ node: SimNode) -> SimDisk.Recovered? {
        guard node.isDamaged else {
            fail("\(node.number) reports damage on a disk without faults")
            return nil
        }
        counts[.damageNoticed] += 1
        let origin = SnapshotFile(
            mark: SnapshotMark(position: .origin, membership: bootstrapMembership(of: node)),
            bytes: initialStateMachine().encodedSnapshot()
        )
        guard node.disk.salvage(origin: origin), let recovered = node.disk.recover() else {
            node.status = .lost
            logTrace("\(node.number) finds its disk damaged and does not start")
            return nil
        }
        counts[.salvages] += 1
        logTrace("\(node.number) finds its disk damaged and repairs its log")
        node.shadow.recordLoss(base: recovered.base.index, recovered.entries)
        return recovered
    }

    private func machine(of file: SnapshotFile) -> StateMachine? {
        do {
            return try StateMachine(snapshot: file.bytes)
        } catch {
            return nil
        }
    }

    private func configuration(of node: SimNode) -> RaftConfiguration {
        RaftConfiguration(
            id: node.id,
            electionTicks: options.electionTicks,
            heartbeatTicks: options.heartbeatTicks,
            seed: options.seed &* 0x9e37_79b9_7f4a_7c15 &+ node.id.rawValue &* 1_000
                &+ node.starts,
            votesWithheldFor: options.votesWithheldFor,
            reads: options.reads,
            priority: options.preferred == node.id ? .preferred : .normal,
            diskStallTicks: options.diskStallTicks,
            limits: options.limits
        )
    }

    /// Returns the handshake message that the node sends to its peers.
    func hello(of node: SimNode) -> Hello {
        Hello(
            cluster: Self.cluster,
            node: node.id,
            groupCount: 1,
            level: node.release,
            incarnation: node.disk.incarnation
        )
    }

    private func knownPeers(of node: SimNode) -> KnownPeers {
        let ownHello = hello(of: node)
        guard let bytes = node.disk.knownPeers else { return KnownPeers(own: ownHello) }
        do {
            return try KnownPeers(encoded: bytes[...], own: ownHello)
        } catch {
            fail("\(node.number) cannot read its known peers: \(error)")
            return KnownPeers(own: ownHello)
        }
    }

    // MARK: Crashing

    /// Kills the process and schedules a restart after `delay`, unless `delay` is `nil`.
    func crash(_ node: SimNode, restartAfter delay: UInt64?) {
        guard node.status == .up, let process = node.process else { return }
        counts[.crashes] += 1
        logTrace("\(node.number) crashes")
        resolvePendingWrites(node, process)
        node.process = nil
        node.status = .down
        node.epoch += 1
        endPause(of: node)
        node.hasDeferredSteps = false
        breakConnections(of: node, process)
        if let delay { queue.schedule(.start(node.number, epoch: node.epoch), at: now + delay) }
    }

    /// Decides what happens to the writes in flight when the process crashes.
    private func resolvePendingWrites(_ node: SimNode, _ process: Process) {
        if let batch = process.pendingBatch {
            let isLost = options.sabotage == .answersBeforeSync
            switch isLost ? 0 : node.diskRandom.below(3) {
            case 0:
                counts[.lostBatches] += 1
            case 1:
                // A torn write fails its checksum, so the incomplete transaction is ignored.
                counts[.tornWrites] += 1
                if node.diskRandom.chance(permille: 500) { node.disk.storeVote(batch.hardState) }
            default:
                let updatesMark = node.diskRandom.chance(permille: 500)
                makeDurable(batch, on: node, updatesMark: updatesMark)
            }
        }
        if let file = process.pendingSnapshot {
            if options.sabotage != .snapshotNotSynced, node.diskRandom.chance(permille: 300) {
                node.disk.store(file)
            } else {
                counts[.snapshotsLost] += 1
            }
        }
    }

    /// Notifies peers and clients that the process has crashed, if the network allows it.
    private func breakConnections(of node: SimNode, _ process: Process) {
        for other in nodes where other.id != node.id {
            guard let peer = other.process, other.status == .up else { continue }
            peer.closeLink(from: node.id)
            guard let delay = network.disconnectDelay(from: node.number, to: other.number) else {
                continue
            }
            queue.schedule(
                .input(other.number, epoch: other.epoch, .lostContact(node.id)),
                at: now + delay
            )
            // The attempt to connect again takes a round trip. The node may have restarted by then.
            queue.schedule(
                .input(other.number, epoch: other.epoch, .peerDied(node.id)),
                at: now + 3 * delay
            )
        }
        // Fail the pending requests in arrival order.
        for token in process.requests.keys.sorted(by: { $0.rawValue < $1.rawValue }) {
            guard let request = process.requests[token] else { continue }
            sendReply(.broken, to: request)
        }
    }

    // MARK: Pausing

    /// Suspends the process for `duration`, like SIGSTOP or a paused virtual machine.
    func pause(_ node: SimNode, for duration: UInt64) {
        guard node.status == .up, !node.isPaused(at: now) else { return }
        counts[.pauses] += 1
        node.pausedUntil = now + duration
        let stopsClocks = options.clocks.stopWithProcess
        if stopsClocks {
            counts[.clockStops] += 1
            node.clock.stop(at: now, until: node.pausedUntil)
            recordWallOffset(of: node)
        }
        logTrace("\(node.number) is paused\(stopsClocks ? ", with its clocks" : "")")
        queue.schedule(.resume(node.number), at: node.pausedUntil)
    }

    func endPause(of node: SimNode) {
        node.pausedUntil = min(node.pausedUntil, now)
        node.clock.restart(at: now)
    }

    func resume(_ node: SimNode) {
        guard !node.isPaused(at: now), node.hasDeferredSteps, let process = node.process else {
            return
        }
        node.hasDeferredSteps = false
        logTrace("\(node.number) resumes")
        if process.position < process.steps.count {
            if !process.isStalled { runSteps(node, process) }
        } else {
            scheduleTurn(node, process)
        }
    }
}
