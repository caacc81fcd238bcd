// Tracks which journal rows are still needed, without doing I/O. A row consists of parts, each for
// one group. The map records which rows hold each group's live entries, hard state and base (the
// position just before its first entry), and how many bytes are live. Rows before the oldest row
// that any group needs can be removed.
//
// For example, if a group has entries 1-5 in row 7 and 6-9 in row 8, and row 9 moves its base to
// entry 6, then it needs row 8 (entries 7-9) and row 9 (base and hard state), but not row 7.
//
// The size of a row is divided among its parts in proportion to their payload. The map needs little
// memory: four bytes for each row, and 32 bytes for each run of live entries in one row.

import RaftCore

struct JournalMap {
    /// Consecutive live entries of one group in one row.
    struct Span: Hashable {
        var row: UInt64
        var first: LogIndex
        var last: LogIndex
        /// Their share of the row's size.
        var bytes: Int

        var count: Int { last.next.distance(from: first) }
    }

    /// Consecutive entries of one term, from `first` up to the next run.
    private struct TermRun {
        var first: LogIndex
        var term: Term
    }

    private struct Group {
        var base = LogPosition.origin
        /// Ascending by row and index, without gaps.
        var spans: [Span] = []
        /// The terms of the live entries, each with its first index.
        var terms: [TermRun] = []
        /// The latest row with a part of the group, which contains the hard state.
        var latestRow: UInt64?
        /// The row that contains the base; `nil` if the log starts at index 1.
        var baseRow: UInt64?
        /// The size of the live entries.
        var bytes = 0

        var last: LogIndex { spans.last?.last ?? base.index }

        /// The first row that the group needs.
        var oldestRow: UInt64? {
            [latestRow, baseRow, spans.first?.row].compactMap(\.self).min()
        }
    }

    private var groups: [Group]
    /// The size of each row, starting with `firstRow`.
    private var rowBytes: [UInt32] = []
    private(set) var firstRow: UInt64
    /// The size of all rows.
    private(set) var totalBytes = 0
    /// The size of the needed entries.
    private(set) var liveBytes = 0

    init(groupCount: Int, firstRow: UInt64) {
        groups = [Group](repeating: Group(), count: groupCount)
        self.firstRow = firstRow
    }

    var nextRow: UInt64 { firstRow + UInt64(rowBytes.count) }
    /// Bytes that are no longer needed.
    var obsoleteBytes: Int { max(0, totalBytes - liveBytes) }
    /// The first row that any group needs; `nil` if there is none.
    var oldestRow: UInt64? { groups.lazy.compactMap(\.oldestRow).min() }

    // MARK: Rows

    /// Records an appended row with these parts. `bytes` is its size as stored.
    mutating func record(_ parts: some Collection<RowPart>, bytes: Int) {
        let row = nextRow
        let size = bytes + Limits.rowOverheadBytes
        rowBytes.append(UInt32(clamping: size))
        totalBytes += size
        let totalWeight = parts.reduce(0) { $0 + $1.weight }
        for part in parts {
            let share = totalWeight == 0 ? 0 : size * part.weight / totalWeight
            record(part, row: row, bytes: share)
        }
    }

    /// Applies one part to its group. `bytes` is the part's share of the row's size.
    private mutating func record(_ part: RowPart, row: UInt64, bytes: Int) {
        let groupIndex = Int(part.group.rawValue)
        groups[groupIndex].latestRow = row
        switch part.rebase {
        case .trimmed(let base):
            dropEntries(groupIndex, through: base.index)
            groups[groupIndex].base = base
            groups[groupIndex].baseRow = row
        case .reset(let base):
            dropEntries(groupIndex, from: LogIndex(1))
            groups[groupIndex].base = base
            groups[groupIndex].baseRow = base == .origin ? nil : row
        case nil: break
        }
        guard let first = part.entries.first, let last = part.entries.last else { return }
        // The new entries replace any conflicting ones.
        dropEntries(groupIndex, from: first.index)
        let span = Span(row: row, first: first.index, last: last.index, bytes: bytes)
        groups[groupIndex].spans.append(span)
        addLiveBytes(bytes, to: groupIndex)
        for entry in part.entries where groups[groupIndex].terms.last?.term != entry.term {
            groups[groupIndex].terms.append(TermRun(first: entry.index, term: entry.term))
        }
    }

    /// Records that the rows before `row` were removed.
    mutating func dropRows(before row: UInt64) {
        precondition((firstRow...nextRow).contains(row))
        let count = Int(row - firstRow)
        totalBytes -= bytes(before: row)
        rowBytes.removeFirst(count)
        firstRow = row
    }

    func bytes(before row: UInt64) -> Int {
        guard row > firstRow else { return 0 }
        return rowBytes.prefix(Int(row - firstRow)).reduce(0) { $0 + Int($1) }
    }

    func bytes(ofRow row: UInt64) -> Int { Int(rowBytes[Int(row - firstRow)]) }

    // MARK: Groups

    func base(of group: GroupID) -> LogPosition { groups[Int(group.rawValue)].base }
    func last(of group: GroupID) -> LogIndex { groups[Int(group.rawValue)].last }
    func liveBytes(of group: GroupID) -> Int { groups[Int(group.rawValue)].bytes }
    func oldestRow(of group: GroupID) -> UInt64? { groups[Int(group.rawValue)].oldestRow }

    /// Whether `position` is an entry of the stored log, or its base.
    func contains(_ position: LogPosition, in group: GroupID) -> Bool {
        let group = groups[Int(group.rawValue)]
        if position.index == group.base.index { return position == group.base }
        guard position.index > group.base.index, position.index <= group.last else { return false }
        return group.terms.last { $0.first <= position.index }?.term == position.term
    }

    /// Returns the span with the entry at `index`; `nil` if there is none.
    func span(of index: LogIndex, in group: GroupID) -> Span? {
        let spans = groups[Int(group.rawValue)].spans
        // Find the first span that does not end before the entry.
        var low = 0
        var high = spans.count
        while low < high {
            let middle = (low + high) / 2
            if spans[middle].last < index { low = middle + 1 } else { high = middle }
        }
        guard low < spans.count, spans[low].first <= index else { return nil }
        return spans[low]
    }

    /// Returns each group that needs a row, with its oldest needed row, oldest first.
    func groupsByOldestRow() -> [(group: GroupID, row: UInt64)] {
        let found: [(group: GroupID, row: UInt64)] = groups.enumerated().compactMap {
            index,
            group in
            group.oldestRow.map { (GroupID(UInt16(index)), $0) }
        }
        return found.sorted { ($0.row, $0.group) < ($1.row, $1.group) }
    }

    // MARK: Entries

    private mutating func dropEntries(_ groupIndex: Int, from index: LogIndex) {
        while let span = groups[groupIndex].spans.last, span.last >= index {
            guard span.first < index else {
                groups[groupIndex].spans.removeLast()
                addLiveBytes(-span.bytes, to: groupIndex)
                continue
            }
            shrinkSpan(
                groupIndex,
                at: groups[groupIndex].spans.count - 1,
                to: span.first...index.previous
            )
        }
        while let run = groups[groupIndex].terms.last, run.first >= index {
            groups[groupIndex].terms.removeLast()
        }
    }

    /// Forgets the group's entries up to and including `index`.
    private mutating func dropEntries(_ groupIndex: Int, through index: LogIndex) {
        let spans = groups[groupIndex].spans
        let droppedSpans = spans.prefix { $0.last <= index }
        addLiveBytes(-droppedSpans.reduce(0) { $0 + $1.bytes }, to: groupIndex)
        groups[groupIndex].spans.removeFirst(droppedSpans.count)
        if let span = groups[groupIndex].spans.first, span.first <= index {
            shrinkSpan(groupIndex, at: 0, to: index.next...span.last)
        }
        // Keep the term run that contains the new first entry, and start it at that entry.
        let runs = groups[groupIndex].terms
        let droppedRunCount = runs.dropFirst().prefix { $0.first <= index.next }.count
        groups[groupIndex].terms.removeFirst(droppedRunCount)
        if groups[groupIndex].spans.isEmpty {
            groups[groupIndex].terms = []
        } else if groups[groupIndex].terms[0].first <= index {
            groups[groupIndex].terms[0].first = index.next
        }
    }

    /// Shortens a span to `range`, and its size in proportion.
    private mutating func shrinkSpan(
        _ groupIndex: Int,
        at position: Int,
        to range: ClosedRange<LogIndex>
    ) {
        let old = groups[groupIndex].spans[position]
        var new = old
        new.first = range.lowerBound
        new.last = range.upperBound
        new.bytes = old.bytes * new.count / old.count
        groups[groupIndex].spans[position] = new
        addLiveBytes(new.bytes - old.bytes, to: groupIndex)
    }

    private mutating func addLiveBytes(_ bytes: Int, to groupIndex: Int) {
        groups[groupIndex].bytes += bytes
        liveBytes += bytes
    }
}

extension RowPart {
    /// The estimated size of the part: its payloads, plus 16 bytes for the part and for each entry.
    var weight: Int { entries.reduce(16) { $0 + $1.payloadBytes + 16 } }
}
