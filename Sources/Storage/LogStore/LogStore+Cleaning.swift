// The cleaner: removes journal rows that are no longer needed, as in a log-structured file system
// (Rosenblum and Ousterhout 1992). All groups share the rows, so it can only remove a prefix that
// no group needs. A group's entries are live if they follow its base, the position after which its
// log starts. All other data is obsolete.
//
// When enough is obsolete, the cleaner chooses a cutoff: the first row to keep. It then works in
// short steps between calls to `store`:
//
//     relocate  Rewrite each group that needs a row before the cutoff at the end of the journal:
//               its hard state, base and live entries, in one transaction. Otherwise an idle group
//               would block the cleaning.
//     move      Record that the journal now starts at the first row that a group needs.
//     remove    Delete the rows before the new start, a few at a time.
//
// After a crash between any two steps, recovery reads the same logs. The plan is not stored: after
// a restart the cleaner makes a new one.

import RaftCore
package import Sealing

/// When the journal is cleaned, and how much in each step.
struct CleaningRule {
    /// The journal is cleaned when this many bytes are obsolete, and at least twice as many as are
    /// live.
    var obsoleteBytesMin = Limits.cleaningObsoleteBytesMin
    /// Maximum bytes read or relocated per step.
    var readBytesMax = Limits.cleaningReadBytesMax
    /// Maximum time that a step spends reading rows.
    var stepTime = Limits.cleaningStepTime
    var clock: () -> ContinuousClock.Instant = { .now }
    /// Maximum rows and bytes deleted per step. After a large store, `removeObsoleteRows` exceeds
    /// them to keep up.
    var removedRowsMax = Limits.cleaningRemovedRowsMax
    var removedBytesMax = Limits.cleaningRemovedBytesMax
}

/// The remaining work before the start of the journal can move.
struct CleaningPlan {
    /// Rows before this one will be removed.
    let cutoff: UInt64
    /// Groups to relocate; the last one is next.
    var groups: [GroupID]
    /// The entries read so far for the next group, consecutive from its base.
    var entriesRead: [Entry] = []

    /// Discards entries from `entriesRead` that a newly stored part removes or replaces.
    mutating func discardSuperseded(by part: RowPart) {
        guard part.group == groups.last else { return }
        switch part.rebase {
        case .trimmed(let base): entriesRead.removeAll { $0.index <= base.index }
        case .reset: entriesRead = []
        case nil: break
        }
        if let first = part.entries.first?.index { entriesRead.removeAll { $0.index >= first } }
    }
}

extension JournalMap {
    /// Returns a plan, or `nil` if too little is obsolete. The cutoff advances group by group, and
    /// stops once the rows before it amount to half of the obsolete bytes, so that few groups are
    /// relocated. That half is at least as large as all live data, so the plan relocates no more
    /// than it frees.
    ///
    /// Waiting for twice as many obsolete as live bytes also gives the groups time to take
    /// snapshots, which release their oldest rows. Under even load, nothing is left to relocate.
    func plan(_ rule: CleaningRule) -> CleaningPlan? {
        guard obsoleteBytes >= max(rule.obsoleteBytesMin, 2 * liveBytes) else { return nil }
        var relocated: [GroupID] = []
        var freedBytes = 0
        var nextToCount = firstRow
        for (group, row) in groupsByOldestRow() {
            while nextToCount < row {
                freedBytes += bytes(ofRow: nextToCount)
                nextToCount += 1
            }
            if freedBytes >= obsoleteBytes / 2 {
                return CleaningPlan(cutoff: row, groups: relocated.reversed())
            }
            relocated.append(group)
        }
        return CleaningPlan(cutoff: nextRow, groups: relocated.reversed())
    }
}

extension LogStore {
    /// Whether `clean` has more to do.
    package enum Cleaning: Hashable, Sendable {
        /// Nothing is left to do, or the remaining work waits for free space.
        case done
        case unfinished
    }

    /// Whether the data stored since the last step has reached a quarter of what one step can
    /// remove. Removal must outpace writes, because relocate and move steps free nothing.
    package var isCleaningUrgent: Bool {
        let stored = storedSinceCleaning
        return 4 * stored.rows >= cleaning.removedRowsMax
            || 4 * stored.bytes >= cleaning.removedBytesMax
    }

    private var storedSinceCleaning: (rows: Int, bytes: Int) {
        (
            statistics.rows - statisticsAtCleaning.rows,
            statistics.bytes - statisticsAtCleaning.bytes
        )
    }

    /// Performs one bounded cleaning step. If there is nothing to clean, reseals some rows with the
    /// current key instead (`LogStore+Resealing`). Call it between calls to `store`; it costs
    /// almost nothing if there is no work.
    ///
    /// `freeBytes` is the disk space that may be used. Relocating and resealing wait if they need
    /// more.
    package func clean(freeBytes: Int = .max) throws(LogStoreError) -> Cleaning {
        try checkUsable()
        precondition(isRecovered, "call recover first")
        defer { statisticsAtCleaning = statistics }
        if try continueScrubbing(freeBytes: freeBytes) { return .unfinished }
        if hasObsoleteRows {
            try removeObsoleteRows()
            return .unfinished
        }
        if plan == nil { plan = map.plan(cleaning) ?? sealingPlan }
        prunePlan()
        guard let plan else { return freeBytes < cleaning.readBytesMax ? .done : try reseal() }
        if plan.groups.isEmpty {
            try moveStart(plan)
        } else {
            guard try bytesToRelocate(plan) <= freeBytes else { return .done }
            try relocate()
        }
        return .unfinished
    }

    /// Removes groups from the plan that no longer need rows before the cutoff.
    private func prunePlan() {
        guard let plan else { return }
        let groups = plan.groups.filter { group in
            map.oldestRow(of: group).map { $0 < plan.cutoff } ?? false
        }
        if groups.last != plan.groups.last { self.plan?.entriesRead = [] }
        self.plan?.groups = groups
    }

    /// The number of bytes by which the files can grow before anything is removed: the write-ahead
    /// log by all relocated data, the database by the part that does not fit into its free pages.
    private func bytesToRelocate(_ plan: CleaningPlan) throws(LogStoreError) -> Int {
        let bytes = plan.groups.reduce(0) { $0 + map.liveBytes(of: $1) + Limits.rowOverheadBytes }
        return bytes + max(0, bytes - (try databaseBytes().free))
    }

    /// Returns the size of the database minus its live data. The file never shrinks, but these
    /// bytes are reused, at the latest after a cleaning. Before `recover`, returns the whole size.
    package func reusableBytes() throws(LogStoreError) -> Int {
        max(0, try databaseBytes().total - map.liveBytes)
    }

    func databaseBytes() throws(LogStoreError) -> (total: Int, free: Int) {
        try checkUsable()
        return try attempt("counting pages", journal.byteCounts)
    }

    /// Returns a plan that relocates all live data if some rows are unencrypted and new ones are
    /// sealed, else `nil`. The rows cannot just be sealed, because unencrypted rows are compressed
    /// and sealed ones must not be.
    private var sealingPlan: CleaningPlan? {
        keys.current != nil && keysInUse.contains(nil) ? planForAllRows : nil
    }

    var planForAllRows: CleaningPlan {
        CleaningPlan(cutoff: map.nextRow, groups: map.groupsByOldestRow().map(\.group).reversed())
    }

    /// The keys with which the journal's rows are sealed (encrypted). `nil`: unencrypted.
    package var keysInUse: Set<KeyID?> { keyUsage.keys }

    // MARK: Relocate

    /// Reads more live entries, and rewrites each group that has been read completely.
    private func relocate() throws(LogStoreError) {
        var parts: [RowPart] = []
        var budget = WorkBudget(cleaning)
        while !budget.isSpent, let group = plan?.groups.last {
            guard try readMoreEntries(group, &budget) else { break }
            // A group without entries has a cost, too.
            budget.spend(Limits.rowOverheadBytes)
            let part = RowPart(
                group: group,
                hardState: hardStates[Int(group.rawValue)],
                rebase: .reset(map.base(of: group)),
                entries: plan?.entriesRead ?? []
            )
            plan?.groups.removeLast()
            plan?.entriesRead = []
            parts.append(part)
        }
        guard !parts.isEmpty else { return }
        let before = statistics.bytes
        try append(parts, "relocating groups")
        statistics.relocatedGroups += parts.count
        statistics.relocatedBytes += statistics.bytes - before
    }

    /// Reads the group's live entries. Returns `false` if the budget was used up before the end.
    private func readMoreEntries(_ group: GroupID, _ budget: inout WorkBudget) throws(LogStoreError)
        -> Bool
    {
        while true {
            let next = (plan?.entriesRead.last?.index ?? map.base(of: group).index).next
            guard let span = map.span(of: next, in: group) else { return true }
            guard !budget.isSpent else { return false }
            let entries = try entries(of: group, in: span, from: next)
            // Charge the whole row, which is all read, or the payload if it is larger (compressed).
            let payload = entries.reduce(0) { $0 + $1.payloadBytes }
            budget.spend(max(map.bytes(ofRow: span.row), payload))
            plan?.entriesRead += entries
        }
    }

    /// Reads the group's entries from the span's row, from `first` to the end of the span.
    private func entries(
        of group: GroupID,
        in span: JournalMap.Span,
        from first: LogIndex
    ) throws(LogStoreError) -> [Entry] {
        var found: [Entry] = []
        // A later part of the same row replaces conflicting entries of an earlier one.
        for part in try decodedRow(span.row).parts where part.group == group {
            if let start = part.entries.first?.index { found.removeAll { $0.index >= start } }
            found += part.entries
        }
        found.removeAll { $0.index < first || $0.index > span.last }
        guard found.first?.index == first, found.last?.index == span.last else {
            throw fail(
                "reading a row",
                LogStoreError.damage(.gap(sequence: span.row, group, first))
            )
        }
        return found.map(\.withCopiedPayload)
    }

    /// Reads and decodes a row. `chain` is the hash of the previous row.
    private func decodedRow(
        _ sequence: UInt64
    ) throws(LogStoreError) -> (chain: ChainValue, parts: [RowPart]) {
        let row = try decryptedRow(sequence).row
        do {
            return try RowCodec.decode(row)
        } catch {
            throw fail("reading a row", LogStoreError.damage(.row(sequence: sequence, error)))
        }
    }

    func decryptedRow(
        _ sequence: UInt64
    ) throws(LogStoreError) -> (row: [UInt8], key: RowSeal.Key) {
        try attempt("reading a row") {
            guard let blob = try journal.row(sequence) else {
                throw LogStoreError.damage(.missingRow(sequence: sequence))
            }
            return try RowSeal.open(blob, sequence: sequence, keys)
        }
    }

    // MARK: Move, remove

    private func moveStart(_ plan: CleaningPlan) throws(LogStoreError) {
        self.plan = nil
        // No group needs a row before the cutoff now. `oldestRow` exists, because a journal with
        // obsolete data is not empty.
        guard let first = map.oldestRow, first >= plan.cutoff else { return }
        // The start names the row before `first`. Each row contains the hash of its predecessor.
        let start = ChainMark(sequence: first - 1, chain: try decodedRow(first).chain)
        try attempt("moving the start of the journal") {
            // Recovery reports data loss if the last durable row, as recorded in the sidecar, is
            // before the start. So sync the sidecar first.
            try syncSidecar()
            try journal.move(startTo: start)
        }
        map.dropRows(before: first)
        keyUsage.forget(before: first)
        hasObsoleteRows = true
        statistics.cleanings += 1
    }

    private func removeObsoleteRows() throws(LogStoreError) {
        // A single store may add more than a step usually removes.
        let stored = storedSinceCleaning
        let removed = try attempt("removing rows") {
            try journal.removeRows(
                through: map.firstRow - 1,
                rowsMax: max(cleaning.removedRowsMax, 2 * stored.rows),
                bytesMax: max(cleaning.removedBytesMax, 2 * stored.bytes)
            )
        }
        statistics.removedRows += removed
        hasObsoleteRows = removed > 0
    }
}
