// Simulates a node's disk: the log, the hard state, a mark at the durable end of the log, a second
// copy of the vote, two snapshots, and the known peers. Batches are atomic: a batch torn by a crash
// fails its checksum and is ignored. Any other corruption counts as damage, which is detected at
// the next startup. If the vote is intact, the node starts with the rest of its log and repairs it;
// otherwise it does not start.

import PeerWire
import RaftCore

/// The disk of one node.
struct SimDisk: Sendable {
    /// The last durable index and its chain hash (see `StoredRow`). Reveals a lost end of the log.
    struct DurableMark: Hashable, Sendable {
        var last: LogIndex
        var chain: UInt32
    }

    /// The position and chain hash just before the first stored row.
    struct Base: Hashable, Sendable {
        var position: LogPosition
        var chain: UInt32
    }

    /// The data that a node reads at startup.
    struct Recovered: Sendable {
        var hardState: HardState
        var base: LogPosition
        var entries: [Entry]
        var snapshot: SnapshotFile
    }

    private(set) var rows: [StoredRow] = []
    private(set) var hardState: Checksummed<HardState>
    private(set) var base: Checksummed<Base>
    private(set) var mark: Checksummed<DurableMark>
    /// A second copy of term and vote, written before the batch that contains them.
    private(set) var vote: Checksummed<HardState>
    /// A copy of the log, taken at every 32nd batch, for `restoreOutdatedCopy()`.
    private var outdatedCopy: (base: Checksummed<Base>, rows: [StoredRow])?
    private var batchCount = 0
    /// The end of the log as the writing process sees it, regardless of later disk damage.
    private var head: DurableMark
    /// The two newest snapshots, oldest first.
    private(set) var snapshots: [SnapshotFile]
    /// A random id of this disk, by which peers detect that the disk was replaced.
    let incarnation: Incarnation
    /// `KnownPeers.encoded`; `nil` before the first peer.
    var knownPeers: [UInt8]?

    /// Creates a new disk with the initial, empty snapshot of every node.
    init(incarnation: Incarnation, first: SnapshotFile) {
        let origin = Base(position: .origin, chain: StoredRow.chain(from: .origin))
        hardState = Checksummed(HardState())
        base = Checksummed(origin)
        head = DurableMark(last: .zero, chain: origin.chain)
        mark = Checksummed(head)
        vote = Checksummed(HardState())
        snapshots = [first]
        self.incarnation = incarnation
    }

    private var lastIndex: LogIndex { base.value.position.index.advanced(by: rows.count) }

    private var lastChain: UInt32 { rows.last?.chain ?? base.value.chain }

    // MARK: Writing

    /// Whether the batch continues the stored log without a gap.
    func canAppend(_ batch: PersistBatch) -> Bool {
        guard let first = batch.entries.first else { return true }
        let base = batch.base ?? base.value.position
        let replacesLog = batch.base.map { !contains($0) } ?? false
        let last = replacesLog ? base.index : lastIndex
        return first.index > base.index && first.index <= last.next
    }

    /// Whether `position` is in the stored log.
    func contains(_ position: LogPosition) -> Bool {
        if position == base.value.position { return true }
        guard position.index > base.value.position.index, position.index <= lastIndex else {
            return false
        }
        let offset = position.index.distance(from: base.value.position.index) - 1
        return entry(at: offset)?.position == position
    }

    /// Stores a batch durably, and then the mark; a crash may happen between the two.
    mutating func store(_ batch: PersistBatch, updatesMark: Bool = true) {
        batchCount += 1
        if batchCount.isMultiple(of: 32) { outdatedCopy = (base, rows) }
        if let base = batch.base { compact(to: base) }
        if let first = batch.entries.first {
            let kept = first.index.rawValue - base.value.position.index.rawValue - 1
            precondition(kept <= UInt64(rows.count), "call `canAppend` first")
            rows.removeSubrange(Int(kept)...)
            for entry in batch.entries { rows.append(StoredRow(entry, after: lastChain)) }
            head = DurableMark(last: lastIndex, chain: lastChain)
        }
        hardState = Checksummed(batch.hardState)
        storeVote(batch.hardState)
        // A truncation always updates the mark, which must not cover entries that were removed.
        let truncatesMarkedRows = mark.value.last >= (batch.entries.first?.index ?? lastIndex.next)
        if updatesMark || truncatesMarkedRows || batch.base != nil {
            mark = Checksummed(head)
        }
    }

    /// Writes a mark that does not match the stored log, so that recovery fails. Models a batch
    /// written to a log that has silently lost rows.
    mutating func writeMismatchedMark() {
        mark = Checksummed(DurableMark(last: lastIndex, chain: ~lastChain))
    }

    /// Stores the vote, which has its own file and is written first, even if the rest of the batch
    /// is lost.
    mutating func storeVote(_ state: HardState) { vote = Checksummed(state) }

    /// The durable hard state. Only term and vote can be newer in the second copy.
    private var durableHardState: HardState {
        var state = hardState.value
        let voteCopy = vote.value
        let isVoteKept = state.vote == nil || state.vote == voteCopy.vote
        guard vote.isValid,
            voteCopy.term > state.term || (voteCopy.term == state.term && isVoteKept)
        else { return state }
        state.term = voteCopy.term
        state.vote = voteCopy.vote
        state.isRepairing = state.isRepairing || voteCopy.isRepairing
        return state
    }

    /// Drops the rows through `position`, or all rows if the log does not contain it.
    private mutating func compact(to position: LogPosition) {
        let offset = Int(position.index.rawValue) - Int(base.value.position.index.rawValue)
        if offset >= 1, offset <= rows.count, entry(at: offset - 1)?.position == position {
            base = Checksummed(Base(position: position, chain: rows[offset - 1].chain))
            rows.removeFirst(offset)
        } else if offset != 0 || base.value.position != position {
            rows.removeAll()
            base = Checksummed(Base(position: position, chain: StoredRow.chain(from: position)))
            head = DurableMark(last: lastIndex, chain: lastChain)
        }
    }

    private func entry(at offset: Int) -> Entry? {
        rows[offset].entry(after: offset == 0 ? base.value.chain : rows[offset - 1].chain)
    }

    /// Stores a snapshot durably, replacing one at the same position.
    mutating func store(_ file: SnapshotFile) {
        snapshots.removeAll { $0.mark.position == file.mark.position }
        let index = snapshots.firstIndex { $0.mark.position.index > file.mark.position.index }
        snapshots.insert(file, at: index ?? snapshots.endIndex)
        if snapshots.count > 2 { snapshots.removeFirst(snapshots.count - 2) }
    }

    // MARK: Reading

    /// Returns the requested snapshot chunk, without verifying the checksum.
    func fetch(_ fetch: SnapshotFetch) -> FetchedChunk {
        guard let file = snapshots.last(where: { $0.mark.position == fetch.mark.position }),
            fetch.offset <= UInt64(file.bytes.count)
        else { return .gone }
        let start = Int(fetch.offset)
        let end = min(start + fetch.bytesMax, file.bytes.count)
        return .bytes(file.bytes[start..<end], isLast: end == file.bytes.count)
    }

    /// Prepares the disk for a process that starts with what `recover` found, including rows beyond
    /// the mark.
    mutating func open() { head = DurableMark(last: lastIndex, chain: lastChain) }

    /// Returns the data for a starting process; `nil` if the log or the hard state is damaged, or
    /// no valid snapshot covers the log's base. With `isTrusted`, nothing is verified.
    func recover(isTrusted: Bool = false) -> Recovered? {
        if isTrusted { return recoverUnverified() }
        guard hardState.isValid, base.isValid, mark.isValid else { return nil }
        var entries: [Entry] = []
        var chain = base.value.chain
        var markedChain = mark.value.last == base.value.position.index ? chain : nil
        for row in rows {
            guard let entry = row.entry(after: chain),
                entry.index == base.value.position.index.advanced(by: entries.count + 1)
            else { return nil }
            entries.append(entry)
            chain = row.chain
            if entry.index == mark.value.last { markedChain = chain }
        }
        guard markedChain == mark.value.chain else { return nil }
        let usable = snapshots.last {
            $0.isValid && $0.mark.position.index >= base.value.position.index
        }
        guard let usable else { return nil }
        return Recovered(
            hardState: durableHardState,
            base: base.value.position,
            entries: entries,
            snapshot: usable
        )
    }

    /// Returns the data without verifying it. Corrects each entry's index and term, so that only
    /// its content can be wrong.
    private func recoverUnverified() -> Recovered? {
        guard let snapshot = snapshots.last else { return nil }
        var entries: [Entry] = []
        var term = base.value.position.term
        for row in rows {
            var entry = row.uncheckedEntry ?? Entry(term: term, index: .zero, content: .noop)
            entry.index = base.value.position.index.advanced(by: entries.count + 1)
            term = min(max(entry.term, term), hardState.value.term)
            entry.term = term
            entries.append(entry)
        }
        return Recovered(
            hardState: hardState.value,
            base: base.value.position,
            entries: entries,
            snapshot: snapshot
        )
    }

    /// Makes a damaged disk consistent so that the node can repair its log. Keeps the log up to the
    /// first damaged row if a valid snapshot covers its base; otherwise empties it. Uses `origin`
    /// if no snapshot is valid. Returns `false` if the vote is lost too.
    mutating func salvage(origin: SnapshotFile) -> Bool {
        guard vote.isValid else { return false }
        snapshots.removeAll { !$0.isValid }
        let isUsable = { (file: SnapshotFile, base: Checksummed<Base>) in
            base.isValid && file.mark.position.index >= base.value.position.index
        }
        if let newest = snapshots.last, isUsable(newest, base) {
            keepValidRows()
        } else {
            let start = snapshots.last?.mark.position ?? .origin
            if snapshots.isEmpty { snapshots = [origin] }
            base = Checksummed(Base(position: start, chain: StoredRow.chain(from: start)))
            rows = []
        }
        hardState = Checksummed(
            HardState(term: vote.value.term, vote: vote.value.vote, isRepairing: true)
        )
        vote = hardState
        open()
        mark = Checksummed(head)
        return true
    }

    /// Takes the first steps of a drop: stores the vote, resets the log, and replaces the
    /// snapshots.
    mutating func drop(_ state: HardState, steps: Int, empty: SnapshotFile) {
        // A start takes the flag from the vote, and keeps the commit index of the log.
        let commit = steps == 1 ? hardState.value.commit : state.commit
        hardState = Checksummed(
            HardState(
                term: state.term,
                vote: state.vote,
                commit: commit,
                isRepairing: state.isRepairing
            )
        )
        vote = hardState
        guard steps > 1 else { return }
        base = Checksummed(Base(position: .origin, chain: StoredRow.chain(from: .origin)))
        (rows, outdatedCopy) = ([], nil)
        open()
        mark = Checksummed(head)
        if steps > 2 { snapshots = [empty] }
    }

    private mutating func keepValidRows() {
        var chain = base.value.chain
        var index = base.value.position.index
        let count = rows.prefix { row in
            index = index.next
            defer { chain = row.chain }
            return row.entry(after: chain)?.index == index
        }.count
        rows.removeSubrange(count...)
    }

    // MARK: Damage

    /// The number of rows that were stored but not acknowledged, because the process crashed before
    /// it wrote the mark. Losing these rows is equivalent to a slightly earlier crash.
    private var rowsBeyondMark: Int {
        let last = lastIndex.rawValue
        let marked = mark.value.last.rawValue
        return last > marked ? Int(last - marked) : 0
    }

    /// Restores the outdated copy of the log. Returns `false` if there is no copy, or if it still
    /// matches the durable mark.
    mutating func restoreOutdatedCopy() -> Bool {
        guard let outdatedCopy else { return false }
        let last = outdatedCopy.base.value.position.index.advanced(by: outdatedCopy.rows.count)
        let chain = outdatedCopy.rows.last?.chain ?? outdatedCopy.base.value.chain
        guard last != mark.value.last || chain != mark.value.chain else { return false }
        (base, rows) = outdatedCopy
        return true
    }

    /// Flips one random bit.
    mutating func flipBit(_ stream: inout Stream) {
        switch stream.below(10) {
        case 0:
            hardState.damage()
            if stream.chance(permille: 300) { vote.damage() }
        case 1: base.damage()
        case 2: mark.damage()
        case 3, 4:
            let index = stream.below(snapshots.count)
            guard !snapshots[index].bytes.isEmpty else { return }
            let byte = stream.below(snapshots[index].bytes.count)
            snapshots[index].bytes[byte] ^= UInt8(1) << UInt8(stream.below(8))
        default:
            guard !rows.isEmpty else { return }
            let index = stream.below(rows.count)
            let byte = stream.below(rows[index].bytes.count)
            rows[index].bytes[byte] ^= UInt8(1) << UInt8(stream.below(8))
        }
    }

    /// Overwrites a random row with another, like a misdirected write. Returns `false` if nothing
    /// changed.
    mutating func misdirect(_ stream: inout Stream) -> Bool {
        guard rows.count >= 2 else { return false }
        let from = stream.below(rows.count)
        let to = stream.below(rows.count)
        guard from != to else { return false }
        rows[to] = rows[from]
        return true
    }

    /// Silently drops the end of the log, including at least one row that was reported as durable.
    /// Returns `false` if there is no such row.
    mutating func loseTail(_ stream: inout Stream) -> Bool {
        let unmarkedRows = rowsBeyondMark
        guard rows.count > unmarkedRows else { return false }
        rows.removeLast(unmarkedRows + stream.between(1...rows.count - unmarkedRows))
        return true
    }
}
