// Builds each group's hard state and log from the rows of the journal, in order. Does no I/O.
// Inconsistent rows are reported as `Damage`.
//
// If the cleaner (`LogStore+Cleaning`) has removed rows, replay may begin in the middle of a
// group's log. The group then has a gap between its base (the position after which its log starts)
// and its first entry. A later row must close the gap, by moving the base or by rewriting the log.
// If no rows were removed, any gap is damage. For example:
//
//     row 7   entries 1-5     removed by the cleaner
//     row 8   entries 6-9     the base is still 0, so entries 1-5 are a gap
//     row 9   base 6          closes the gap: the log is entries 7-9

package import RaftCore

/// The data of a group at startup.
package struct RecoveredGroup: Sendable {
    package var group: GroupID
    package var hardState = HardState()
    /// The newest usable snapshot on the disk, not before `base`. `nil` if the journal has no rows
    /// yet, or if the group is repairing and has lost its snapshots. Every group needs a snapshot
    /// before the journal's first batch is stored.
    package var snapshot: SnapshotMark?
    /// Newer snapshots that are unusable. The operator should be notified.
    package var skipped: [SkippedSnapshot] = []
    /// The reason why the group was reset at this startup, if it was.
    package var loss: Damage?
    /// The log starts after this position.
    package var base = LogPosition.origin
    /// The entries after `base`, without gaps.
    package var entries: [Entry] = []

    package init(group: GroupID) { self.group = group }

    /// Discards the log and the commit index, but keeps the term and vote. The group is repairing
    /// until it has fetched its log from other nodes.
    mutating func reset(because damage: Damage) {
        loss = damage
        hardState.isRepairing = true
        hardState.commit = .zero
        base = .origin
        entries = []
    }
}

/// Replays the rows of the journal, and verifies their hash chain (`ChainHash`).
struct Recovery {
    private var logs: [RecoveringLog]
    /// The latest row.
    private(set) var last: ChainMark

    /// Creates the state before the first row after `start`.
    init(groupCount: Int, start: ChainMark) {
        logs = (0..<groupCount).map {
            RecoveringLog(group: GroupID(UInt16($0)), isContiguous: start.sequence == 0)
        }
        last = start
    }

    /// Processes the next row, and returns its parts.
    mutating func replay(
        _ row: [UInt8],
        sequence found: UInt64
    ) throws(LogStoreError) -> [RowPart] {
        guard found == last.sequence + 1 else {
            throw .damage(.missingRow(sequence: last.sequence + 1))
        }
        let decoded: (chain: ChainValue, parts: [RowPart])
        do {
            decoded = try RowCodec.decode(row)
        } catch {
            throw .damage(.row(sequence: found, error))
        }
        guard decoded.chain == last.chain else { throw .damage(.brokenChain(sequence: found)) }
        for part in decoded.parts {
            let index = Int(part.group.rawValue)
            guard index < logs.count else {
                throw .damage(.unknownGroup(sequence: found, part.group))
            }
            try logs[index].replay(part, sequence: found)
        }
        last = ChainMark(sequence: found, chain: RowCodec.chainValue(of: row))
        return decoded.parts
    }

    /// Validates and returns all groups. The Raft core relies on consistent logs.
    consuming func finish() throws(LogStoreError) -> [RecoveredGroup] {
        let lastRow = last.sequence
        return try logs.map { log throws(LogStoreError) in try log.recovered(lastRow: lastRow) }
    }
}

/// One group's log while its rows are being read.
private struct RecoveringLog {
    let group: GroupID
    /// Whether the entries are known to follow the base directly; a gap is then damage. `false`
    /// while the actual base may be in a row that has not been read yet.
    var isContiguous: Bool
    var hardState = HardState()
    var base = LogPosition.origin
    var entries: [Entry] = []

    mutating func replay(_ part: RowPart, sequence: UInt64) throws(LogStoreError) {
        hardState = part.hardState
        if let rebase = part.rebase {
            // The base only moves backward when a group is dropped, or has no usable snapshot: it
            // is reset to an empty log and starts repairing.
            let isResetForRepair = rebase == .reset(.origin) && part.hardState.isRepairing
            guard isResetForRepair || rebase.base.index >= base.index, moveBase(rebase) else {
                throw .damage(.base(sequence: sequence, group, rebase.base.index))
            }
        }
        guard let first = part.entries.first?.index else { return }
        let next = (entries.last?.index ?? base.index).next
        let mayLeaveGap = entries.isEmpty && !isContiguous
        guard first > base.index, first <= next || mayLeaveGap else {
            throw .damage(.gap(sequence: sequence, group, first))
        }
        // The new entries replace those from `first` on.
        let replaced = min(next.distance(from: first), entries.count)
        entries.removeLast(replaced)
        entries += part.entries
    }

    /// Moves the base. Returns `false` if the new base does not match the log recovered so far.
    private mutating func moveBase(_ rebase: Rebase) -> Bool {
        guard case .trimmed(let new) = rebase else {
            // A reset replaces the whole log, so nothing needs to match.
            base = rebase.base
            entries = []
            isContiguous = true
            return true
        }
        defer { base = new }
        // The number of recovered entries up to and including the new base.
        let dropped = new.index.next.distance(from: entries.first?.index ?? new.index.next)
        guard dropped > 0 else {
            // The new base is just before the first entry, or in the gap.
            defer { if new.index.next == entries.first?.index { isContiguous = true } }
            return new == base || !isContiguous
        }
        guard dropped <= entries.count, entries[dropped - 1].position == new else { return false }
        entries.removeFirst(dropped)
        isContiguous = true
        return true
    }

    /// Returns the group. Throws if a gap remains, or if the terms decrease or exceed the current
    /// term.
    func recovered(lastRow: UInt64) throws(LogStoreError) -> RecoveredGroup {
        if let first = entries.first?.index, first != base.index.next {
            throw .damage(.gap(sequence: lastRow, group, first))
        }
        let terms = [base.term] + entries.map(\.term)
        let areTermsAscending = zip(terms, terms.dropFirst()).allSatisfy { $0 <= $1 }
        guard areTermsAscending, terms.last ?? .zero <= hardState.term else {
            throw .damage(.terms(group))
        }
        var recovered = RecoveredGroup(group: group)
        recovered.hardState = hardState
        recovered.base = base
        recovered.entries = entries.map(\.withCopiedPayload)
        return recovered
    }
}

extension Entry {
    /// Copies the entry's payload, because a slice would keep the whole row in memory.
    var withCopiedPayload: Entry {
        guard case .command(let payload) = content else { return self }
        return Entry(term: term, index: index, content: .command(Array(payload)[...]))
    }
}
