// Rotates the encryption key while the node runs. Rows are resealed (re-encrypted) in place, a few
// at a time between log writes, so commit latency does not depend on the size of the log, and the
// disk needs no space for a second copy of the journal. If encryption was turned off, the same
// steps decrypt the rows.
//
// After a crash, each row is intact under either the old or the new key, and resealing resumes
// after the restart. The journal needs the old key until its last row with that key is resealed or
// removed.

import RaftCore
import Sealing

/// The progress of sealing the journal with a key.
struct Resealing {
    let key: RowSeal.Key
    /// All rows before this one are sealed with `key`.
    var next: UInt64
}

extension LogStore {
    /// Seals the next rows that do not have the current key, as many as one step allows.
    func reseal() throws(LogStoreError) -> Cleaning {
        let key = keys.current
        guard let lastToReseal = keyUsage.latestRow(without: key) else {
            resealing = nil
            return .done
        }
        var next = map.firstRow
        if let resealing, resealing.key == key { next = max(next, resealing.next) }
        var budget = WorkBudget(cleaning)
        var rows: [(sequence: UInt64, row: [UInt8])] = []
        while next <= lastToReseal, !budget.isSpent {
            let (row, oldKey) = try decryptedRow(next)
            if oldKey != key {
                let (blob, newKey) = RowSeal.seal(row, sequence: next, keys)
                // Another thread has just replaced the keys: the next step starts over.
                guard newKey == key else { return .unfinished }
                rows.append((next, blob))
            }
            budget.spend(map.bytes(ofRow: next))
            next += 1
        }
        // Also append a row that changes nothing. If the disk loses this transaction, the old rows
        // reappear, and their key may be gone by then. The missing row lets recovery report that as
        // damage, which can be repaired, instead of as a missing key.
        let noOp = RowPart(group: GroupID(0), hardState: hardStates[0], rebase: nil, entries: [])
        try append([noOp], replacing: rows, "sealing rows again")
        keyUsage.record(key, inAllBefore: next)
        statistics.resealedRows += rows.count
        resealing = Resealing(key: key, next: next)
        return .unfinished
    }
}

/// The remaining budget of a cleaner's step, during which commits wait.
struct WorkBudget {
    private var bytes: Int
    private let clock: () -> ContinuousClock.Instant
    private let deadline: ContinuousClock.Instant
    private var hasDoneWork = false

    init(_ rule: CleaningRule) {
        bytes = rule.readBytesMax
        clock = rule.clock
        deadline = clock() + rule.stepTime
    }

    mutating func spend(_ count: Int) {
        bytes -= count
        hasDoneWork = true
    }

    /// Whether the step must end. The time limit applies only after some work, to ensure progress.
    var isSpent: Bool { bytes <= 0 || hasDoneWork && clock() >= deadline }
}
