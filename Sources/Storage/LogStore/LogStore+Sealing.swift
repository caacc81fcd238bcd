// Seals (encrypts) the existing files at startup, after encryption was turned on. (Changing from
// one key to another needs no restart: see `LogStore+Resealing` and `SnapshotFiles+Sealing`.)

import Glibc
import Sealing

extension LogStore {
    /// A completed step of `sealUnencrypted`, for the node's log.
    package enum SealingStep: Sendable {
        case snapshots(count: Int)
        /// A snapshot stays unencrypted: it is unreadable, or the disk was full.
        case failed(file: String, LogStoreError)
        case journal
    }

    /// Seals all unencrypted rows and snapshots, and removes leftover plaintext from the files in
    /// use. This takes as long as writing all of the data. Call it at each startup, between
    /// `recover` and the first `store`, because a crash leaves a partly sealed directory.
    ///
    /// Does nothing if encryption is off or the journal is already sealed. The running node seals
    /// any unencrypted snapshots that remain, or that it receives later.
    ///
    /// `free` is the free disk space in bytes, if known. If it may be too small, this throws
    /// `LogStoreError.noSpaceToSeal` and changes nothing. `report` receives each completed step;
    /// `progress` is called after each small part of the work.
    package func sealUnencrypted(
        free: UInt64?,
        progress: () -> Void = {},
        _ report: (SealingStep) -> Void
    ) throws(LogStoreError) {
        try checkUsable()
        precondition(isRecovered, "call recover first")
        guard keys.current != nil else { return }
        guard try !attempt("reading the journal", journal.isFullySealed) else { return }
        if let free {
            let needed = try spaceToSeal()
            guard needed <= free else {
                throw .noSpaceToSeal(directory: directory.path, needed: needed, free: free)
            }
        }
        try sealSnapshots(progress, report)
        try attempt("sealing the journal") {
            // The cleaner rewrites all live data, now sealed, and deletes the unencrypted rows.
            while try clean() == .unfinished { progress() }
            try recreateDatabase()
        }
        report(.journal)
    }

    /// Returns the free space that sealing needs. Snapshots grow, because sealed data is not
    /// compressed, and the largest briefly exists twice. The journal counts three times: in the
    /// write-ahead log, the database and the new database. Obsolete rows are included.
    private func spaceToSeal() throws(LogStoreError) -> UInt64 {
        let growth = try snapshots.bytesNeededToSeal()
        var journalSize = Limits.emptyDatabaseBytes
        try attempt("reading the journal") {
            let start = ChainMark(sequence: map.firstRow - 1, chain: origin.chain)
            try journal.forEachRow(after: start) { _, row, _ in
                journalSize +=
                    UInt64(RowCodec.uncompressedSize(row)) + UInt64(Limits.rowOverheadBytes)
            }
        }
        return growth + 3 * journalSize
    }

    private func sealSnapshots(
        _ progress: () -> Void,
        _ report: (SealingStep) -> Void
    ) throws(LogStoreError) {
        var failures: [SnapshotFiles.Failure] = []
        var count = 0
        while true {
            let skipped = Set(failures.map(\.file))
            let next = try snapshots.nextToReseal(skipping: skipped) { $0 == nil }
            failures += next.failures
            guard let resealing = next.resealing else { break }
            do throws(LogStoreError) {
                while try !resealing.step() { progress() }
                count += 1
            } catch {
                if case .namesNotDurable = error { throw error }
                failures.append((resealing.file, error))
            }
        }
        if count > 0 { report(.snapshots(count: count)) }
        for (file, error) in failures { report(.failed(file: file, error)) }
    }

    /// Replaces the journal's database with a copy that has no traces of deleted rows. A crash
    /// leaves either the old or the new database intact.
    private func recreateDatabase() throws {
        try directory.removeDatabaseCopy()
        try DataDirectory.makeEmptyFile(directory.databaseCopyPath)
        try journal.copy(to: directory.databaseCopyPath)
        try DataDirectory.sync(file: directory.databaseCopyPath)
        try journal.close()
        // SQLite would apply a leftover write-ahead log to the new database.
        guard access(directory.walPath, F_OK) != 0 else {
            throw LogStoreError.io(call: "closing the database", reason: "its log still exists")
        }
        // The write-ahead log's removal must be durable before the rename.
        try directory.sync()
        guard rename(directory.databaseCopyPath, directory.databasePath) == 0 else {
            throw LogStoreError.systemError("rename of \(directory.databaseCopyPath)")
        }
        try directory.sync()
        journal = try Journal(path: directory.databasePath, origin: origin, isSealed: true)
        try journal.setFullySealed(true)
        try directory.sync()
    }
}
