// Reads the data at startup: the journal from its start, checked against the `Sidecar`, and for
// each group the newest snapshot that can be loaded and that the log continues.
//
// The older snapshot of a group can only replace the newest one if the log reaches back to it,
// which is rare. A group without a usable snapshot is reset if it has replicas on other nodes: the
// journal is valid, and all other groups continue. The reset is final when its row is stored. A
// crash before that leaves a group without a snapshot, which is reset at the next startup.

import RaftCore
import Sealing

/// The handling of groups without a usable snapshot when the journal is valid.
package enum LostGroups: Sendable {
    /// The groups are reset, and repair their logs from other nodes.
    case reset
    /// Startup fails, because there is no other replica.
    case fail
}

extension LogStore {
    /// Returns the recovered state of all groups, sorted by group number. Called once, before
    /// `store`. `progress` receives the number of rows read and their total from time to time.
    /// `load` receives a snapshot of each group, and an older one if it throws; the last one that
    /// it accepts becomes the group's snapshot.
    package func recover(
        lostGroups: LostGroups,
        progress: ((_ rows: Int, _ of: Int) -> Void)? = nil,
        load: SnapshotLoader
    ) throws(LogStoreError) -> [RecoveredGroup] {
        try checkUsable()
        precondition(!isRecovered)
        do {
            let durable = try sidecar.read()
            var journalReader = try JournalReader(
                journal,
                durable: durable.row,
                identity: directory.identity,
                keys: keys
            )
            map = JournalMap(groupCount: groupCount, firstRow: journalReader.start.sequence + 1)
            try journalReader.readRows(progress: progress) { row in
                map.record(row.parts, bytes: row.bytes)
                keyUsage.record(row.key, row: row.sequence)
            }
            last = journalReader.last
            var groups = try journalReader.groups()
            // Recovery did not need the unreadable pages. Truncate the write-ahead log before new
            // writes reach them.
            if hasUnreadablePages { try journal.checkpoint(truncatingWAL: true) }
            let names = try snapshots.names(groupCount: groupCount)
            let hadVoteFile = votes != nil
            let changed = try reconcileVotes(of: &groups, durable)
            for index in groups.indices {
                let names = names[index]
                try chooseSnapshot(
                    for: &groups[index],
                    names,
                    hadVoteFile: hadVoteFile,
                    lostGroups,
                    load
                )
            }
            hardStates = groups.map(\.hardState)
            hasObsoleteRows = journalReader.start.sequence > 0
            isRecovered = true
            if keys.current == nil { try journal.setFullySealed(false) }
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

    /// Reconciles the vote file with the journal. The file's votes may be newer than the journal's
    /// last row, if the process ended between the two writes: they then take precedence, and the
    /// numbers of their groups are returned. If the file is outdated or missing, the valid journal
    /// contains all votes, and the file is recreated.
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

    /// Loads the group's newest usable snapshot, and renames unusable ones. If there is none,
    /// resets the group or throws, according to `lostGroups`. `hadVoteFile` is whether the vote
    /// file was readable at startup.
    private func chooseSnapshot(
        for group: inout RecoveredGroup,
        _ names: [SnapshotName],
        hadVoteFile: Bool,
        _ lostGroups: LostGroups,
        _ load: SnapshotLoader
    ) throws(LogStoreError) {
        let found = try snapshots.firstUsable(of: names, from: group.base.index, load)
        guard let mark = found.mark else {
            // A repairing group fetches a snapshot from the other nodes.
            if group.hardState.isRepairing, group.base == .origin {
                return try setAside(found.unusable, of: &group)
            }
            // A missing snapshot is normal only while the journal has no rows.
            if found.unusable.isEmpty, last.sequence == 0 { return }
            let newest = found.unusable.first?.error
            let error = newest ?? .damage(.noSnapshot(group.group, base: group.base.index))
            // If the disk did not cause the damage, the other nodes have the same problem.
            guard lostGroups == .reset, last.sequence > 0, case .damage(let damage) = error,
                damage.isDiskFault
            else { throw error }
            group.reset(because: damage)
            // After the reset, any older snapshot is usable.
            return try chooseSnapshot(
                for: &group,
                names,
                hadVoteFile: hadVoteFile,
                lostGroups,
                load
            )
        }
        // Only a new directory may have neither a vote file nor rows. In any other, both were lost,
        // and the node does not know its votes.
        let isNewDirectory =
            mark.position == .origin && !Self.hasSetAsideJournal(in: directory.path)
        guard hadVoteFile || last.sequence > 0 || isNewDirectory else {
            throw .damage(.missingRow(sequence: 1))
        }
        group.snapshot = mark
        try setAside(found.unusable, of: &group)
    }

    private func setAside(
        _ unusable: [(name: SnapshotName, error: LogStoreError)],
        of group: inout RecoveredGroup
    ) throws(LogStoreError) {
        for (name, error) in unusable {
            group.skipped.append(try snapshots.setAside(name, because: error))
        }
    }
}
