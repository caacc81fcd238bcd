// Creates the journal of a directory that has none. This is only allowed if there never was one, or
// if the previous startup has set a damaged one aside (`LogStore+Damage`). Otherwise the journal is
// lost, which is reported as `Damage`. The other files decide which case applies (`durable` is the
// `Sidecar`):
//
//     log.db-wal   votes          snapshots   durable
//     no           none           none        none, or no row   a new directory, or an interrupted
//                                                               first startup: create
//     no           all repairing  any         none, or no row   set aside: create, with the old
//                                                               snapshots
//     anything else                                             damage
//
// A vote file, a write-ahead log and snapshots are only created after a journal. The caller may
// know of further files (`isUsed`).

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
        let hasSnapshots = try !snapshots.isEmpty()
        let isNew = votes == nil && !hasSnapshots && !isUsed
        guard !hasWAL, isNew || wasSetAside else { throw lostJournalError }
        var status = stat()
        let hasSidecar = stat(directory.sidecarPath, &status) == 0 && status.st_size > 0
        let emptyContents = Sidecar.Contents(row: origin, votes: 0)
        let sidecar = try Sidecar(
            path: directory.sidecarPath,
            initially: hasSidecar ? nil : emptyContents
        )
        do throws(LogStoreError) {
            guard try sidecar.read().row == origin else { throw lostJournalError }
            try sidecar.persist(emptyContents)
            try directory.makeDatabaseFile()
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
