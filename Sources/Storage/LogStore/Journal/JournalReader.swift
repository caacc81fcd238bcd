// Reads a journal, for startups and `holdfast verify`: finds its start, reads the valid rows in
// order, and checks them against each other and against the `Sidecar`, which records the last
// durable row.
//
// It must never accept a journal that ends before the durable row, or that has a different row with
// that sequence number.

import Sealing

struct JournalReader {
    private let journal: Journal
    private let keys: SealingKeys
    /// The last row that is known to be durable.
    private let durable: ChainMark
    /// The row before the first valid one.
    let start: ChainMark
    private var recovery: Recovery

    /// The latest row that was read.
    var last: ChainMark { recovery.last }

    /// Finds the start of the journal. The sidecar is synced before the start moves, so the
    /// sidecar's mark, `durable`, must not precede the start.
    init(
        _ journal: Journal,
        durable: ChainMark,
        identity: Identity,
        keys: SealingKeys
    ) throws {
        self.journal = journal
        self.keys = keys
        self.durable = durable
        // A start that has never moved must be the origin of this directory's hash chain.
        let origin = ChainMark(startOf: identity)
        guard let start = try journal.start(), start.sequence > 0 || start == origin else {
            throw LogStoreError.damage(.start)
        }
        guard durable.sequence >= start.sequence else {
            let lost = Damage.sidecarBehind(durable: durable.sequence, start: start.sequence)
            throw LogStoreError.damage(lost)
        }
        guard durable.sequence > start.sequence || durable == start else {
            throw LogStoreError.damage(.otherHistory(sequence: start.sequence))
        }
        self.start = start
        recovery = Recovery(groupCount: identity.groupCount, start: start)
    }

    /// Reads all rows of the database at `path` without changing it, and returns its groups.
    static func inspect(
        _ path: String,
        _ durable: ChainMark,
        _ identity: Identity,
        _ keys: SealingKeys,
        progress: ((_ rows: Int, _ of: Int) -> Void)?,
        body: (DecodedRow) -> Void
    ) throws -> [RecoveredGroup] {
        try Journal.inspect(path) { journal in
            var reader = try Self(journal, durable: durable, identity: identity, keys: keys)
            try reader.readRows(progress: progress, body)
            return try reader.groups()
        }
    }

    struct DecodedRow {
        var sequence: UInt64
        var parts: [RowPart]
        /// Its size in the database.
        var bytes: Int
        var key: RowSeal.Key
    }

    /// Reads all rows, and passes each to `body`. `progress` receives the number of rows read and
    /// their total from time to time.
    mutating func readRows(
        progress: ((_ rows: Int, _ of: Int) -> Void)?,
        _ body: (DecodedRow) -> Void
    ) throws {
        var count = 0
        do {
            try journal.forEachRow(after: start) { sequence, blob, total in
                body(try replay(blob, sequence: sequence))
                count += 1
                if count.isMultiple(of: Limits.progressRows) { progress?(count, total) }
            }
        } catch LogStoreError.missingKey(let key, let name) {
            // If the disk lost the latest transactions, old rows may reappear, sealed with a key
            // that has since been retired. Report that as damage.
            let end = UInt64(exactly: try journal.lastSequence() ?? 0) ?? 0
            guard end < durable.sequence else { throw LogStoreError.missingKey(key, of: name) }
            throw truncatedError(end)
        }
        guard last.sequence >= durable.sequence else { throw truncatedError(last.sequence) }
    }

    /// Creates the error for a journal whose last row, `end`, precedes the durable row.
    private func truncatedError(_ end: UInt64) -> LogStoreError {
        .damage(.shorterThanDurable(last: end, durable: durable.sequence))
    }

    private mutating func replay(_ blob: [UInt8], sequence: UInt64?) throws(LogStoreError)
        -> DecodedRow
    {
        guard let sequence else { throw .damage(.missingRow(sequence: last.sequence + 1)) }
        let (row, key) = try RowSeal.open(blob, sequence: sequence, keys)
        let parts = try recovery.replay(row, sequence: sequence)
        guard sequence != durable.sequence || last.chain == durable.chain else {
            throw .damage(.otherHistory(sequence: sequence))
        }
        return DecodedRow(sequence: sequence, parts: parts, bytes: blob.count, key: key)
    }

    /// Returns each group as it is after the last row.
    func groups() throws(LogStoreError) -> [RecoveredGroup] { try recovery.finish() }
}
