// Handles the notices of other nodes, and passes an operator's membership changes to the groups.

import ClusterConfig
import Fitness
import HoldfastWire
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Requests
import Routing
import Sealing
import StateMachine

/// A change of a group's members, and the target of the reply.
struct ChangeRequest: Sendable {
    var group: GroupID
    var change: MembershipChange
    /// The event for the audit trail.
    var event: SessionEvent?
    var target: ReplyTarget
}

extension Reactor {
    // MARK: Notices

    /// Handles a peer's periodic notice. Passes the peer's time and disk state to all reactors,
    /// since only one receives the notice. Exits if the notice shows that this node has lost its
    /// disk.
    func receivedNotice(_ notice: Notice, of process: UInt64?) {
        let time = HostTime(millisecondsSince1970: notice.time)
        let now = MonotonicClock.now()
        node.admissions.received(notice)
        node.copies.check.withLockedValue { $0.receive(notice, of: process, at: now) }
        checkFiles(against: notice)
        let hasChanged = node.members.announced(notice.ports, by: notice.from)
        reactors.execute { other in
            if hasChanged { other.peers.membersChanged() }
            other.core.peer(notice.from)?.isLowOnSpace = notice.isLowOnSpace
            other.core.peer(notice.from)?.isMemoryFull = notice.isMemoryFull
            other.core.record(applicationBytes: notice.applicationBytes, of: notice.from)
            other.core.peer(notice.from)?.markAlive(at: other.ticks)
            other.core.receive(time, from: notice.from, at: now)
            for lead in notice.leads {
                other.core.groups[Int(lead.group.rawValue)]?.excludedAt = lead.excludedAt
            }
        }
        record(leads: notice.leads, of: notice.from)
        if core.isBootstrapping, let agreement = node.bootstrap {
            return apply(agreement.receive(notice, founders: node.foundersChecksum), of: agreement)
        }
        // The peer may have recorded another incarnation (disk identity) for this node. If this
        // node has no data, as while it waits to be added, it has lost its disk. If it has data, it
        // continues: this may be its original disk, and the peer may have recorded a temporary one.
        let isJoining = node.members.byID.isEmpty
        if isJoining, let recorded = notice.recordedIncarnation, recorded != node.hello.incarnation
        {
            exitForLostDisk(detectedBy: notice.from)
        }
    }

    /// Applies a peer's codec version and cluster level on all reactors, since each has its own
    /// link to the peer. Each reactor reads the current values when it runs: values passed from
    /// here could arrive after newer ones from another reactor.
    func peerChanged(_ peer: NodeID) {
        // At shutdown, connections close after the other loops have ended.
        guard !core.isStopped else { return }
        let admissions = node.admissions
        reactors.execute { other in
            other.peers[peer]?.version = admissions.version(of: peer)
            let level = admissions.level(of: peer)
            for case let group? in other.core.groups { group.replica.setLevel(level, of: peer) }
            other.peers.checkDeath(of: peer)
        }
    }

    /// Starts a repair of all groups if the notice shows that this node's files are outdated. Each
    /// reactor does so before it gets a message that follows the notice.
    private func checkFiles(against notice: Notice) {
        let (copies, rows, own) = (node.copies, node.disk.lastRow, node.hello.incarnation)
        let isBehind = copies.check.withLockedValue { $0.isBehind(notice, rows: rows, own: own) }
        guard isBehind, !core.isStopped else { return }
        distrustLogs()
        let steps = reactors.map { other in other.loop.submit { other.distrustLogs() } }
        EventLoopFuture.andAllSucceed(steps, on: loop).whenSuccess { [node] in
            node.snapshots.perform {
                copies.beginRepair()
                copies.store { $0.skip(past: notice.recordedProgress) }
            }
        }
    }

    private func distrustLogs() {
        for case let group? in core.groups {
            group.replica.distrustLog()
            core.markDirty(group)
            publish(group)
        }
    }

    // MARK: A new cluster

    /// Starts the cluster if the last peer has agreed that it is new. Exits if a peer has recorded
    /// a different incarnation (disk identity) for this node.
    func apply(_ effect: BootstrapAgreement.Effect, of agreement: BootstrapAgreement) {
        switch effect {
        case .nothing: return
        case .isKnown(let peer): exitForLostDisk(detectedBy: peer)
        case .placesDifferently(let peer):
            guard node.admissions.shouldLog(.refusal, of: peer, at: MonotonicClock.now()) else {
                return
            }
            node.logger.error(
                """
                the new cluster cannot start: a node was first started with other nodes, zones or \
                'replicas'. Give all nodes the same configuration, and empty their data directories
                """,
                metadata: ["peer": "\(peer.rawValue)"]
            )
        case .allAgree:
            node.snapshots.perform {
                do {
                    try agreement.finish()
                } catch {
                    fatal(.disk("\(error)"))
                }
                self.node.logger.notice(
                    "all nodes are connected and agree that the cluster is new: it starts"
                )
                self.reactors.execute { $0.core.isBootstrapping = false }
            }
        }
    }

    private func exitForLostDisk(detectedBy peer: NodeID) -> Never {
        fatal(
            .damage(
                "this directory is new, but node \(peer.rawValue) has met this node with another "
                    + "disk: its data is not in \(node.space.directory). If the data is elsewhere, "
                    + "mount its disk, or name its directory with --data or 'data'. Only if it is "
                    + "lost, give this node a new id and 'join: true' in the configuration, start "
                    + "it, and run: holdfast members replace --node id:\(node.id.rawValue) --by "
                    + node.localNode.name.shellWord
            )
        )
    }

    // MARK: Members

    func membershipChanged(_ membership: Membership, _ group: LocalGroup) {
        publish(group)
        // A move may wait for the transfer to another preferred leader.
        if membership.isPlaced { core.balance.checkSoon() }
        if membership[node.id] != nil {
            group.memberState = .member
            node.users.recordMembership(in: group.id, isRemoved: false)
        } else if group.memberState == .member {
            group.memberState = .leaving
        }
        let hasChanged = node.members.update(group.id, membership)
        for reactor in reactors where group.id.rawValue == 0 {
            reactor.loop.execute {
                for each in reactor.connections.values { Authentication(each).membersChanged() }
            }
        }
        guard hasChanged else { return }
        if membership[node.id] != nil { node.admissions.setJoining(false) }
        reactors.execute { $0.peers.membersChanged() }
    }

    /// Reports this node's removal from a group once the entry is applied. Until it is committed,
    /// another leader may undo it. Most removed nodes never apply the entry, because the leader
    /// stops sending to them; `RemovalWatch` covers those.
    func checkRemoval(from group: LocalGroup) {
        guard group.memberState == .leaving else { return }
        let applied = group.replica.raft.membership(at: group.replica.applied)
        // A placed group that has moved away is dropped instead.
        let hasMoved = applied.isPlaced && group.id.rawValue > 0
        if applied[node.id] == nil, !hasMoved {
            reportRemoval(from: group, refusingAfter: RemovalWatch.grace)
        }
    }

    /// Marks this node as removed from the group, and logs that once.
    func reportRemoval(from group: LocalGroup, refusingAfter delay: Duration = .zero) {
        guard group.memberState != .removed else { return }
        group.memberState = .removed
        loop.assumeIsolated().scheduleTask(in: TimeAmount(delay)) { [self] in
            guard group.memberState == .removed else { return }
            node.users.recordMembership(in: group.id, isRemoved: true)
            // Removal from the last group changes the login rule, which the reactor of group 0
            // publishes with the users.
            let first = reactors[0]
            first.loop.execute {
                if let group = first.core.groups[0] { first.publishUsers(of: group) }
            }
        }
        node.logger.notice(
            """
            this node was removed from group \(group.id.rawValue). Once it is removed from all \
            groups ('holdfast members list') it can be stopped; it can only come back with a new \
            id.
            """
        )
    }

    // MARK: Changes

    /// Passes a change to its group, here or on the reactor that owns it.
    func submit(_ request: ChangeRequest) {
        let owner = reactors[core.directory[request.group].reactor]
        guard owner === self else { return owner.loop.execute { owner.submit(request) } }
        let group = core[request.group]
        if case .place(let wanted) = request.change, let error = refusal(of: wanted, group) {
            return core.send(RESPValue(error), to: request.target)
        }
        lastChangeToken += 1
        let token = ChangeToken(rawValue: lastChangeToken)
        changes[token] = request
        // Only group 0 stores administrative events; see `reportIfAlone` for the others.
        let event = request.group.rawValue == 0 ? request.event : nil
        group.replica.changeMembership(request.change, token, reporting: event)
        core.markDirty(group)
    }

    private func refusal(of wanted: Membership, _ group: LocalGroup) -> ErrorReply? {
        guard group.replica.isLeader else { return nil }
        guard group.id.rawValue == 0 || node.board.isPlaced else {
            return ErrorReply("INPROGRESS group 0 must be placed first")
        }
        let members = group.replica.raft.membership.members
        guard group.id.rawValue == 0, members.map(\.id) != wanted.members.map(\.id) else {
            return nil
        }
        return ErrorReply(
            "INPROGRESS group 0 must keep its members, since they are the nodes of the cluster"
        )
    }

    /// Replies to the changes that the group has started or refused.
    func answerChanges(_ group: LocalGroup) {
        for (token, answer) in group.effects.changes {
            guard let request = changes.removeValue(forKey: token) else { continue }
            let target = request.target
            switch answer {
            case .begun(let position):
                reportIfAlone(request)
                node.logger.notice(
                    "change of members started",
                    metadata: [
                        "group": "\(group.id.rawValue)", "entry": "\(position.index.rawValue)",
                    ]
                )
                core.send(.number(position.index.rawValue), to: target)
            case .refused(let refusal):
                let text = MemberErrors.text(refusal, group.id) { self.peers.address(of: $0) }
                core.send(.error(text), to: target)
            }
        }
    }
}
