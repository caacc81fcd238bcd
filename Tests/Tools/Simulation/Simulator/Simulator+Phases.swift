// The phases of a run: when each one ends, and what must be true by then.
//
//     safety   faults are injected while clients work
//     core     only a majority of the voters (the core) is healed; it must serve a write and a read
//     whole    all nodes are healed; all members must reach the same state
//     settled  after an idle period all keys are read
//
// The last client, the probe, sends the write and the read of the core phase, and the final reads.
// The other clients start no operations after the core phase.

import Checkers
import RaftCore
import Replica
import StateMachine

struct PhaseState {
    /// The nodes that are healed first.
    var core: [Int] = []
    /// The time by which the phase must have reached its goal.
    var deadline: UInt64 = 0
    /// The time since which there have been no faults.
    var settledAt = UInt64.max
    var random: Stream

    /// How long an expired record may still be visible in an idle group: until the next entry after
    /// the leader's clock has passed its deadline.
    static let lateBy = 2 * Time.second

    init(seed: UInt64) { random = Stream(seed: seed, .healing) }
}

extension Simulator {
    /// Checks whether the current phase has ended, and schedules the next check.
    func checkPhase() {
        switch phase {
        case .safety:
            let isLongEnough = now >= options.duration && operations >= options.operations
            if isLongEnough || now >= options.duration * 6 { beginCore() }
        case .core:
            if now > phases.deadline {
                return fail("no progress within the time limit by the healed nodes \(phases.core)")
            }
        case .whole:
            if isConverged(), advanceFencingTest() { return beginSettled() }
            if failure != nil { return }
            if now > phases.deadline, !fencing.isAwaitingDetection {
                return fail("not converged: \(describeNodes())")
            }
        case .settled:
            if now > phases.deadline { return fail("the final reads exceeded the time limit") }
        case .over: return
        }
        queue.schedule(.checkPhase, at: now + 100 * Time.millisecond)
    }

    /// The time limit of a phase. Allows for split votes, withheld votes, and snapshots sent in
    /// small chunks.
    private var phaseTimeout: UInt64 {
        20 * Time.second + 40 * options.electionTimeout + 10 * options.votesWithheldFor
    }

    // MARK: Core phase

    private func beginCore() {
        phase = .core
        phases.core = drawCore()
        phases.deadline = now + phaseTimeout
        logTrace("only \(phases.core) are healed")
        endFaults()
        // Healing a node heals its links to all others, so the others must be broken afterwards.
        for node in nodes where phases.core.contains(node.number) { healNode(node) }
        for node in nodes where !phases.core.contains(node.number) { breakPermanently(node) }
        for number in phases.core { network.isFaultFree[number] = true }
        clients[clients.count - 1].script = [
            .key(Workload.probeKey, .set(RegisterSet(value: 1)), bytes: 8),
            .key(Workload.probeKey, .get, bytes: 0),
        ]
        queue.schedule(.wake(client: clients.count - 1), at: now)
    }

    /// Returns a random set of nodes that includes a majority of each of `currentMemberships()`.
    private func drawCore() -> [Int] {
        var candidates = nodes.filter(\.isIntact).map(\.number)
        phases.random.shuffle(&candidates)
        let memberships = currentMemberships()
        var core: [Int] = []
        for candidate in candidates {
            if memberships.allSatisfy({ hasMajority(core, of: $0) }) { break }
            let isVoter = memberships.contains { $0.isVoter(nodes[candidate - 1].id) }
            if isVoter { core.append(candidate) }
        }
        return core.sorted()
    }

    /// Returns every membership that is current on some node, or may be soon.
    func currentMemberships() -> [Membership] {
        let current = nodes.filter { !$0.isLost && checker.isCurrent($0.membership) }
            .map(\.membership)
        return current + current.flatMap(afterPromotions)
    }

    /// Returns the memberships on the way through the pending promotions. A leader promotes one
    /// member at a time, in the order in which they catch up.
    private func afterPromotions(_ membership: Membership) -> [Membership] {
        membership.members.filter { $0.role == .joining }.flatMap { joining in
            let members = membership.members.filter { $0.id != joining.replaces }.map {
                $0.id == joining.id ? Member(id: $0.id, role: .voter) : $0
            }
            let next = Membership(members: members, highestID: membership.highestID)
            return [next] + afterPromotions(next)
        }
    }

    /// Whether `numbers` are a majority of `membership`.
    func hasMajority(_ numbers: [Int], of membership: Membership) -> Bool {
        isMajority(of: membership) { numbers.contains(Int($0.rawValue)) }
    }

    private func healNode(_ node: SimNode) {
        // A write to a permanently hung disk never completes, so restart the process.
        if node.diskFaults.hungUntil == .max { crash(node, restartAfter: Time.millisecond) }
        node.diskFaults = DiskFaultState()
        endPause(of: node)
        resume(node)
        for other in nodes where other.id != node.id {
            network.heal(from: node.number, to: other.number)
            network.heal(from: other.number, to: node.number)
        }
        if node.status == .down {
            queue.schedule(.start(node.number, epoch: node.epoch), at: now + Time.millisecond)
        }
    }

    /// Breaks a node for the rest of the core phase: it may be down, unreachable, or reachable in
    /// one direction. The healed nodes must work nevertheless.
    private func breakPermanently(_ node: SimNode) {
        switch phases.random.below(5) {
        // With a hung disk, the process still answers requests that need no write.
        case 0 where options.diskStallTicks != .max: node.diskFaults.hungUntil = .max
        case 0, 4: stopPermanently(node)
        case 1: cutOff(node, outgoing: true, incoming: true)
        case 2: cutOff(node, outgoing: true, incoming: false)
        default: cutOff(node, outgoing: false, incoming: true)
        }
    }

    /// Stops a node until `healNode` restarts it. If the node is already down, cancels its
    /// scheduled restart.
    func stopPermanently(_ node: SimNode) {
        if node.status == .down { node.epoch += 1 }
        crash(node, restartAfter: nil)
    }

    private func cutOff(_ node: SimNode, outgoing: Bool, incoming: Bool) {
        for other in nodes where other.id != node.id {
            if outgoing { network.cut(from: node.number, to: other.number) }
            if incoming { network.cut(from: other.number, to: node.number) }
        }
    }

    /// Called when the probe client receives a reply.
    func handleProbeReply() {
        guard clients[clients.count - 1].script?.isEmpty == true else { return }
        switch phase {
        case .core: beginWhole()
        case .settled: phase = .over
        default: break
        }
    }

    // MARK: Whole phase

    private func beginWhole() {
        phase = .whole
        phases.deadline = now + phaseTimeout + 30 * Time.second
        logTrace("all are healed")
        network.healAll()
        for node in nodes {
            network.isFaultFree[node.number] = true
            healNode(node)
        }
    }

    /// Returns the members that must converge; `nil` while members are changing.
    private func membersToConverge() -> [SimNode]? {
        guard let members = leadingNode?.membership else { return nil }
        if members.isJoint { return nil }
        var group: [SimNode] = []
        for member in members.members {
            let node = nodes[Int(member.id.rawValue) - 1]
            if node.isLost { continue }
            // A joining member that can be promoted must be promoted first.
            if member.role == .joining { return nil }
            group.append(node)
        }
        return group
    }

    private func isConverged() -> Bool {
        if clients.contains(where: { $0.current != nil }) { return false }
        guard let group = membersToConverge(),
            let first = group.first(where: { !$0.isCorrupt })?.process?.replica
        else {
            return false
        }
        return group.allSatisfy { node in
            guard let replica = node.process?.replica else { return false }
            let raft = replica.raft
            return !raft.isRepairing && replica.applied == first.applied
                && raft.log.last == first.raft.log.last
                && raft.commit == raft.log.last.index && replica.applied == raft.commit
                && (node.isCorrupt || replica.machine.digest == first.machine.digest)
        }
    }

    private func describeNodes() -> String {
        nodes.map { node in
            guard let replica = node.process?.replica else {
                return "\(node.number) \(node.status)"
            }
            let raft = replica.raft
            return
                "\(node.number) \(raft.role) term \(raft.term.rawValue) log \(raft.log.last.text)"
                + " commit \(raft.commit.rawValue) applied \(replica.applied.rawValue)"
        }
        .joined(separator: "; ")
    }

    // MARK: Settled phase

    private func beginSettled() {
        phase = .settled
        phases.settledAt = now + Time.second
        logTrace("converged")
        let finalReadsAt = phases.settledAt + PhaseState.lateBy + Time.second
        phases.deadline = finalReadsAt + phaseTimeout
        clients[clients.count - 1].script = workload.finalReads()
        queue.schedule(.wake(client: clients.count - 1), at: finalReadsAt)
    }
}
