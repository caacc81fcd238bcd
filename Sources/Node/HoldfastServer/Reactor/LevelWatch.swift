// Advances the node's `RiseSchedule` about once a second, and passes to all groups what decides
// about their level. Also executes `HOLDFAST UPGRADE`.

import Bytes
import HoldfastWire
import Logging
import NodeBasics
import NodeCore
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Requests
import StateMachine

struct LevelWatch {
    private var checkedAt = MonotonicClock.now()
    private var outdatedPeers: [NodeID] = []

    mutating func check(_ reactor: Reactor) {
        let (node, now) = (reactor.node, MonotonicClock.now())
        defer { checkedAt = now }
        let outdated = node.admissions.outdatedPeers(at: now)
        for peer in outdatedPeers where !outdated.contains(peer) { reactor.peerChanged(peer) }
        outdatedPeers = outdated
        // After one group has risen, the way back is closed, and the others follow.
        let level = node.admissions.level
        let isDue = level == .latest || level >= .floor && advance(node, to: now)
        reactor.reactors.execute { other in
            other.view.level = max(other.view.level, level)
            for case let group? in other.core.groups { group.replica.isRiseDue = isDue }
        }
    }

    private func advance(_ node: NodeContext, to now: Instant) -> Bool {
        let members = node.members.byID.keys
        guard members.contains(node.id) else { return false }
        let others = members.filter { $0 != node.id }.map(node.admissions.peer)
        let elapsed = Int(now.milliseconds(since: checkedAt))
        let isDue = node.rise.update { $0.advance(milliseconds: elapsed, others: others) }
        // After a failure the next check tries again, and the log's writes report the disk.
        if node.rise.needsStoring { node.snapshots.perform { try? node.rise.store() } }
        return isDue
    }
}

extension Reactor {
    /// Passes a group's rise to all reactors at once: the next read of a session must see its mark.
    func publishLevel(of group: LocalGroup) {
        let level = group.replica.machine.level
        if level > view.level { reactors.execute { $0.view.level = max($0.view.level, level) } }
    }
}

extension NodeCommands {
    /// Answers `HOLDFAST UPGRADE STATUS`: the lowest and the highest level of this node's groups,
    /// and the highest that it supports.
    var levels: RESPValue {
        let levels = reactor.node.board.snapshot().filter { !$0.isAbsent }.map(\.level.rawValue)
        return .map([
            .init("level", .number(levels.min() ?? 1)),
            .init("highest", .number(levels.max() ?? 1)),
            .init("understands", .number(ClusterLevel.latest.rawValue)),
        ])
    }

    /// Executes `HOLDFAST UPGRADE HOLD`, and replies when the hold is on the disk.
    func holdUpgrade() throws(ErrorReply) {
        let node = reactor.node
        guard node.admissions.level < .latest else {
            throw ErrorReply("ERR the format has risen to \(ClusterLevel.latest) already")
        }
        node.rise.update { $0.isHeld = true }
        node.logger.notice("the format is held until 'holdfast upgrade finalize'")
        reactor.reply(to: target) {
            do {
                try node.rise.store()
                return .ok
            } catch {
                return RESPValue(ErrorReply("ERR cannot store the hold: \(error)"))
            }
        }
    }
}
