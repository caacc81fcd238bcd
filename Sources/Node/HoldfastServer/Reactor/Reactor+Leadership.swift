// Publishes the state of a reactor's groups, and reports changes of leadership and level.

import Keyspace
import Logging
import NIOCore
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Routing
import StateMachine

extension Reactor {
    func report(_ leadership: Leadership, _ group: LocalGroup) {
        publish(group)
        if leadership.role == .leader {
            let first = reactors[0]
            first.loop.execute { first.announceLeads() }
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
        status.expiringKeys = group.replica.machine.keyspace.databases.map(\.expiringCount)
        status.lastBackup = group.replica.inspect { $0.machine.lastBackupDate }
        status.imports = status.usage.databases.indices.filter {
            group.replica.machine.keyspace.isImporting(UInt8($0))
        }
        status.sessionKeys = group.replica.machine.keyspace.sessionKeys.keyCount
        status.marks = group.replica.machine.keyspace.sessionKeys.markCount
        status.sessions = gauges.sessions + status.sessionKeys
        (status.memoryBytes, status.datasetBytes) = (gauges.memoryBytes, gauges.payloadBytes)
        status.memoryParts = group.replica.machine.memoryParts
        status.trimmedCount = group.replica.trimmedCount
        status.droppedUseCount = group.replica.droppedUseCount
        status.secondsAhead = group.replica.inspect { $0.secondsAhead(of: core.hostsTime) }
        status.events = group.replica.machine.eventCounts
        status.settledAt = raft.settledAt
        if group.id.rawValue > 0, group.replica.isOutside, node.board.isPlaced {
            (status.isAbsent, status.isRepairing) = (true, false)
            status.leader = group.replica.leaderHint
            status.term = max(status.term, core.directory[group.id].hintTerm)
        }
        // Here, since a repair can begin and end between two calls of `publishGroups`.
        reportRepair(of: group)
        publishLevel(of: group)
        // Users first: `holdfast users` concludes from the board that logins use the new list.
        publishUsers(of: group)
        core.directory = node.board.update(group.id, status)
    }

    /// Logs that a group which had lost a part of its log is complete again.
    private func reportRepair(of group: LocalGroup) {
        guard !group.replica.raft.isRepairing else {
            repairingGroups.insert(group.id)
            return
        }
        guard repairingGroups.remove(group.id) != nil else { return }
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
        for case let group? in core.groups {
            publish(group)
            reportLevel(of: group)
        }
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
