// Simulates a rolling upgrade: nodes restart with the first or the latest release, while an
// operator repeatedly requests the latest cluster level. The group may raise its level only when
// all members run the latest release. Without downgrades, no member may ever receive a level that
// it does not support. With downgrades this can happen, and the node must still have all its data
// when it is upgraded again.
//
// The cluster level (`ClusterLevel`) is the version of the features that the group uses.

import Bytes
import PeerWire
import RaftCore
import Replica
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
            ($0.process?.replica.machine.level ?? .first) > .first
        }
        let candidates = nodes.filter { node in
            node.status == .up
                && (node.release == .first || options.allowsDowngrades && !isLevelRaised)
        }
        guard !candidates.isEmpty else { return }
        let node = faults.random.pick(candidates)
        switchRelease(node, to: node.release == .first ? .latest : .first, restartAfter: delay)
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
        guard node.release == .first, options.allowsDowngrades || !isMember else {
            return fail("\(node.number) receives a level that it does not support")
        }
        switchRelease(node, to: .latest, restartAfter: 10 * Time.millisecond)
    }
}
