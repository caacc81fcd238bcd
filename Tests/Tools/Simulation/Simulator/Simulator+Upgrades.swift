// Simulates a rolling upgrade: nodes restart with the previous or the latest release, while an
// operator repeatedly requests the latest cluster level. The group may raise its level only when
// all members run the latest release. Without downgrades, no member may ever receive a level that
// it does not support. With downgrades this can happen, and the node must still have all its data
// when it is upgraded again.
//
// The group starts below the floor, so its leaders must first raise it, whatever their release.

import Bytes
import NodeCore
import PeerWire
import RaftCore
import Replica
import Requests
import StateMachine

extension Simulator {
    /// Either asks the leader to raise the level, or restarts a random node with the other release.
    func upgrade(restartAfter delay: UInt64) {
        if faults.random.chance(permille: 500) {
            guard let leader = nodes.last(where: { $0.process?.replica.isLeader == true }) else {
                return
            }
            return deliver(.raiseLevel(.latest), to: leader.number, leader.epoch)
        }
        let isLevelRaised = nodes.contains {
            ($0.process?.replica.machine.level ?? .floor) > .floor
        }
        let candidates = nodes.filter { node in
            node.status == .up
                && (node.release == .floor || options.allowsDowngrades && !isLevelRaised)
        }
        guard !candidates.isEmpty else { return }
        let node = faults.random.pick(candidates)
        switchRelease(node, to: node.release == .floor ? .latest : .floor, restartAfter: delay)
    }

    /// Keeps the memory and the default application's share nearly full in every other run with an
    /// upgrade, so that writes wait while the level rises.
    func limitMemory(of process: Process) {
        guard options.faults.upgrade != nil, options.seed % 4 >= 2 else { return }
        let isFull = phase == .safety && process.replica.isLeader
        var table = ApplicationTable()
        if isFull {
            let share = process.replica.machine.memoryBytes(of: table.scope(of: .default)) + 2_000
            _ = try? table.apply(.set(.init(name: "default", memoryBytesMax: share)))
            if table.quotas.isEmpty { fail("the application has no share") }
        }
        process.view.applications = table
        process.core.countQuotas(of: process.group)
        process.core.limitMemory(to: isFull ? process.replica.machine.memoryBytes + 16 : 0)
    }

    /// Decodes a leader's new entries as the node's release would. Returns the
    /// violation, or `nil`.
    func checkProposals(of raft: RaftNode, before: RaftNode, _ node: SimNode) -> String? {
        guard before.isLeader, raft.isLeader, before.term == raft.term,
            var level = node.process.map({ max(.floor, $0.replica.machine.level) })
        else { return nil }
        for entry in raft.log.slice(after: before.log.last.index, through: raft.log.last.index) {
            guard case .command(let payload) = entry.content else { continue }
            let decoded = EntryPayload.decode(payload, highestLevel: node.release)
            if let error = decoded.error {
                return "proposes an entry that it cannot read: \(error)"
            }
            for command in decoded.commands {
                switch command.withoutAuditWrapper {
                case .raiseLevel(let new): level = max(level, new)
                case .limited: counts[.limitedWrites] += 1
                default: break
                }
                if command.isPatch { counts[.patches] += 1 }
                if command.level > level {
                    return "proposes a command of level \(command.level) at level \(level)"
                }
            }
        }
        return nil
    }

    private func switchRelease(
        _ node: SimNode,
        to release: ClusterLevel,
        restartAfter delay: UInt64
    ) {
        counts[.releasesChanged] += 1
        logTrace("\(node.number) is restarted with a release of level \(release)")
        node.release = release
        crash(node, restartAfter: delay)
    }

    /// Upgrades a node that has stopped, or was refused by a peer, because its release is too old.
    /// Fails the run if the node is a member and no downgrade explains this.
    func upgradeOutdated(_ node: SimNode, isMember: Bool = true) {
        counts[.tooOld] += 1
        guard node.release == .floor, options.allowsDowngrades || !isMember else {
            return fail("\(node.number) receives a level that it does not support")
        }
        switchRelease(node, to: .latest, restartAfter: 10 * Time.millisecond)
    }
}
