// Tests that a node with corrupted memory fences (stops) itself. After all nodes are healed, a
// follower's state machine is corrupted at startup or when it installs a snapshot. The first
// corruption mimics a bug: the state stays consistent, so only a comparison with other replicas
// reveals it. The second is a bit flip, which the node must detect on its own. Only the corrupted
// node may stop, and it must restart with a valid state machine. Snapshots that it takes while
// corrupted are discarded.

import Checkers
import RaftCore
import Replica
import StateMachine

struct FencingState {
    /// The number of state machines corrupted so far.
    var count = 0
    /// Whether writes are being sent so that the group reaches checkpoints.
    var isAwaitingDetection = false
    /// The time by which the corrupted node must have stopped.
    var deadline = UInt64.max
}

extension Simulator {
    private static let corruptedMax = 2
    /// Twice as long as a leader waits for the digest of a node that is down.
    private static let digestWaitTicks: UInt64 = 80

    /// Whether state machines are corrupted in this run: digests must be compared often enough.
    var corruptsMachines: Bool {
        options.corruptsMachines && options.tuning.fingerprintEntries <= 64
    }

    /// Returns the state machine with which `node` continues, possibly corrupted.
    func maybeCorrupt(_ machine: StateMachine, of node: SimNode) -> StateMachine {
        guard canCorrupt(node) else { return machine }
        fencing.count += 1
        node.isCorrupt = true
        counts[.corruptMachines] += 1
        logTrace("the state machine of \(node.number) is corrupted")
        var changed = machine
        if fencing.count % 2 == 0, changed.flipBit() {
            counts[.flippedMemory] += 1
            return changed
        }
        let key = Array("bit flip".utf8)[...]
        _ = changed.apply(.call(Work.call(key, .set(RegisterSet(value: 1)), 0)))
        return changed
    }

    private func canCorrupt(_ node: SimNode) -> Bool {
        guard corruptsMachines, phase == .whole, fencing.count < Self.corruptedMax,
            !node.isLost, !nodes.contains(where: \.isCorrupt)
        else { return false }
        guard let leader = leadingNode, leader.id != node.id else { return false }
        // The valid replicas must be a majority of the voters; otherwise no node can tell which
        // state is wrong.
        let voters = leader.membership.voters
        let healthy = voters.count { id in
            let voter = nodes[Int(id.rawValue) - 1]
            return id != node.id && voter.status == .up && !voter.isLost
        }
        return !leader.membership.isJoint && voters.contains(node.id) && healthy * 2 > voters.count
    }

    /// Advances the corruption test once all uncorrupted nodes have converged. Returns `true` when
    /// the test is complete.
    func advanceFencingTest() -> Bool {
        guard corruptsMachines else { return true }
        for node in nodes where node.isCorrupt && !checker.membership.isVoter(node.id) {
            // The node has since been removed, so it receives no more digests to compare.
            node.isCorrupt = false
            crash(node, restartAfter: nil)
        }
        if fencing.isAwaitingDetection {
            if !nodes.contains(where: \.isCorrupt) {
                fencing.isAwaitingDetection = false
                return fencing.count >= Self.corruptedMax
            }
            if now > fencing.deadline { fail("a corrupted state machine was not detected") }
            return false
        }
        if !nodes.contains(where: \.isCorrupt) {
            guard leadingNode != nil else { return false }
            let others = nodes.filter { $0.status == .up && canCorrupt($0) }
            guard !others.isEmpty else { return true }
            // Restart a node; `start` corrupts its state machine.
            let victim = phases.random.pick(others)
            crash(victim, restartAfter: Time.millisecond)
            return false
        }
        sendCheckpointWrites()
        return false
    }

    /// Sends enough writes to reach several checkpoints, the log indexes at which replicas compare
    /// their state digests.
    private func sendCheckpointWrites() {
        fencing.isAwaitingDetection = true
        fencing.deadline = now + 20 * Time.second + Self.digestWaitTicks * options.tick
        let probe = clients.count - 1
        let writes = 4 * options.tuning.fingerprintEntries
        clients[probe].script = (0..<writes).map { _ in
            .key(Workload.probeKey, .set(RegisterSet(value: 1)), bytes: 8)
        }
        queue.schedule(.wake(client: probe), at: now)
    }

    /// Handles a node that stops itself.
    func handleSelfStop(_ node: SimNode, _ reason: StopReason) {
        switch reason {
        case .diverged where node.isCorrupt || node.wasCorrupt: break
        case .memoryCorrupted where node.isCorrupt: break
        case .newerLevel: return upgradeOutdated(node)
        case .violation, .undecodableEntry, .diverged, .memoryCorrupted:
            return fail("\(node.number) stops: \(reason)")
        }
        counts[.divergences] += 1
        logTrace("\(node.number) detects that its state machine is corrupted, and stops")
        node.isCorrupt = false
        crash(node, restartAfter: 10 * Time.millisecond)
    }
}
