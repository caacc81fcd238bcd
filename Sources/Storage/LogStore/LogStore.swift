// Stores the Raft logs, hard states and snapshots of all shard groups of one node.
//
//     journal     one SQLite table with the logs and hard states of all groups (`RowCodec`)
//     vote file   a second copy of the terms and votes, which survives a damaged journal
//     sidecar     a small file that names the last durable row, to detect lost writes
//     snapshots   one file each
//
// Each `store` appends a row to the journal, or several for large batches, in one transaction with
// one sync. Recovery reads the rows in order. The cleaner (`LogStore+Cleaning`) removes them from
// the front. The content of a row never changes, but it may be sealed (encrypted) again with
// another key (`LogStore+Resealing`).
//
// It must never:
// - return from `store` before the sync;
// - store a row with a vote before the vote file contains that vote;
// - write again after a disk error: the state of the disk is unknown, and a second fsync may
//   wrongly report success;
// - open the directory of another node.

package import Bytes
import Glibc
package import RaftCore
package import Sealing

/// A node's open data directory. Used by one thread at a time, except for `snapshots`.
package final class LogStore {
    /// The snapshots of all groups; usable from any thread.
    package let snapshots: SnapshotFiles
    let directory: DataDirectory
    let keys: SealingKeys
    var journal: Journal
    /// Records the last durable row outside the database, to detect lost writes.
    let sidecar: Sidecar
    /// The vote file. `nil` if it was missing or unreadable, until `recover` creates it.
    var votes: VoteFile?
    let groupCount: Int
    /// The virtual row 0. The hash chain of the rows starts from it.
    let origin: ChainMark
    /// The latest row.
    var last: ChainMark
    /// Which rows each group still needs.
    var map: JournalMap
    /// Which keys the rows are sealed with.
    var keyUsage = KeyUsage()
    /// The latest stored hard state of each group.
    var hardStates: [HardState]
    var isRecovered = false

    /// Whether the write-ahead log has unreadable pages; recovery may succeed without them.
    let hasUnreadablePages: Bool

    /// When and how the journal is cleaned.
    var cleaning = CleaningRule()
    var plan: CleaningPlan?
    var resealing: Resealing?
    var scrub: ScrubStep?
    /// Whether rows before the start of the journal still have to be removed.
    var hasObsoleteRows = false

    /// The error that made the store unusable. `checkUsable` throws it again.
    private var failure: LogStoreError?
    /// The statistics after the cleaner's latest step.
    var statisticsAtCleaning = Statistics()
    package internal(set) var statistics = Statistics()

    /// Counts since the store was opened.
    package struct Statistics: Hashable, Sendable {
        /// Calls of `store` that became durable.
        package var commits = 0
        package var rows = 0
        /// Bytes of rows written, excluding SQLite's overhead.
        package var bytes = 0
        package var checkpoints = 0
        /// The number of times the start of the journal has moved.
        package var cleanings = 0
        /// The number of group logs that the cleaner has relocated, and their size. These writes
        /// also count toward `rows` and `bytes`.
        package var relocatedGroups = 0
        package var relocatedBytes = 0
        package var removedRows = 0
        /// Rows that were sealed again with another key.
        package var resealedRows = 0
    }

    package var lastRow: UInt64 { last.sequence }

    /// Distinguishes this directory from all others that the node ever had: a random number, not 0,
    /// generated when the directory was created.
    package var incarnation: UInt64 { directory.identity.incarnation }
    /// The highest cluster level that the data had reached when the store was opened.
    package var level: ClusterLevel { directory.identity.level }

    /// Opens the node's directory, or creates it. Call `recover` next.
    ///
    /// Pass `isUsed` if the caller's own files show that the node has run here before. A missing
    /// journal is then not mistaken for a new directory.
    package static func open(
        directory path: String,
        identity: NodeIdentity,
        groupCount: Int,
        keys: SealingKeys,
        isUsed: Bool = false
    ) throws(LogStoreError) -> LogStore {
        precondition((1...Limits.groupsMax).contains(groupCount))
        let identity = Identity(node: identity, groupCount: groupCount)
        let directory = try DataDirectory(path: path, identity: identity)
        do {
            return try LogStore(directory, keys, isUsed: isUsed)
        } catch {
            directory.close()
            throw error
        }
    }

    private init(
        _ directory: DataDirectory,
        _ keys: SealingKeys,
        isUsed: Bool
    ) throws(LogStoreError) {
        self.directory = directory
        self.keys = keys
        let identity = directory.identity
        groupCount = identity.groupCount
        origin = ChainMark(startOf: identity)
        last = origin
        map = JournalMap(groupCount: groupCount, firstRow: 1)
        hardStates = [HardState](repeating: HardState(), count: groupCount)
        snapshots = SnapshotFiles(
            directory: directory.snapshotsPath,
            cluster: identity.node.cluster,
            keys: keys,
            format: DirectoryFormat(directory.path, level: identity.level)
        )
        try snapshots.removeUnfinished()
        for name in try snapshots.names() { snapshots.stored.record(name) }
        // The process may have crashed between renaming a snapshot and syncing the directory.
        try DataDirectory.sync(directory.snapshotsPath)
        try directory.removeDatabaseCopy()
        let hasJournal = access(directory.databasePath, F_OK) == 0
        if hasJournal { try Journal.requireDatabase(at: directory.databasePath) }
        hasUnreadablePages = hasJournal ? try !directory.rewriteWALInPlace() : false
        let votes = try Self.votes(of: directory, groupCount)
        self.votes = votes
        do throws(LogStoreError) {
            sidecar =
                hasJournal
                ? try Sidecar(path: directory.sidecarPath, initially: nil)
                : try Self.createJournal(
                    in: directory,
                    after: origin,
                    votes,
                    snapshots,
                    isUsed: isUsed
                )
        } catch {
            votes?.close()
            throw error
        }
        do {
            journal = try Journal(
                path: directory.databasePath,
                origin: origin,
                isSealed: keys.current != nil
            )
            // Sync on every open: closing removes the write-ahead log, and the journal has just
            // recreated it. The names of files found here may not be durable either.
            try directory.sync()
        } catch {
            sidecar.close()
            votes?.close()
            let reason = Self.failure("opening \(directory.databasePath)", error)
            throw DataDirectory.diagnose(reason, in: directory.path)
        }
    }

    // MARK: Storing

    /// Stores the batches, at most one for each group. They are durable when this returns.
    package func store(
        _ batches: [(group: GroupID, batch: PersistBatch)]
    ) throws(LogStoreError) {
        try checkUsable()
        for (group, batch) in batches {
            for entry in batch.entries where entry.payloadBytes > Limits.entryBytesMax {
                throw .entryTooLarge(group, entry.index, bytes: entry.payloadBytes)
            }
        }
        guard !batches.isEmpty else { return }
        requireSnapshots(for: batches)
        let parts = batches.map { part($0.group, $0.batch) }
        try append(parts, "storing a batch")
        for part in parts { plan?.discardSuperseded(by: part) }
        statistics.commits += 1
    }

    /// Asserts that the caller stored the required snapshots first: one of every group before the
    /// journal's first row, and one that reaches each new base (the position after which a log
    /// starts). Otherwise recovery would report damage.
    private func requireSnapshots(for batches: [(group: GroupID, batch: PersistBatch)]) {
        if last.sequence == 0 {
            let hasAll = (0..<groupCount).allSatisfy {
                snapshots.stored.newest(of: GroupID(UInt16($0))) != nil
            }
            precondition(hasAll, "a group's first snapshot comes before its first batch")
        }
        for (group, batch) in batches {
            guard let base = batch.base else { continue }
            let newest = snapshots.stored.newest(of: group) ?? .zero
            precondition(newest >= base.index, "a base needs a stored snapshot")
        }
    }

    /// Converts a batch into its group's part of a row, and checks that it continues the stored
    /// log.
    private func part(_ group: GroupID, _ batch: PersistBatch) -> RowPart {
        let old = map.base(of: group)
        var next = map.last(of: group).next
        var rebase: Rebase?
        if batch.dropsLog {
            precondition(batch.hardState.isRepairing, "a node without its log must not vote")
            rebase = .reset(.origin)
        } else if let base = batch.base, base != old {
            precondition(base.index > old.index, "the start of a log goes back")
            // A base in the stored log compacts it. Any other base is that of a received snapshot,
            // which replaces the whole log.
            rebase = map.contains(base, in: group) ? .trimmed(base) : .reset(base)
            if case .reset = rebase { next = base.index.next }
        }
        if let first = batch.entries.first {
            precondition(first.index > (rebase?.base ?? old).index, "an entry before the log")
            precondition(first.index <= next, "a gap in the log")
        }
        return RowPart(
            group: group,
            hardState: batch.hardState,
            rebase: rebase,
            entries: batch.entries
        )
    }

    /// Encodes the parts as new rows and appends them, in one transaction that also overwrites the
    /// rows in `older`. `call` names the operation in errors. The state in memory advances before
    /// the write and is never rolled back, because a failed write makes the store unusable.
    func append(
        _ parts: [RowPart],
        replacing older: [(sequence: UInt64, row: [UInt8])] = [],
        _ call: String
    ) throws(LogStoreError) {
        precondition(isRecovered, "call recover first")
        let isSmall = parts.allSatisfy {
            $0.weight <= Limits.rowBytesTarget && $0.entries.count <= Limits.rowEntriesMax
        }
        let pieces = isSmall ? parts : parts.flatMap(Self.split)
        var rows: [[UInt8]] = []
        let first = last.sequence + 1
        // The length of a compressed row would reveal something about its encrypted content.
        let compression: RowCodec.Compression = keys.current == nil ? .lz4 : .none
        let hasBriefChain = compression == .none && snapshots.allowsBriefChains
        for pieces in Self.packIntoRows(pieces) {
            let row = RowCodec.encode(
                pieces,
                after: last.chain,
                compressing: compression,
                hasBriefChain: hasBriefChain
            )
            last = ChainMark(sequence: last.sequence + 1, chain: RowCodec.chainValue(of: row))
            let (blob, key) = RowSeal.seal(row, sequence: last.sequence, keys)
            keyUsage.record(key, row: last.sequence)
            map.record(pieces, bytes: blob.count)
            rows.append(blob)
            statistics.bytes += blob.count
            statistics.rows += 1
        }
        try attempt(call) {
            // The votes come first: the journal must never contain the only copy of a vote.
            precondition(votes != nil, "recover opens the vote file")
            try votes?.persist(parts)
            try journal.insert(rows, from: first, replacing: older)
        }
        try attempt("writing the sidecar") { try sidecar.write(sidecarContents) }
        for part in parts { hardStates[Int(part.group.rawValue)] = part.hardState }
    }

    private var sidecarContents: Sidecar.Contents { .init(row: last, votes: votes?.writes ?? 0) }

    func syncSidecar() throws(LogStoreError) { try sidecar.persist(sidecarContents) }

    /// Splits a part into parts of limited size, each with the hard state.
    private static func split(_ whole: RowPart) -> [RowPart] {
        var pieces: [RowPart] = []
        var piece = whole
        piece.entries = []
        var bytes = 0
        for entry in whole.entries {
            let isFull = bytes + entry.payloadBytes > Limits.rowBytesTarget
            if !piece.entries.isEmpty, isFull || piece.entries.count >= Limits.rowEntriesMax {
                pieces.append(piece)
                piece.rebase = nil
                piece.entries = []
                bytes = 0
            }
            piece.entries.append(entry)
            bytes += entry.payloadBytes
        }
        pieces.append(piece)
        return pieces
    }

    /// Distributes the parts over rows of limited size.
    private static func packIntoRows(_ pieces: [RowPart]) -> [ArraySlice<RowPart>] {
        var rows: [ArraySlice<RowPart>] = []
        var start = 0
        var bytes = 0
        for (position, piece) in pieces.enumerated() {
            if start < position, bytes + piece.weight > Limits.rowBytesTarget {
                rows.append(pieces[start..<position])
                start = position
                bytes = 0
            }
            bytes += piece.weight
        }
        if start < pieces.count { rows.append(pieces[start...]) }
        return rows
    }

    /// Runs a checkpoint if the write-ahead log is long. Call this after each step of the cleaner,
    /// and after each `store` once its completion is reported, so that the report is not delayed.
    package func checkpointIfDue() throws(LogStoreError) {
        if journal.database.walPages >= Limits.checkpointPages { try checkpoint() }
    }

    /// Copies the write-ahead log into the database, so that it does not grow forever.
    package func checkpoint() throws(LogStoreError) {
        try checkUsable()
        try attempt("checkpoint") { try journal.database.checkpoint(truncatingWAL: false) }
        statistics.checkpoints += 1
    }

    /// Closes the files. Stored data is already durable; the checkpoint only makes the next startup
    /// faster.
    package func close(checkpointing: Bool = true) throws(LogStoreError) {
        defer {
            sidecar.close()
            votes?.close()
            directory.close()
        }
        // After an error, SQLite must not checkpoint on close either: the sync could succeed even
        // though data was lost.
        let shouldCheckpoint = checkpointing && failure == nil
        do throws(LogStoreError) {
            if shouldCheckpoint { try checkpoint() }
        } catch {
            // An open database would checkpoint when it is released. The first error is reported.
            try? journal.close(keepingWAL: true)
            throw error
        }
        failure = failure ?? .closed
        do {
            try journal.close(keepingWAL: !shouldCheckpoint)
        } catch {
            throw Self.failure("closing the database", error)
        }
    }

    /// Closes the store after a failed recovery, without a checkpoint.
    package func abandon() {
        // The caller reports the original error.
        try? close(checkpointing: false)
    }

    // MARK: Failure

    func checkUsable() throws(LogStoreError) {
        if let failure { throw failure }
    }

    /// Runs `body`. If it throws, the store has failed.
    func attempt<Value>(_ call: String, _ body: () throws -> Value) throws(LogStoreError) -> Value {
        do { return try body() } catch { throw fail(call, error) }
    }

    /// Marks the store as permanently failed, and returns the converted error.
    func fail(_ call: String, _ error: any Error) -> LogStoreError {
        let reason = Self.failure(call, error)
        failure = reason
        return reason
    }

    /// Converts an error of SQLite or of the store.
    static func failure(_ call: String, _ error: any Error) -> LogStoreError {
        if let storeError = error as? LogStoreError { return storeError }
        let isDamage = (error as? DatabaseError)?.isDamage == true
        return isDamage
            ? .damage(.database(reason: "\(error)")) : .io(call: call, reason: "\(error)")
    }
}
