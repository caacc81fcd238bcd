// Creates the journal of a directory that has none. That is allowed in a new directory, and after a
// damaged journal was set aside (`LogStore+Damage`). Otherwise the journal is lost, which is
// damage. The remaining files show which case applies:
//
//     case                log.db-wal   votes                  snapshots   durable
//     new directory       none         none, or unreadable    none        none, or names no row
//     journal set aside   none         all groups repairing   any         none, or names no row
//     journal lost        any other combination
//
// The vote file, the write-ahead log and snapshots are created after the journal, so each proves
// that a journal existed. So does `isUsed`, which the caller sets for its own files. `durable` is
// the sidecar, which names the last durable row. If the first startup was interrupted before it
// created the database, the directory is still new.

import Glibc

extension LogStore {
    /// Creates the sidecar, and then the empty database. A crash in between leaves a sidecar that
    /// says "nothing is durable", which is true. The reverse order is unsafe, because a database
    /// without a sidecar is damage.
    static func createJournal(
        in directory: DataDirectory,
        after origin: ChainMark,
        _ votes: VoteFile?,
        _ snapshots: SnapshotFiles,
        isUsed: Bool
    ) throws(LogStoreError) -> Sidecar {
        let lostJournalError = LogStoreError.damage(.missingFile(directory.databasePath))
        let hasWAL = access(directory.walPath, F_OK) == 0
        let wasSetAside = votes?.records.allSatisfy(\.isRepairing) == true
        let hasSnapshots = try !snapshots.names().isEmpty
        let isNew = votes == nil && !hasSnapshots && !isUsed
        guard !hasWAL, isNew || wasSetAside else { throw lostJournalError }
        let hasSidecar = FileStatus(directory.sidecarPath)?.size ?? 0 > 0
        let emptyContents = Sidecar.Contents(row: origin, votes: 0)
        let sidecar = try Sidecar(
            path: directory.sidecarPath,
            initially: hasSidecar ? nil : emptyContents
        )
        do throws(LogStoreError) {
            guard try sidecar.read().row == origin else { throw lostJournalError }
            try sidecar.persist(emptyContents)
            try DataDirectory.makeEmptyFile(directory.databasePath)
            return sidecar
        } catch {
            sidecar.close()
            throw error
        }
    }

    /// Opens the vote file; `nil` if it is missing or unreadable. That is not an error, because a
    /// valid journal also contains the votes.
    static func votes(
        of directory: DataDirectory,
        _ groupCount: Int
    ) throws(LogStoreError) -> VoteFile? {
        do throws(LogStoreError) {
            return try VoteFile(path: directory.votesPath, groupCount: groupCount)
        } catch .damage {
            return nil
        }
    }
}
