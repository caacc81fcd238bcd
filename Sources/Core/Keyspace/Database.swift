// The numbered databases of a group, and how they are emptied.
//
// FLUSHDB only drops a database's index, and notes the latest version. A sweep over all records
// then frees those of that version or below, some with each entry.

/// One database's part in a group.
package struct Database: Sendable {
    /// The records of its keys, including expired ones that are not removed yet.
    package var index = HashIndex()
    /// Records of this version or below are in no index, and wait for the sweep.
    var flushedVersion: UInt64 = 0
    /// The latest version when an import began, and its end; zero without one (`Imports`). The
    /// database of the marks has that version too, if the import follows an ended one, or the
    /// latest version when the import reached cluster level 4.
    var importVersion: UInt64 = 0
    var importEndsAt = MachineTime.zero
    /// The memory of its keys, if they are the marks of a running import. Not replicated.
    var markBytes = 0
    /// The sum of `Keyspace.memoryBytes(of:)` over `index`. Derived, like the index.
    var memoryBytes = 0
    /// The keys in `index` that have a deadline. Also derived.
    package var expiringCount = 0

    /// The number of databases that clients can select. The others are internal.
    package static let selectable = 16
    /// The scripts of SCRIPT LOAD, by their SHA-1 sums. Only group 0 uses it.
    package static let scripts: UInt8 = 16
    /// The keys of a database that clients have written during its import.
    static func marks(of database: UInt8) -> UInt8 { 17 + database }
    /// The hashes and sets that an import has sent only in part.
    static func stage(of database: UInt8) -> UInt8 { 33 + database }
    static let count = 49
}

/// The progress of freeing flushed records.
struct FlushSweep: Sendable {
    var next = 0
    /// Whether another flush has happened, behind `next`.
    var repeats = false
}

extension Keyspace {
    /// The number of keys in each database that clients can select.
    package var keyCounts: [Int] { databases.prefix(Database.selectable).map(\.index.count) }
    package var keyCount: Int {
        databases.prefix(Database.selectable).reduce(0) { $0 + $1.index.count }
    }
    /// The memory of a database's keys, with their owners, and the marks and the partial keys of
    /// its import.
    package func memoryBytes(ofDatabase number: UInt8) -> Int {
        databases[Int(number)].memoryBytes + databases[Int(Database.marks(of: number))].memoryBytes
            + databases[Int(Database.stage(of: number))].memoryBytes
            + attachmentIndex.memoryBytes[Int(number)]
    }

    package var importMarkBytes: Int {
        databases[Int(Database.marks(of: 0))..<Int(Database.stage(of: 0))].reduce(0) {
            $0 + $1.memoryBytes
        }
    }

    /// The memory of a key, with its members.
    func memoryBytes(of key: RecordID) -> Int {
        let own = records.payload(key).count + KeyspaceLimits.recordOverheadBytes
        guard records.kind(key).isCollection else { return own }
        return own + KeyspaceLimits.collectionOverheadBytes + members[key].bytes
            + memberCount(of: key) * KeyspaceLimits.recordOverheadBytes
    }

    /// Counts a change in the size of a key that is in an index.
    mutating func grow(_ key: RecordID, by bytes: Int) {
        databases[Int(ValueLayout.database(of: records.payload(key)))].memoryBytes += bytes
    }

    /// Adds a whole key to its database's sums with `sign` 1, and takes it away with -1.
    mutating func account(for key: RecordID, in database: UInt8, _ sign: Int) {
        databases[Int(database)].memoryBytes += sign * memoryBytes(of: key)
        if records.deadline(key) != nil { databases[Int(database)].expiringCount += sign }
    }

    /// Returns the memory of each database, from all records.
    func recountedMemory() -> [Int] {
        var sums = [Int](repeating: 0, count: Database.count)
        for record in 0..<RecordID(records.slots)
        where !records.isFree(record) && records.kind(record).isKey && !isFlushed(record) {
            sums[Int(ValueLayout.database(of: records.payload(record)))] += memoryBytes(of: record)
        }
        return sums
    }

    package var collectionCount: Int { members.count }
    /// Whether the sweep needs more entries.
    package var isFlushing: Bool { flushSweep != nil }

    mutating func flush(_ database: UInt8) {
        noteFlush(of: database)
        guard databases[Int(database)].index.count > 0 else { return }
        databases[Int(database)].index = HashIndex()
        (databases[Int(database)].memoryBytes, databases[Int(database)].expiringCount) = (0, 0)
        databases[Int(database)].flushedVersion = lastVersion
        if flushSweep == nil { flushSweep = FlushSweep() } else { flushSweep?.repeats = true }
    }

    /// Whether the record of a key was in its database at a flush.
    func isFlushed(_ record: RecordID) -> Bool {
        let payload = records.payload(record)
        return ValueLayout.version(of: payload)
            <= databases[Int(ValueLayout.database(of: payload))].flushedVersion
    }

    /// Frees the next flushed records.
    package mutating func continueFlush() {
        guard let sweep = flushSweep else { return }
        let end = min(sweep.next + KeyspaceLimits.flushStepsPerEntry, records.slots)
        for record in RecordID(sweep.next)..<RecordID(end)
        where !records.isFree(record) && records.kind(record).isKey && isFlushed(record) {
            discardFlushed(record)
        }
        flushSweep?.next = end
        if end == records.slots { flushSweep = sweep.repeats ? FlushSweep() : nil }
    }
}
