// Builds the `NodeReport` behind INFO, the metrics and the dashboard from a node's shared state.

import Bytes
import ClusterConfig
import ClusterStatus
import Fitness
import NIOConcurrencyHelpers
import NodeBasics
import NodeCore
import NodeData
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Requests
import Sealing
import StateMachine
import Synchronization
import Transport

extension NodeContext {

    func report() -> NodeReport {
        let now = MonotonicClock.now()
        var report = NodeReport()
        report.name = localNode.name
        report.id = id.rawValue
        report.address = "\(localNode.host):\(localNode.clusterPort)"
        report.version = Release.version
        report.clusterID = configuration.cluster.text
        report.uptimeSeconds = uptimeSeconds
        report.uptimeMilliseconds = now.milliseconds(since: startedAt)
        report.refuses = admissions.peersWithOtherDisks.map(\.rawValue)
        let clones = copies.check.withLockedValue { $0.clones(at: now) }
        for (node, host) in clones { report.clones[node.rawValue] = host }
        report.hasCopiedFiles = copies.hasCopiedFiles
        report.waitsFor = awaitedNodes.map(\.name)
        report.reload = reloadStatus.withLockedValue { $0 }
        report.isStopping =
            board.isStopping
            || uptimeSeconds < stopAnnouncedUntil.load(ordering: .sequentiallyConsistent)
        report.hasLeft = users.access.stage.hasLeft
        report.isAwaitingUsers = !users.areKnown
        report.restored = admissions.restored.map { restored in
            restored.fields.map { "\($0.name)=\($0.value)" }.joined(separator: ",")
        }
        report.certificateSeconds = encryption.secondsToExpiry
        report.sealingKey = keys.keys.current.map { "\($0)" } ?? "off"
        report.atRestKeys = keys.keys.ring.map(HeldKeys.init)
        report.sealingKeysInUse = keysInUse
        report.transportKeys = encryption.login.ring.map(HeldKeys.init)
        report.unknownIDs = guesses.report(at: now)
        report.denials = denials.report(at: now)
        let judgement = fitness.withLockedValue(\.judgement)
        (report.ailment, report.leadsLast) = (judgement.ailment, judgement.standing > .fit)
        report.isOnProbation = judgement.ailment != nil && !judgement.hasSymptom
        report.badLinks = judgement.badLinks.compactMap { members.node($0)?.name }
        addResources(to: &report)
        addMeters(to: &report)
        report.isPlaced = board.isPlaced
        let groups = board.snapshot()
        report.levels = (Int(groups[0].level.rawValue), Int(ClusterLevel.latest.rawValue))
        report.lowestLevel = groups.filter { !$0.isAbsent && $0.level < groups[0].level }
            .map { Int($0.level.rawValue) }.min()
        if admissions.level < .latest {
            let schedule = rise.schedule
            let isRising = schedule.isCounting && !schedule.isHeld
            report.upgradeInSeconds = isRising ? schedule.secondsLeft : nil
            report.isUpgradeHeld = schedule.isHeld
        }
        report.outdatedPeers = admissions.outdatedPeers(at: MonotonicClock.now()).map(\.rawValue)
        report.clockOffsetSeconds = clockOffsetSeconds.load(ordering: .relaxed)
        report.clockDisputeSeconds = clockDisputeSeconds.load(ordering: .relaxed)
        report.loggedSecondsAhead = groups.reduce(0) { max($0, $1.secondsAhead) }
        report.loggedSecondsBehind = groups.reduce(0) { max($0, -$1.secondsAhead) }
        report.lastBackup = groups[0].lastBackup
        report.backupCurrentAt = backupCurrentAt.load(ordering: .relaxed)
        report.imports = Set(groups.flatMap(\.imports)).sorted()
        for status in groups { report.add(status) }
        let applications = users.applications
        for quota in applications.quotas {
            let used = groups.reduce(0) { $0 + $1.usage.memoryBytes(of: quota.scope) }
            let name = applications.name(of: quota.scope.id)
            report.usedShares[name] = UInt64(clamping: 100 * used / quota.bytes)
        }
        return report
    }

    /// Adds a report to the history at intervals, until the task is cancelled.
    func recordHistory() async {
        repeat {
            let report = self.report()
            history.withLockedValue { $0.record(report) }
        } while (try? await Task.sleep(for: NodeHistory.interval)) != nil
    }

    var uptimeSeconds: Int64 {
        Int64(clamping: MonotonicClock.now().milliseconds(since: startedAt) / 1_000)
    }

    private var keysInUse: String {
        guard let inUse = keys.inUse else { return "unknown" }
        return inUse.map { $0.map { "\($0)" } ?? "clear" }.sorted().joined(separator: ",")
    }

    private func addResources(to report: inout NodeReport) {
        let counts = board.clientCounts
        report.clients.connected = counts.clients
        report.clients.max = limits.clientsMax
        report.clients.accepted = counts.accepted
        report.clients.refused = counts.refused
        report.memoryBytes = board.memoryBytes
        report.residentBytes = ProcessStatistics.residentBytes
        report.datasetBytes = board.snapshot().reduce(0) { $0 + $1.datasetBytes }
        shared.memory.withLockedValue {
            report.clients.memoryBytes = $0.clients.bytes
            report.clients.evicted = $0.clients.evictedCount
        }
        report.memoryBytesMax = limits.memoryBytesMax
        report.memoryWarnings = memoryWatch.withLockedValue(\.warnings)
        report.diskFreeBytes = space.free
        report.disk = counts.isDiskStalled ? .stalled : space.level.condition
        report.storageFaults = space.faults.present
        if report.disk == .ok, !space.faults.isCopy { report.disk = .failing }
    }

    private func addMeters(to report: inout NodeReport) {
        report.syncs = disk.storeTimes
        for meter in meters {
            let counts = meter.counts.withLockedValue { $0 }
            report.reads.add(counts.readLatency)
            report.writes.add(counts.writeLatency)
            report.turns.add(counts.turns)
            report.errors.merge(counts.errors, uniquingKeysWith: +)
            // Each reactor has its own connection; report the slowest.
            for (peer, time) in counts.roundTrips {
                let slowest = max(report.roundTrips[peer.rawValue] ?? 0, time)
                report.roundTrips[peer.rawValue] = slowest
            }
        }
    }
}

extension NodeReport {
    fileprivate mutating func add(_ status: GroupStatus) {
        if status.isRepairing { repairing += 1 }
        var group = Group()
        group.role = status.roleText
        group.term = status.term.rawValue
        group.leader = status.leader?.rawValue ?? 0
        group.commit = status.commit.rawValue
        group.applied = status.applied.rawValue
        group.last = status.last.index.rawValue
        group.lastTerm = status.last.term.rawValue
        group.members = status.membership.members.map(\.id.rawValue)
        let sets: [VoterSet] = status.membership.isJoint ? [.old, .new] : [.new]
        group.voterSets = sets.map { set in
            status.membership.members.filter { $0.role.votes(in: set) }.map(\.id.rawValue)
        }.filter { !$0.isEmpty }
        group.matches = status.progress.map { ($0.id.rawValue, $0.match.rawValue) }
        group.sessions = status.sessions
        group.values = status.values
        groups.append(group)
        for (name, count) in zip(GroupStatus.eventKinds, status.events) {
            events[name, default: 0] &+= count
        }
    }
}

extension SpaceLevel {
    fileprivate var condition: DiskCondition {
        switch self {
        case .ample: .ok
        case .low: .low
        case .exhausted: .full
        }
    }
}
