// The faults and elections that a test can cause in a `Group`: crashes, restarts, pauses, cut
// links.

import Bytes
import RaftCore
import Replica
import StateMachine
import TestKit

extension Group {
    mutating func crash(_ id: NodeID) {
        let index = index(of: id)
        guard members[index].isUp else { return }
        members[index].isUp = false
        // The batch that was being written may be on the disk or not.
        if let batch = members[index].writing, random.chance(50) {
            members[index].disk.store(batch)
        }
        members[index].writing = nil
        loseDriver(index)
        members[index].isUnfinished = false
        members[index].again = []
        members[index].pausedAt = nil
        answers.crashed(id)
    }

    mutating func restart(_ id: NodeID, understanding level: ClusterLevel = .latest) {
        let index = index(of: id)
        guard !members[index].isUp else { return }
        var configuration = members[index].replica.raft.configuration
        configuration.seed = random.next()
        guard let machine = decoded(members[index].snapshot) else {
            return fail("node \(id.rawValue) cannot read its own snapshot")
        }
        let raft = members[index].disk.restart(configuration, at: clock(of: id))
        members[index].replica = Replica(
            group: Self.id,
            raft: raft,
            machine: machine,
            tuning: tuning,
            highestLevel: level
        )
        members[index].isUp = true
    }

    /// Stops a node like SIGSTOP. Its next turn continues where it was.
    mutating func pause(_ id: NodeID) {
        if isAwake(id) { members[index(of: id)].pausedAt = clock(of: id) }
    }

    mutating func isolate(_ id: NodeID) {
        for other in followers(of: id) {
            cuts.insert([id, other])
            cuts.insert([other, id])
        }
    }

    mutating func heal() { cuts = [] }

    // MARK: Elections

    /// Ticks all nodes, settling in between, until one leads and has committed in its term.
    @discardableResult
    mutating func elect(ticksMax: Int = 200) -> NodeID {
        for _ in 0..<ticksMax {
            if let leader, isSettled(leader) { return leader }
            tickAll()
        }
        fail("no leader was elected")
        return NodeID(1)
    }

    /// Stops the time of day until all members of the leader's group have applied the same entries:
    /// the last attestation may take a while.
    mutating func rest(ticksMax: Int = 60) {
        tickAll(count: 3, standing: true)
        for _ in 0..<ticksMax where !isAtRest { tickAll(standing: true) }
    }

    private var isAtRest: Bool {
        guard let leader else { return false }
        return self[leader].raft.membership.members.allSatisfy {
            self[$0.id].applied == self[leader].applied
        }
    }

    private func isSettled(_ leader: NodeID) -> Bool {
        let raft = self[leader].raft
        return raft.commit == raft.log.last.index && raft.log.last.term == raft.term
    }

    /// Makes `id` the leader, as if its timeout were the shortest.
    mutating func campaign(_ id: NodeID, ticksMax: Int = 60) {
        // The others must have received nothing from a leader for so long that they can vote. If
        // one of them requests votes itself, no node receives the request, and a pre-vote changes
        // nothing.
        for other in followers(of: id) where !self[other].isLeader {
            tick(other, count: members[index(of: other)].replica.raft.configuration.electionTicks)
        }
        network.removeAll()
        for _ in 0..<ticksMax where !self[id].isLeader {
            tick(id)
            settle()
        }
        if !self[id].isLeader { fail("node \(id.rawValue) was not elected") }
    }
}

extension Group {
    /// Elects a leader, and raises the group to the latest level.
    mutating func electAtLatestLevel() -> NodeID {
        let leader = elect()
        turn(leader) { [ids] replica, _ in for id in ids { replica.setLevel(.latest, of: id) } }
        if write(.raiseLevel(.latest), at: leader) != .ok { fail("the level was not raised") }
        return leader
    }

    /// Sets the room of a node's log, in quarters of its spare memory.
    mutating func setLogRoom(_ quarters: Int, at id: NodeID) {
        var limit = MemoryLimit(bytes: 1 << 30)
        limit.permissions.logBytes = quarters << 24
        limit.permissions.appends = quarters < -1 ? .ifNeeded : .always
        limit.permissions.allowsSmallWrites = quarters >= -2
        turn(id) { replica, _ in replica.memoryLimit = limit }
    }
}
