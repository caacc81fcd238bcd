// Recovers the state of all groups at startup:
//
//     1. Read the journal, and check that it reaches the last durable row (`Sidecar`).
//     2. Reconcile the journal's votes with the vote file.
//     3. Load each group's newest usable snapshot, on all cores.
//     4. Append the changes of steps 2 and 3 to the journal.
//
// A snapshot is usable if it can be loaded and is not before the group's base, the position after
// which its log starts. An older snapshot rarely qualifies, because the base has usually passed it.
//
// A group without a usable snapshot is reset if other nodes have replicas: it keeps its term and
// vote, drops its log, and repairs the log from those nodes. The other groups are not affected. If
// the node crashes before step 4 stores the reset, the next startup resets the group again.

import Dispatch
import RaftCore
import Sealing
import Synchronization

/// The handling of groups without a usable snapshot when the journal is valid.
package enum LostGroups: Sendable {
    /// The groups are reset, and repair their logs from other nodes.
    case reset
    /// Startup fails, because there is no other replica.
    case fail
}

extension LogStore {
    /// Returns the recovered state of all groups, sorted by group number. Call it once, before
    /// `store`.
    ///
    /// `progress` receives the number of rows read and their total from time to time. `load`
    /// receives each group's newest snapshot, and the next older one if it throws. It runs on
    /// several threads at once, for different groups.
    package func recover(
        lostGroups: LostGroups,
        progress: ((_ rows: Int, _ of: Int) -> Void)? = nil,
        load: @Sendable (SnapshotReader) throws(LogStoreError) -> Void
    ) throws(LogStoreError) -> [RecoveredGroup] {
        try checkUsable()
        precondition(!isRecovered)
        do {
            let durable = try sidecar.read()
            var groups = try readJournal(upTo: durable.row, progress)
            // Recovery did not need the unreadable pages. Truncate the write-ahead log before new
            // writes reach them.
            if hasUnreadablePages { try journal.database.checkpoint(truncatingWAL: true) }
            let names = try snapshots.names(groupCount: groupCount)
            let hadVoteFile = votes != nil
            let changed = try reconcileVotes(of: &groups, durable)
            for (index, found) in loadSnapshots(of: groups, names, load).enumerated() {
                try chooseSnapshot(
                    found.get(),
                    for: &groups[index],
                    names[index],
                    hadVoteFile: hadVoteFile,
                    lostGroups,
                    load
                )
            }
            hardStates = groups.map(\.hardState)
            isRecovered = true
            // Unencrypted rows will follow, so `sealUnencrypted` must run if encryption is enabled.
            if keys.current == nil { try journal.setFullySealed(false) }
            // An empty journal with repairing groups replaces one that was set aside as damaged
            // (`LogStore+Damage`).
            let isJournalReset =
                last.sequence == 0 && groups.contains(where: \.hardState.isRepairing)
            let groupsToStore = groups.indices.filter { index in
                isJournalReset || changed.contains(index) || groups[index].loss != nil
            }
            try appendRecovered(groupsToStore.map { groups[$0] })
            // A power cut may have lost the sidecar updates that Linux had not written back (about
            // 30 seconds). Sync the sidecar now, because from here on the recovered data may be
            // acknowledged without any further write.
            try syncSidecar()
            return groups
        } catch {
            let call = "reading the journal"
            let reason = Self.failure(call, error)
            throw fail(call, DataDirectory.diagnose(reason, in: directory.path))
        }
    }

    /// Returns the groups as the journal has them. The rows are freed on return, so that the
    /// snapshots can use their memory.
    private func readJournal(
        upTo durable: ChainMark,
        _ progress: ((_ rows: Int, _ of: Int) -> Void)?
    ) throws -> [RecoveredGroup] {
        var journalReader = try JournalReader(
            journal,
            durable: durable,
            identity: directory.identity,
            keys: keys
        )
        map = JournalMap(groupCount: groupCount, firstRow: journalReader.start.sequence + 1)
        try journalReader.readRows(progress: progress) { row in
            map.record(row.parts, bytes: row.bytes)
            keyUsage.record(row.key, row: row.sequence)
        }
        last = journalReader.last
        // If the start has moved, the cleaner may not have deleted all rows before it.
        hasObsoleteRows = journalReader.start.sequence > 0
        return try journalReader.groups()
    }

    /// Loads the groups side by side, and returns the results in their order. Changes no file.
    private func loadSnapshots(
        of groups: [RecoveredGroup],
        _ names: [[SnapshotName]],
        _ load: @Sendable (SnapshotReader) throws(LogStoreError) -> Void
    ) -> [Result<SnapshotChoice, any Error>] {
        let results = Mutex<[Int: Result<SnapshotChoice, any Error>]>([:])
        DispatchQueue.concurrentPerform(iterations: groups.count) { [snapshots] index in
            let base = groups[index].base.index
            let result = Result { try snapshots.firstUsable(of: names[index], from: base, load) }
            results.withLock { $0[index] = result }
        }
        return results.withLock { $0.sorted { $0.key < $1.key }.map(\.value) }
    }

    /// Reconciles the vote file with the journal. Returns the numbers of the groups whose hard
    /// state it took from the file.
    /// - A vote is written to the file first. After a crash before the journal's write, the file
    ///   has newer votes, which take precedence.
    /// - If the file is outdated or missing, it is recreated from the journal.
    private func reconcileVotes(
        of groups: inout [RecoveredGroup],
        _ durable: Sidecar.Contents
    ) throws(LogStoreError) -> [Int] {
        var isVoteFileCurrent = votes != nil
        var changed: [Int] = []
        for (index, record) in (votes?.records ?? []).enumerated() {
            let state = groups[index].hardState
            guard record != VoteRecord(state) else { continue }
            guard record.covers(state) else {
                isVoteFileCurrent = false
                continue
            }
            groups[index].hardState.term = record.term
            groups[index].hardState.vote = record.vote
            // Repair if either flag is set: the other one may be outdated, and an unnecessary
            // repair costs little.
            groups[index].hardState.isRepairing = state.isRepairing || record.isRepairing
            changed.append(index)
        }
        guard !isVoteFileCurrent else { return changed }
        votes?.close()
        votes = nil
        let records = groups.map { VoteRecord($0.hardState) }
        votes = try VoteFile(path: directory.votesPath, records: records, after: durable.votes)
        try directory.sync()
        return changed
    }

    /// Writes recovered state that the journal lacks: votes found only in the vote file (which
    /// could be lost next), group resets, and the state of all groups if the journal itself was
    /// reset.
    private func appendRecovered(_ groups: [RecoveredGroup]) throws(LogStoreError) {
        guard !groups.isEmpty else { return }
        let parts = groups.map {
            RowPart(
                group: $0.group,
                hardState: $0.hardState,
                rebase: $0.loss == nil ? nil : .reset(.origin),
                entries: []
            )
        }
        try append(parts, "storing the recovered state")
    }

    /// Gives the group the snapshot that was found, and renames unusable ones. If there is none,
    /// resets the group or throws, according to `lostGroups`. `hadVoteFile` is whether the vote
    /// file was readable at startup.
    private func chooseSnapshot(
        _ found: SnapshotChoice,
        for group: inout RecoveredGroup,
        _ names: [SnapshotName],
        hadVoteFile: Bool,
        _ lostGroups: LostGroups,
        _ load: SnapshotLoader
    ) throws(LogStoreError) {
        var found = found
        // A repairing group fetches a snapshot from the other nodes.
        let canFetch = group.hardState.isRepairing && group.base == .origin
        if found.mark == nil, !canFetch {
            // A missing snapshot is normal only while the journal has no rows.
            if found.unusable.isEmpty, last.sequence == 0 { return }
            let newest = found.unusable.first?.error
            let error = newest ?? .damage(.noSnapshot(group.group, base: group.base.index))
            // Reset only after a disk fault. A bug or an unknown format would affect all replicas,
            // and they must not all drop their logs.
            guard lostGroups == .reset, last.sequence > 0, case .damage(let damage) = error,
                damage.isDiskFault
            else { throw error }
            group.reset(because: damage)
            // After the reset, any older snapshot is usable.
            found = try snapshots.firstUsable(of: names, from: group.base.index, load)
        }
        if let mark = found.mark {
            // Having neither a vote file nor rows is normal only in a new directory, whose
            // snapshots are all at index 0. Otherwise both were lost, and the node does not know
            // its votes.
            let isNewDirectory =
                mark.position == .origin && !Self.hasSetAsideJournal(in: directory.path)
            guard hadVoteFile || last.sequence > 0 || isNewDirectory else {
                throw .damage(.missingRow(sequence: 1))
            }
            group.snapshot = mark
        }
        for (name, error) in found.unusable {
            group.skipped.append(try snapshots.setAside(name, because: error))
        }
    }
}
