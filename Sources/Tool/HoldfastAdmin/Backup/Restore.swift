// Creates a node's data directory for a new cluster from a backup. Run it for each node with the
// same backup and options: the replicated data is then identical on all nodes, so that they form a
// cluster when they start.
//
//     a folder in DIR is filled    each group's snapshot, with the members of the configuration;
//                                  an empty one if `replicas` places the group on other nodes
//     its files move to DIR        a crash or damage before that leaves nothing that could start
//
// A restore must never write into a directory that is not empty, or revive a session unasked.

import Bytes
package import ClusterConfig
import HoldfastWire
import Keyspace
import LogStore
import NodeBasics
import NodeData
import PeerWire
import RaftCore
import Routing
import Sealing
import StateMachine

package struct Restore {
    /// What the operator has said about the sessions that may have ended after the backup.
    package struct Ending: Sendable {
        package var endsAll = false
        package var list: EndedSessions?
        /// Whether the others stay, even if some may have ended.
        package var keepsOthers = false

        package init() {}
    }

    package struct Summary: Sendable {
        /// The id of the cluster that the backup is from.
        package var cluster: String
        /// Seconds since 1970.
        package var takenAt: Int64
        package var groupCount: Int
        package var sessions = 0
        package var values = 0
        /// Whether database 0 is together.
        package var isTogether = false
        package var ended = 0
        /// Handles that match no live session of the backup.
        package var unknown: Int { withoutSession - keyHandles.count }
        fileprivate var withoutSession = 0
        /// Those of them that have ended session keys.
        fileprivate var keyHandles: Set<SessionHandle> = []
        /// Keys that do not count as sessions.
        package var uncoveredKeys = 0
        package var uncoveredDatabases: Set<UInt8> = []
        /// Identifies the restored state; it must be the same on all nodes of the cluster.
        package var state = ""
    }

    private let backup: OpenBackup
    private var file: String { backup.name }
    private let configuration: ClusterConfiguration
    private let node: NodeConfiguration
    private let directory: String
    private let ending: Ending
    /// Whether the configuration may have a multiple of the backup's groups.
    private let splitsGroups: Bool
    private let ended: [GroupID: [EndedSessions.ID]]
    /// The same for session keys, whose handles do not show their groups.
    private let endedHandles: Set<SessionHandle>
    private let progress: ProgressHandler

    package init(
        _ backup: OpenBackup,
        configuration: ClusterConfiguration,
        node: NodeConfiguration,
        directory: String,
        ending: Ending,
        splitsGroups: Bool = false,
        progress: @escaping ProgressHandler
    ) {
        self.backup = backup
        self.configuration = configuration
        self.node = node
        self.directory = directory
        self.ending = ending
        self.splitsGroups = splitsGroups
        ended = Dictionary(grouping: Set(ending.list?.ids ?? []).sorted()) { id in
            GroupID(
                UInt16(HashSlot.group(of: id.handle.slot, groupCount: configuration.groupCount))
            )
        }
        endedHandles = Set(ended.values.joined().map(\.handle))
        self.progress = progress
    }

    /// Validates the backup and the target, then creates the data directory.
    package func run() throws -> Summary {
        let keys = try configuration.atRest.readKeys()
        do {
            _ = try configuration.planner(for: configuration.nodes)
            try check(backup.header)
            if let list = ending.list { try check(list, of: backup.header) }
            guard try StagedDirectory.isVacant(directory) else { throw notEmpty }
            try checkEnd()
            return try createDirectory(from: Source(restore: self), keys)
        } catch let error as PlanError {
            throw FatalReason.configuration("the groups cannot be placed: \(error)")
        } catch {
            throw BackupInput.failure(error, in: file)
        }
    }

    private var groups: [GroupID] {
        (0..<configuration.groupCount).map { GroupID(UInt16($0)) }
    }

    // MARK: Validation

    private func checkFirstDatabase(isTogether: Bool) throws(FatalReason) {
        guard let wanted = configuration.isTogetherWanted, wanted != isTogether else { return }
        let placement = isTogether ? "together" : "spread"
        throw .configuration(
            "database 0 is \(placement) in \(file), and a restore cannot change that: set "
                + "'database-0: \(placement)' in the configuration"
        )
    }

    private func check(_ header: BackupHeader) throws(FatalReason) {
        let isMultiple = configuration.groupCount.isMultiple(of: header.groupCount)
        guard header.groupCount == configuration.groupCount || splitsGroups && isMultiple else {
            throw .configuration(
                "\(file) has \(header.groupCount) groups, but the configuration has "
                    + "\(configuration.groupCount): set 'groups' to \(header.groupCount)"
                    + ", or to a multiple of it and pass --groups"
            )
        }
    }

    private func checkEnd() throws(FatalReason) {
        guard !ending.endsAll, !ending.keepsOthers, var doubt = backup.doubt(at: backup.openedAt)
        else { return }
        if let list = ending.list {
            if let end = list.completeUntil(in: backup.header.cluster.text),
                !(end < backup.completeUntil)
            {
                return
            }
            doubt = "the list of ended sessions is not known to reach beyond that"
        }
        throw .usage(
            "nothing was done: \(file) is complete until \(backup.completeUntil), "
                + "but \(doubt). Sessions that ended later would be valid again. Pass "
                + "--end-all to log everybody out, or --keep-sessions to accept that"
        )
    }

    private var notEmpty: FatalReason {
        .refused("\(directory) is not empty; restore needs an empty or new directory")
    }

    private func check(_ list: EndedSessions, of header: BackupHeader) throws(FatalReason) {
        do {
            try list.check(cluster: header.cluster.text, taken: header.taken)
        } catch {
            throw .usage("the list of ended sessions does not match \(file): \(error)")
        }
    }

    // MARK: Creating the directory

    private var identity: NodeIdentity {
        NodeIdentity(cluster: configuration.cluster, node: node.id)
    }

    private func createDirectory(from source: Source, _ keys: SealingKeys) throws -> Summary {
        guard let staging = try StagedDirectory(in: directory) else { throw notEmpty }
        let store = try LogStore.open(
            directory: staging.path,
            identity: identity,
            groupCount: configuration.groupCount,
            keys: keys
        )
        let summary: Summary
        do {
            summary = try populate(store, in: staging.path, from: source)
        } catch {
            store.abandon()
            throw error
        }
        try store.close()
        try staging.commit()
        return summary
    }

    /// Provides the new cluster's groups, in ascending order.
    private struct Source {
        let restore: Restore
        /// The group of the backup from which the latest one was split.
        var parent: (number: Int, machine: StateMachine)?
        var isTogether = false

        mutating func state(of number: Int) throws(LogStoreError) -> (StateMachine, LogPosition) {
            let backup = restore.backup
            let (count, oldCount) = (restore.configuration.groupCount, backup.header.groupCount)
            let old = number / (count / oldCount)
            let position = backup.ends[old]
            let load = { (group: Int) throws(LogStoreError) in
                var machine = try backup.stateMachine(of: group)
                // Earlier levels cannot note a restore.
                if machine.level < .latest { _ = machine.apply(.raiseLevel(.latest)) }
                return machine
            }
            guard count > oldCount else { return (try load(old), position) }
            let machine =
                if let parent, parent.number == old { parent.machine } else { try load(old) }
            parent = (old, machine)
            if old == 0 { isTogether = machine.isTogether }
            let child = try StateMachine.split(
                number,
                of: count,
                oldCount: oldCount,
                isTogether: isTogether
            ) {
                (group) throws(LogStoreError) in group == old ? machine : try load(group)
            }
            return (child, position)
        }
    }

    /// Writes each group's snapshot and initial log state, and the node's metadata files.
    private func populate(
        _ store: LogStore,
        in stagingDirectory: String,
        from source: Source
    ) throws -> Summary {
        var source = source
        _ = try store.recover(lostGroups: .fail, load: { _ in })
        let members = try configuration.initialMembers(on: configuration.nodes)
        var summary = Summary(
            cluster: backup.header.cluster.text,
            takenAt: Int64(clamping: backup.header.takenAt / 1_000),
            groupCount: configuration.groupCount
        )
        var batches: [(group: GroupID, batch: PersistBatch)] = []
        // The input of the fingerprint, by which nodes check that they were restored alike.
        var state = ByteWriter(capacity: 1_024)
        for word in [configuration.cluster.high, configuration.cluster.low] { state.write(word) }
        state.write(InitialMembersFile.encode(members.memberships))
        for group in groups {
            progress("groups written", Int(group.rawValue), configuration.groupCount)
            var (machine, position) = try source.state(of: Int(group.rawValue))
            for call in machine.keyspace.importEndsAfterRestore { _ = machine.apply(.call(call)) }
            endSessions(of: group, &machine, &summary)
            let mark = SnapshotMark(
                position: position,
                membership: members.of(group, at: node.id)
            )
            if group.rawValue == 0 {
                try checkFirstDatabase(isTogether: machine.isTogether)
                summary.isTogether = machine.isTogether
            }
            summary.sessions += machine.countSessions()
            summary.values += machine.gauges.values
            for word in [machine.digest.rawValue, mark.position.term.rawValue] { state.write(word) }
            state.write(mark.position.index.rawValue)
            guard mark.membership != .none else {
                try StateMachine.storeAbsent(group, of: configuration.cluster, in: store.snapshots)
                continue
            }
            try machine.store(with: store.snapshots.writer(of: group, at: mark))
            batches.append((group, Self.initialBatch(after: mark.position)))
        }
        try store.store(batches)
        let hello = Hello(
            of: identity,
            groupCount: configuration.groupCount,
            incarnation: store.incarnation
        )
        try PeersFile(directory: stagingDirectory).write(KnownPeers(own: hello))
        try InitialMembersFile(directory: stagingDirectory).write(members.memberships)
        let record = RestoreRecord(
            state: DataOrigin.state(of: LogStore.fingerprint(of: state.bytes)),
            backup: .init(
                cluster: summary.cluster,
                taken: backup.completeUntil,
                sessions: summary.sessions,
                ended: summary.ended
            )
        )
        try record.write(in: stagingDirectory)
        summary.state = record.stateText
        return summary
    }

    /// Returns the initial state of a log that begins after the snapshot, in its term and without a
    /// vote.
    private static func initialBatch(after position: LogPosition) -> PersistBatch {
        PersistBatch(
            mark: PersistMark(hardStateTerm: position.term, last: position),
            hardState: HardState(term: position.term, commit: position.index),
            base: position == .origin ? nil : position,
            entries: []
        )
    }

    /// Ends the selected sessions using the state machine's clock, so that all nodes get the same
    /// result.
    private func endSessions(
        of group: GroupID,
        _ machine: inout StateMachine,
        _ summary: inout Summary
    ) {
        let (note, endsAll) = (RevocationNote.restore, ending.endsAll)
        let keys = machine.endSessionKeys { handle in
            guard endedHandles.contains(handle) else { return endsAll }
            summary.keyHandles.insert(handle)
            return true
        }
        summary.ended += keys.ended
        summary.uncoveredKeys += keys.uncovered.values.reduce(0, +)
        summary.uncoveredDatabases.formUnion(keys.uncovered.keys)
        machine.withdrawAllLevels()
        machine.noteRestore()
        if endsAll { summary.ended += machine.revokeAllSessions(note) }
        for id in ended[group] ?? [] {
            let handle = id.handle
            // Revoke a rotated id only if it is still live in the backup. If the backup already has
            // the rotation, revoking the old id would end its successor, which must stay valid.
            let canRevoke = !id.wasRotated || machine.session(handle) != nil
            var revoke = RevokeSession(handle: handle, note: note)
            revoke.application = machine.application(of: handle) ?? .default
            if canRevoke, case .revoked(1) = machine.apply(.revoke(revoke)) {
                summary.ended += 1
            } else {
                summary.withoutSession += 1
            }
        }
    }
}

extension EndedSessions.ID: Comparable {
    /// Sorts the ids in the same way on every node.
    package static func < (lhs: Self, rhs: Self) -> Bool {
        guard lhs.wasRotated == rhs.wasRotated else { return rhs.wasRotated }
        return lhs.handle < rhs.handle
    }
}
