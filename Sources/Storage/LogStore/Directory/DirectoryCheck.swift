// Checks the directory of a stopped node, for `holdfast verify`. Reads the identity, the vote file,
// the journal (the Raft logs of all groups) with its `Sidecar`, and every snapshot.
//
// Each finding predicts how a startup would handle the damage, so the rules here must match those
// in `LogStore+Recovery` and `LogStore+Damage`. The vote file is assessed last, because its damage
// matters only if the journal is damaged, too.
//
// It must never change anything: damaged data may be the only copy.

import Bytes
import Glibc
import RaftCore
package import Sealing

/// The contents of a data directory.
package struct DirectoryReport: Sendable {
    /// A problem that the check found.
    package struct Finding: Hashable, Sendable {
        package var damage: Damage
        package var consequence: Consequence
    }

    /// How the node handles the damage at startup.
    package enum Consequence: Sendable {
        /// The node starts, because the data exists elsewhere.
        case tolerated
        /// The node fetches the lost data from other nodes, if there are any: one group, or the
        /// logs of all groups if the journal is damaged.
        case repaired
        /// The node refuses to start.
        case refused
    }

    package var node: NodeIdentity?
    package var groupCount = 0
    package var incarnation: UInt64 = 0
    /// The number of valid rows in the journal, and their size. Rows after the first damaged one
    /// are not counted.
    package var rows = 0
    package var rowBytes = 0
    /// The number of entries in all groups' logs; 0 if the journal is damaged.
    package var entries = 0
    /// The number of valid snapshots, and their size.
    package var snapshots = 0
    package var snapshotBytes: UInt64 = 0
    package var groupsWithoutSnapshot = 0
    /// The keys with which rows and snapshots are sealed. `nil`: unencrypted.
    package var keys: Set<KeyID?> = []
    package var findings: [Finding] = []

    /// Whether the node can start from the directory without a repair.
    package var isReadable: Bool { findings.allSatisfy { $0.consequence == .tolerated } }
}

package struct DirectoryCheck {
    /// Receives the name of what is being read, the number of items done, and their total.
    package typealias Progress = (_ what: String, _ done: Int, _ total: Int) -> Void

    private let path: String
    private let keys: SealingKeys
    private let progress: Progress
    private let load: SnapshotLoader
    private var report = DirectoryReport()
    /// `nil` if the vote file is missing or unreadable.
    private var votes: VoteFile.Contents?
    private var voteFileDamage: Damage?

    /// Reads everything in the directory at `path`; `load` receives each snapshot. Throws if the
    /// directory cannot be checked: a process has it open, its format is unknown, a key is missing,
    /// a file cannot be opened, or SQLite would have to roll back a transaction.
    package static func run(
        _ path: String,
        keys: SealingKeys,
        progress: @escaping Progress,
        load: @escaping SnapshotLoader
    ) throws(LogStoreError) -> DirectoryReport {
        let lock = try DataDirectory.lock(path)
        defer { DataDirectory.unlock(lock) }
        var check = DirectoryCheck(path: path, keys: keys, progress: progress, load: load)
        try check.run()
        return check.report
    }

    private mutating func run() throws(LogStoreError) {
        let stored = try recordingDamage(.refused) { try DataDirectory.identity(in: $0.path) }
        guard let identity = stored else { return }
        try identity.requireSupportedFormat(path)
        try readVotes(identity)
        report.node = identity.node
        report.groupCount = identity.groupCount
        report.incarnation = identity.incarnation
        let groups = try readJournal(identity)
        try readSnapshots(identity, groups)
        try checkVotes(identity, isJournalValid: groups != nil)
    }

    /// Records a finding. Changes `.repaired` to `.refused` if the damage is not a disk fault.
    /// `checkVotes` may make the same change later.
    private mutating func addFinding(_ damage: Damage, _ consequence: DirectoryReport.Consequence) {
        let isRefused = consequence == .repaired && !damage.isDiskFault
        report.findings.append(
            .init(damage: damage, consequence: isRefused ? .refused : consequence)
        )
    }

    private mutating func readVotes(_ identity: Identity) throws(LogStoreError) {
        do throws(LogStoreError) {
            votes = try VoteFile.contents(
                of: path + DataDirectory.votesName,
                groupCount: identity.groupCount
            )
        } catch .damage(let damage) {
            voteFileDamage = damage
        }
    }

    /// Records damage to the vote file. A valid journal also contains the votes, but a damaged
    /// journal can only be repaired with an up-to-date vote file.
    private mutating func checkVotes(
        _ identity: Identity,
        isJournalValid: Bool
    ) throws(LogStoreError) {
        // A new directory, without rows and without damage, may not have a vote file yet.
        guard report.rows > 0 || !report.isReadable else { return }
        let needsRepair = report.findings.contains { $0.consequence == .repaired }
        if let votes, needsRepair, !isJournalValid {
            do throws(LogStoreError) {
                try LogStore.requireCurrentVotes(votes, in: path, identity, keys)
            } catch .damage(let damage) {
                voteFileDamage = damage
            }
        }
        guard let voteFileDamage else { return }
        // With neither a valid journal nor the vote file, the node could vote twice in a term.
        for index in report.findings.indices
        where !isJournalValid && report.findings[index].consequence == .repaired {
            report.findings[index].consequence = .refused
        }
        addFinding(voteFileDamage, .tolerated)
    }

    /// Runs `body`. Records any damage that it throws, and rethrows other errors.
    private mutating func recordingDamage<Result>(
        _ consequence: DirectoryReport.Consequence,
        _ body: (inout DirectoryCheck) throws -> Result
    ) throws(LogStoreError) -> Result? {
        do {
            return try body(&self)
        } catch {
            let reason = LogStore.failure("reading \(path)", error)
            guard case .damage(let damage) = DataDirectory.diagnose(reason, in: path) else {
                throw reason
            }
            addFinding(damage, consequence)
            return nil
        }
    }

    // MARK: The journal

    /// Returns the groups in the journal; `nil` if it is missing or damaged.
    private mutating func readJournal(
        _ identity: Identity
    ) throws(LogStoreError) -> [RecoveredGroup]? {
        let database = path + DataDirectory.databaseName
        let sidecarPath = path + DataDirectory.sidecarName
        guard let status = FileStatus(database) else {
            // The node set the journal aside at startup, and exited before creating a new one.
            if votes?.records.allSatisfy(\.isRepairing) == true { return nil }
            addFinding(.missingFile(database), .repaired)
            return nil
        }
        // SQLite would remove the write-ahead log beside an empty database.
        guard status.size > 0 else {
            addFinding(.database(reason: "\(database) is empty"), .repaired)
            return nil
        }
        // An unreadable sidecar is reported below, before the database is opened.
        if access(database + "-journal", F_OK) == 0,
            let sidecar = try? Sidecar.contents(of: sidecarPath)
        {
            // Without a durable row, the first startup was interrupted, and the next completes it.
            guard sidecar.row.sequence > 0 else {
                addFinding(.database(reason: "\(database)-journal exists"), .tolerated)
                return nil
            }
            try Self.requireNoRollback(of: database)
        }
        return try recordingDamage(.repaired) { check in
            let durable = try Sidecar.contents(of: sidecarPath).row
            return try check.readGroups(database, durable, identity)
        }
    }

    /// Throws if opening the database would change it. SQLite applies the rollback file beside it,
    /// unless that file is empty or starts with a zero byte.
    private static func requireNoRollback(of database: String) throws(LogStoreError) {
        guard let file = try ReadableFile(path: database + "-journal") else { return }
        let first = try file.read(at: 0, count: 1).first ?? 0
        guard first != 0 else { return }
        throw .io(
            call: "checking \(database)",
            reason: "\(database)-journal may hold an unfinished transaction, which only a startup "
                + "of the node rolls back"
        )
    }

    /// Counts the journal's rows and entries in the report, and returns its groups.
    private mutating func readGroups(
        _ database: String,
        _ durable: ChainMark,
        _ identity: Identity
    ) throws -> [RecoveredGroup] {
        let (keys, progress) = (keys, progress)
        let show = { progress("rows of the log", $0, $1) }
        let groups = try JournalReader.inspect(database, durable, identity, keys, progress: show) {
            row in
            report.rows += 1
            report.rowBytes += row.bytes
            report.keys.insert(row.key)
        }
        report.entries = groups.reduce(0) { $0 + $1.entries.count }
        return groups
    }

    // MARK: Snapshots

    /// Reads the snapshots. `groups` comes from the journal, and is `nil` if the journal is missing
    /// or damaged.
    private mutating func readSnapshots(
        _ identity: Identity,
        _ groups: [RecoveredGroup]?
    ) throws(LogStoreError) {
        let directory = path + DataDirectory.snapshotsName
        guard access(directory, F_OK) == 0 else {
            return addFinding(.missingFile(directory), .repaired)
        }
        let files = SnapshotFiles(in: path, of: identity.node.cluster, keys)
        let names = try files.names(groupCount: identity.groupCount)
        let total = names.reduce(0) { $0 + $1.count }
        var done = 0
        for (number, names) in names.enumerated() {
            let base = groups?[number].base.index ?? .zero
            var hasUsableSnapshot = false
            var newestDamage: Damage?
            // Newest first. A snapshot is usable only if the log continues it without a gap.
            for name in names {
                let damage = try readSnapshot(name, of: files)
                hasUsableSnapshot =
                    hasUsableSnapshot || (damage == nil && name.position.index >= base)
                newestDamage = newestDamage ?? damage
                done += 1
                progress("snapshots", done, total)
            }
            if !hasUsableSnapshot { report.groupsWithoutSnapshot += 1 }
            // A group may lack a snapshot if the journal has no rows yet, or if the group is
            // repairing and will fetch one from another node.
            let isRepairing = groups?[number].hardState.isRepairing == true && base == .zero
            if !hasUsableSnapshot, groups != nil, report.rows > 0, !isRepairing {
                let isDiskFault = newestDamage?.isDiskFault != false
                addFinding(
                    .noSnapshot(GroupID(UInt16(number)), base: base),
                    isDiskFault ? .repaired : .refused
                )
            }
        }
    }

    /// Reads a snapshot, and records and returns any damage. The caller reports groups that have no
    /// valid snapshot.
    private mutating func readSnapshot(
        _ name: SnapshotName,
        of files: SnapshotFiles
    ) throws(LogStoreError) -> Damage? {
        do throws(LogStoreError) {
            guard let reader = try files.reader(of: name.group, at: name.position) else {
                throw .damage(.snapshot(file: name.text, .truncated))
            }
            try load(reader)
            report.snapshots += 1
            report.snapshotBytes += reader.byteCount
            report.keys.insert(reader.key)
            return nil
        } catch .damage(let damage) {
            addFinding(damage, .tolerated)
            return damage
        }
    }
}
