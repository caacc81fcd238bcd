// Reports leadership changes and balances leaders across nodes. Each group has a preferred leader.
// A leader transfers its group:
//
//     when                       to
//     normally                   the preferred leader, if it is eligible
//     its disk is nearly full    any eligible voter
//     at shutdown                a live voter, if possible the preferred leader
//
// A voter is eligible if it has been alive for a few seconds, has nearly the whole log, and has
// free disk space. Except at shutdown, no transfer starts during joint consensus. A target must
// also respond to this leader: a node that sends but cannot receive seems alive, and each transfer
// to it would stop the group's writes for an election timeout.

import Bytes
import ClusterConfig
import Keyspace
import Logging
import NIOCore
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

/// The state of a reactor's leader balancing.
struct LeaderBalance {
    /// Ticks between checks for a leadership to transfer.
    static let checkTicks = 20
    /// Ticks between updates of the `StatusBoard`.
    static let publishTicks = 5

    /// Ticks until the next check.
    var ticksUntilCheck = 2 * LeaderBalance.checkTicks
    /// Set at shutdown: the reactor tries to transfer all groups that it leads.
    var isDraining = false
    private var attempts: [GroupID: (term: Term, tick: Int)] = [:]

    /// Whether a transfer may begin. In the term of the last one, that has failed, as when the
    /// target's disk hangs; the group then serves writes for a while before the next attempt.
    mutating func begin(_ group: GroupID, in term: Term, at tick: Int, electionTicks: Int) -> Bool {
        if let last = attempts[group], last.term == term, !isDraining,
            tick - last.tick < 5 * electionTicks
        {
            return false
        }
        attempts[group] = (term, tick)
        return true
    }
}

extension Reactor {
    /// How long a peer must have been alive without a gap before it is made leader: three seconds,
    /// so that a node that keeps crashing gets no groups.
    private var steadyTicks: Int { 3_000 / node.configuration.timing.tick }

    func report(_ leadership: Leadership, _ group: LocalGroup) {
        publish(group)
        if leadership.leader != nil {
            for other in reactors {
                other.loop.execute {
                    other.view.clients.hasNewLeader = true
                    if leadership.role == .leader { other.announceLeads() }
                    other.scheduleTurn()
                }
            }
        }
        if leadership.role != .leader { node.snapshots.closeStreams(of: group.id) }
        node.logger.debug(
            "leadership",
            metadata: [
                "group": "\(group.id.rawValue)", "role": "\(leadership.role)",
                "term": "\(leadership.term.rawValue)",
                "leader": "\(leadership.leader.map { "\($0.rawValue)" } ?? "none")",
            ]
        )
    }

    /// Copies the group's state to the `StatusBoard` and, for group 0, its users to the
    /// `UserDirectory`.
    func publish(_ group: LocalGroup) {
        let raft = group.replica.raft
        let gauges = group.replica.machine.gauges
        var status = GroupStatus()
        status.role = raft.role
        status.term = raft.term
        status.leader = raft.leader
        status.commit = raft.commit
        status.applied = group.replica.applied
        status.last = raft.log.last
        status.membership = raft.membership
        status.isRepairing = raft.isRepairing
        if raft.isLeader { status.progress = raft.progress.map { MemberProgress($0, in: raft) } }
        status.level = group.replica.machine.level
        (status.values, status.usage) = (gauges.values, group.replica.machine.usage)
        status.lastBackup = group.replica.machine.signals.lastBackup
        status.sessionKeys = group.replica.machine.keyspace.sessionKeys.keyCount
        status.marks = group.replica.machine.keyspace.sessionKeys.markCount
        status.sessions = gauges.sessions + status.sessionKeys
        (status.memoryBytes, status.datasetBytes) = (gauges.memoryBytes, gauges.payloadBytes)
        status.memoryParts = group.replica.machine.memoryParts
        status.trimmedCount = group.replica.trimmedCount
        status.secondsAhead = Int(group.replica.time.duration(since: clock.target).count / 1_000)
        status.logUse = group.replica.logUse
        status.events = group.replica.machine.eventCounts
        status.settledAt = raft.settledAt
        if group.id.rawValue > 0, group.replica.isOutside, node.board.isPlaced {
            (status.isAbsent, status.isRepairing) = (true, false)
            status.leader = group.replica.leaderHint
            status.term = max(status.term, directory[group.id].hintTerm)
        }
        // Users first: `holdfast users` concludes from the board that logins use the new list.
        publishUsers(of: group)
        directory = node.board.update(group.id, status)
    }

    /// Logs that a group which had lost a part of its log is complete again.
    private func reportRepair(of group: LocalGroup) {
        let isRepairing = group.replica.raft.isRepairing
        defer { group.wasRepairing = isRepairing }
        guard group.wasRepairing, !isRepairing else { return }
        node.logger.notice(
            "the log is whole again: this node votes",
            metadata: ["group": "\(group.id.rawValue)"]
        )
    }

    /// Records and logs the cluster level (feature version) when the first of this node's groups
    /// reaches it.
    private func reportLevel(of group: LocalGroup) {
        let level = group.replica.machine.level
        guard node.admissions.reached(level) else { return }
        node.snapshots.recordLevel(level, isNewCluster: group.replica.isNewCluster)
    }

    func publishGroups() {
        for case let group? in groups {
            publish(group)
            reportRepair(of: group)
            reportLevel(of: group)
        }
    }

    /// Periodically transfers groups to their preferred leaders. Called each tick.
    func balanceLeaders() {
        balance.ticksUntilCheck -= 1
        guard balance.ticksUntilCheck <= 0 || balance.isDraining else { return }
        balance.ticksUntilCheck = LeaderBalance.checkTicks
        for case let group? in groups where group.replica.isLeader {
            guard !group.replica.raft.isTransferring, let target = successor(of: group),
                balance.begin(
                    group.id,
                    in: group.replica.raft.term,
                    at: ticks,
                    electionTicks: node.configuration.timing.electionTicks
                )
            else { continue }
            group.replica.transferLeadership(to: target)
            markDirty(group)
        }
    }

    /// Returns the node that should lead the group instead of this one; `nil` if no transfer is
    /// due.
    private func successor(of group: LocalGroup) -> NodeID? {
        let raft = group.replica.raft
        let preferred = raft.membership.preferredLeader(of: group.id)
        if balance.isDraining { return drainTarget(of: group, preferred: preferred) }
        if node.space.level == .ample {
            return raft.progress.first { $0.id == preferred && isEligible($0, raft) }?.id
        }
        // This node is low on space, so any eligible voter will do. With three voters it leads, for
        // example, groups 1, 4 and 7. Dividing by the number of members gives 0, 1 and 2, which
        // spreads the groups evenly over the eligible voters.
        let eligible = raft.progress.filter { !raft.membership.isJoint && isEligible($0, raft) }
        return eligible.isEmpty
            ? nil : eligible[Int(group.id.rawValue) / raft.progress.count % eligible.count].id
    }

    /// Whether the peer is a voter that is fit to take over as leader.
    private func isEligible(_ progress: Progress, _ raft: RaftNode) -> Bool {
        guard progress.id != node.id, raft.membership.isVoter(progress.id),
            let peer = peers[progress.id], !peer.isLowOnSpace,
            peer.isSteady(steadyTicks, at: ticks), progress.isRecentlyActive,
            case .replicate = progress.state
        else { return false }
        // Under load a follower always lags a little; the transfer sends the remaining entries.
        return raft.log.last.index.distance(from: progress.match) <= 64
    }

    /// Chooses the next leader at shutdown, among the live voters: the preferred leader if
    /// possible, otherwise the one with the highest match index.
    private func drainTarget(of group: LocalGroup, preferred: NodeID?) -> NodeID? {
        let raft = group.replica.raft
        let alive = raft.progress.filter { progress in
            progress.id != node.id && raft.membership.isVoter(progress.id)
                && progress.isRecentlyActive && peers[progress.id]?.isAlive(at: ticks) == true
        }
        // Choose a node that is low on disk space only if there is no other.
        let withFreeSpace = alive.filter { peers[$0.id]?.isLowOnSpace == false }
        let targets = withFreeSpace.isEmpty ? alive : withFreeSpace
        if targets.contains(where: { $0.id == preferred }) { return preferred }
        return targets.max { $0.match < $1.match }?.id
    }

    /// Starts transferring all leaderships. Returns how many groups this reactor still leads.
    func drain() -> Int {
        loop.preconditionInEventLoop()
        if !balance.isDraining {
            balance.isDraining = true
            balanceLeaders()
        }
        return groups.count { $0?.replica.isLeader == true }
    }
}

extension Membership {
    /// Returns the preferred leader: the planner's choice, or else assigned round-robin over the
    /// voters; `nil` while the members change, or if there are none.
    func preferredLeader(of group: GroupID) -> NodeID? {
        guard !isJoint else { return nil }
        if let placedLeader, isVoter(placedLeader) { return placedLeader }
        let voters = voters
        return voters.isEmpty ? nil : voters[Int(group.rawValue) % voters.count]
    }
}

extension MemberProgress {
    init(_ progress: Progress, in raft: RaftNode) {
        id = progress.id
        match = progress.match
        isCaughtUp = raft.isCaughtUp(progress.id)
        if case .snapshot(let transfer) = progress.state {
            snapshotBytes = transfer.acknowledgedOffset
        }
    }
}
