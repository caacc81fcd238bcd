// Injects random faults. Each kind has its own interval, and temporary faults end after a random
// time. A disk is lost only if a majority of every current membership still has intact disks:
// beyond that, no consensus algorithm gives any guarantee.

import PeerWire
import RaftCore
import Replica

/// The classes of random faults; `FaultOptions` describes them.
enum FaultKind: Int, CaseIterable {
    case crash, powerLoss, pause, cut, clog, swizzle, slowDisk, hungDisk, fullDisk
    case damage, wipe, membership, transfer, clock, lowDiskSpace, upgrade, falseAlarm
}

struct FaultState {
    var random: Stream
    /// Cut links, with the serial number of the fault that cut them.
    var cuts: [(serial: UInt64, from: Int, to: Int)] = []
    var serial: UInt64 = 0

    init(seed: UInt64) { random = Stream(seed: seed, .faults) }
}

extension Simulator {
    private func fault(_ kind: FaultKind) -> Fault? {
        let faults = options.faults
        switch kind {
        case .crash: return faults.crash
        case .powerLoss: return faults.powerLoss
        case .pause: return faults.pause
        case .cut: return faults.cut
        case .clog: return faults.clog
        case .swizzle: return faults.swizzle
        case .slowDisk: return faults.slowDisk
        case .hungDisk: return faults.hungDisk
        case .fullDisk: return faults.fullDisk
        case .damage: return faults.damage
        case .wipe: return faults.wipe
        case .membership: return faults.membership
        case .transfer: return faults.transfer
        case .clock: return faults.clock
        case .lowDiskSpace: return faults.lowDiskSpace
        case .upgrade: return faults.upgrade
        case .falseAlarm: return faults.falseAlarm
        }
    }

    func scheduleFaults() {
        for kind in FaultKind.allCases { scheduleFault(kind) }
        queue.schedule(.administer, at: Time.second)
    }

    private func scheduleFault(_ kind: FaultKind) {
        guard let fault = fault(kind) else { return }
        let wait = faults.random.between(fault.interval)
        queue.schedule(.fault(kind), at: now + wait)
    }

    /// Injects one fault of this kind, and schedules the next one.
    func inject(_ kind: FaultKind) {
        guard phase == .safety, let fault = fault(kind) else { return }
        scheduleFault(kind)
        let length = faults.random.logUniform(fault.length)
        switch kind {
        case .crash: withRandomNode { crash($0, restartAfter: length) }
        case .pause: withRandomNode { pause($0, for: length) }
        case .powerLoss:
            counts[.powerLosses] += 1
            for node in nodes {
                crash(node, restartAfter: length + faults.random.below(Time.second))
            }
        case .cut: cut(for: length)
        case .clog: clog(for: length)
        case .swizzle: swizzle(for: length)
        case .slowDisk: withRandomNode { $0.diskFaults.slowUntil = now + length }
        case .hungDisk: withRandomNode { $0.diskFaults.hungUntil = now + length }
        case .fullDisk: withRandomNode { $0.diskFaults.fullUntil = now + length }
        case .damage: withRandomNode { damage($0, restartAfter: length) }
        case .wipe: withRandomNode { wipe($0) }
        case .membership: requestChange()
        case .transfer: transfer()
        case .clock: withRandomNode { disturbClock($0) }
        case .lowDiskSpace: withRandomNode { exhaustDiskSpace($0, until: now + length) }
        case .upgrade: upgrade(restartAfter: length)
        case .falseAlarm: withRandomNode { raiseFalseAlarm(about: $0, for: length) }
        }
    }

    /// Applies a fault to a random running node, with a bias toward the leader.
    private func withRandomNode(_ action: (SimNode) -> Void) {
        let running = nodes.filter { $0.status == .up }
        guard !running.isEmpty else { return }
        let leader = running.first { $0.process?.replica.isLeader == true }
        if let leader, faults.random.chance(permille: 350) { return action(leader) }
        action(faults.random.pick(running))
    }

    // MARK: Network

    /// Partitions the network in a random shape.
    private func cut(for length: UInt64) {
        let shape = faults.random.pick(CutShape.allCases)
        logTrace("the network is cut: \(shape)")
        cut(shape.links(among: cutOrder(), &faults.random), for: length)
    }

    /// Returns all nodes in random order, with a bias toward the leader coming first. Partition
    /// shapes single out the first node.
    private func cutOrder() -> [Int] {
        var order = Array(1...nodes.count)
        faults.random.shuffle(&order)
        let leader = nodes.last { $0.process?.replica.isLeader == true }
        if let leader, faults.random.chance(permille: 400) {
            order.removeAll { $0 == leader.number }
            order.insert(leader.number, at: 0)
        }
        return order
    }

    func cut(_ links: [(from: Int, to: Int)], for length: UInt64) {
        counts[.cuts] += 1
        faults.serial += 1
        for (from, to) in links {
            network.cut(from: from, to: to)
            faults.cuts.append((faults.serial, from, to))
        }
        queue.schedule(.heal(serial: faults.serial), at: now + length)
    }

    /// Restores the links that the fault `serial` cut, unless another fault has cut them too.
    func heal(_ serial: UInt64) {
        guard phase == .safety else { return }
        let healed = faults.cuts.filter { $0.serial == serial }
        faults.cuts.removeAll { $0.serial == serial }
        for cut in healed
        where !faults.cuts.contains(where: { $0.from == cut.from && $0.to == cut.to }) {
            network.heal(from: cut.from, to: cut.to)
        }
        logTrace("a cut is healed")
    }

    /// Resets the links to a running node, up to eight times. Some peers also conclude that it has
    /// died, as behind a firewall that rejects their connections.
    private func raiseFalseAlarm(about node: SimNode, for length: UInt64) {
        counts[.falseAlarms] += 1
        for other in nodes where other.id != node.id {
            let isMisled =
                options.faults.misledNode.map { $0 == other.number }
                ?? faults.random.chance(permille: 600)
            for _ in 0...faults.random.below(8) {
                let time = now + faults.random.below(length + 1)
                queue.schedule(
                    .input(other.number, epoch: other.epoch, .lostContact(node.id)),
                    at: time
                )
                guard isMisled else { continue }
                queue.schedule(
                    .input(other.number, epoch: other.epoch, .peerDied(node.id)),
                    at: time + 1
                )
            }
        }
        logTrace("the links to \(node.number) are reset")
    }

    /// Makes some links hold back their frames.
    private func clog(for length: UInt64) {
        counts[.clogs] += 1
        for from in 1...nodes.count {
            for to in 1...nodes.count where from != to && faults.random.chance(permille: 300) {
                network.clog(from: from, to: to, until: now + length)
            }
        }
        logTrace("links are clogged")
    }

    /// Clogs all links of some nodes, then unclogs the nodes one by one in random order.
    private func swizzle(for length: UInt64) {
        counts[.clogs] += 1
        for number in 1...nodes.count where faults.random.chance(permille: 500) {
            let end = now + length / 2 + faults.random.below(length + 1)
            for other in 1...nodes.count where other != number {
                network.clog(from: number, to: other, until: end)
                network.clog(from: other, to: number, until: end)
            }
        }
        logTrace("links are swizzled")
    }

    // MARK: Disks

    /// Whether the node's disk can be lost without the group losing acknowledged data.
    func canLoseDisk(_ node: SimNode) -> Bool {
        let intact = nodes.filter { $0.isIntact && $0.id != node.id }.map(\.number)
        return currentMemberships().allSatisfy { hasMajority(intact, of: $0) }
    }

    /// Damages the disk and usually restarts the node, which detects the damage at startup.
    private func damage(_ node: SimNode, restartAfter delay: UInt64) {
        guard !node.isDamaged, !node.isWipedWithOldID, canLoseDisk(node) else { return }
        node.isDamaged = true
        switch faults.random.below(5) {
        case 4:
            // Crash first: an outdated disk copy cannot be restored while the files are open.
            crash(node, restartAfter: delay)
            node.isDamaged = node.disk.restoreOutdatedCopy()
            guard node.isDamaged else { return }
            counts[.oldImages] += 1
        case 0 where node.disk.misdirect(&faults.random): counts[.misdirectedWrites] += 1
        case 1 where node.disk.loseTail(&faults.random): counts[.misdirectedWrites] += 1
        default:
            node.disk.flipBit(&faults.random)
            counts[.flippedBits] += 1
        }
        logTrace("the disk of \(node.number) is damaged")
        if faults.random.chance(permille: 700) { crash(node, restartAfter: delay) }
    }

    /// Makes the disk nearly or completely full. Writes to a full disk block until `end`.
    private func exhaustDiskSpace(_ node: SimNode, until end: UInt64) {
        node.diskFaults.lowUntil = end
        logTrace("\(node.number) has a nearly full disk")
        guard faults.random.chance(permille: 400) else { return }
        node.diskFaults.exhaustedUntil = end
        node.diskFaults.hungUntil = max(node.diskFaults.hungUntil, end)
    }

    /// Replaces the disk with an empty one. Sometimes restarts the node under its old id; peers
    /// that knew its old disk refuse it. A node that bootstrapped its group alone is never
    /// restarted: it needs no peer, so it would start a second group.
    private func wipe(_ node: SimNode) {
        guard !node.isWipedWithOldID, canLoseDisk(node) else { return }
        counts[.wipedDisks] += 1
        logTrace("the disk of \(node.number) is lost")
        crash(node, restartAfter: nil)
        let old = node.disk.incarnation
        let isKnown = nodes.allSatisfy { other in
            other.id == node.id || other.status != .up || other.peerIncarnations[node.id] == old
        }
        node.status = .lost
        guard isKnown, bootstrapMembership(of: node).voters != [node.id],
            faults.random.chance(permille: 500), nodes.allSatisfy({ $0.status != .down })
        else { return }
        node.disk = Self.newDisk(
            node.id,
            membership: bootstrapMembership(of: node),
            salt: faults.random.next(),
            state: initialStateMachine()
        )
        startWiped(node)
    }

    // MARK: Clocks

    /// Changes the speed of the node's monotonic clock, or makes its wall clock jump.
    private func disturbClock(_ node: SimNode) {
        guard faults.random.chance(permille: 600) || !options.clocks.changesSpeed else {
            counts[.clockChanges] += 1
            node.clock.setSpeed(driftPPM: drawDrift(node.id, &faults.random), at: now)
            logTrace("the clock of \(node.number) runs at another speed")
            return
        }
        counts[.clockJumps] += 1
        let jump = Int64(faults.random.logUniform(Time.millisecond...options.clocks.jumpMax))
        node.clock.wallOffset = faults.random.chance(permille: 500) ? jump : -jump
        recordWallOffset(of: node)
        logTrace("the wall clock of \(node.number) jumps")
    }

    // MARK: Leadership

    private func transfer() {
        let leaders = nodes.filter { $0.process?.replica.isLeader == true }
        guard let leader = leaders.last else { return }
        let members = leader.membership.members.filter { $0.id != leader.id }
        guard !members.isEmpty else { return }
        let target = faults.random.pick(members).id
        counts[.transfers] += 1
        logTrace("\(leader.number) is to transfer its leadership to \(target.rawValue)")
        deliver(.transfer(target), to: leader.number, leader.epoch)
    }

    /// Restores all cut and clogged links, at the end of the safety phase.
    func endFaults() {
        faults.cuts.removeAll()
        network.healAll()
    }
}
