// The keys of one shard group with their values and deadlines, and the group's clock. The commands
// change it only through the functions here.
//
// It is deterministic, and a value: a copy is a snapshot (`PagedArray`). Sessions are records of
// the same table, so that one timer wheel, one digest and one snapshot cover both.
//
// A key has expired if its deadline is at or before `time`. Lookups check that themselves, so the
// timer wheel can spread the removals over later entries.

import HoldfastWire

/// The Redis keys of one shard group.
package struct Keyspace: Sendable {
    package let seed: HashSeed
    /// The latest time stamp of the applied entries. Never decreases.
    package var time = MachineTime.zero
    package var records = RecordTable()
    /// The records of keys, including expired ones that are not removed yet.
    package var index = HashIndex()
    /// The number of keys that were removed because they had expired.
    package var expiredCount: UInt64 = 0

    package init(seed: HashSeed) { self.seed = seed }

    package func hash(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        UInt32(truncatingIfNeeded: SipHash.hash(bytes, seed: seed))
    }

    // MARK: Reading

    /// Returns the record of `key`, even if it has expired.
    package func storedRecord(_ key: ArraySlice<UInt8>, hash: UInt32) -> RecordID? {
        for entry in index.candidates(for: hash) where entry.hash == hash {
            if ValueLayout.hasKey(records.payload(entry.record), key) { return entry.record }
        }
        return nil
    }

    /// Whether the record has expired. False for a free slot.
    package func isExpired(_ record: RecordID) -> Bool {
        guard let deadline = records.deadline(record) else { return false }
        return deadline <= time
    }

    /// Returns the record of `key`; `nil` if there is none, or it has expired.
    package func find(_ key: ArraySlice<UInt8>) -> RecordID? {
        guard let record = storedRecord(key, hash: hash(key)), !isExpired(record) else {
            return nil
        }
        return record
    }

    /// Returns a record's value, which shares the record's storage.
    package func value(of record: RecordID?) -> ArraySlice<UInt8>? {
        record.map { ValueLayout.value(of: records.payload($0)) }
    }

    // MARK: Writing

    /// A key that a command may change, and its record if it exists.
    struct Entry {
        let key: ArraySlice<UInt8>
        fileprivate let hash: UInt32
        let record: RecordID?
    }

    /// Looks a key up for one change. Removes it if it has expired.
    mutating func entry(_ key: ArraySlice<UInt8>) -> Entry {
        let hash = hash(key)
        var record = storedRecord(key, hash: hash)
        if let expired = record, isExpired(expired) {
            removeExpired(expired)
            record = nil
        }
        return Entry(key: key, hash: hash, record: record)
    }

    /// Stores a value. A deadline in the past deletes the key instead.
    mutating func store(
        _ value: ArraySlice<UInt8>,
        in entry: Entry,
        _ expiry: ExpiryChange
    ) throws(ErrorReply) {
        let deadline = deadline(after: expiry, of: entry.record)
        if let deadline, deadline <= time {
            if let record = entry.record { remove(record) }
            return
        }
        let payload = ValueLayout.payload(key: entry.key, value: value)
        if let record = entry.record {
            return records.replace(record, with: payload, deadline: deadline)
        }
        guard !records.isFull else { throw .recordLimit }
        index.insert(records.insert(payload, deadline: deadline), hash: entry.hash)
    }

    /// Changes a key's expiry. A deadline in the past deletes the key.
    mutating func change(_ expiry: ExpiryChange, of record: RecordID) {
        guard expiry != .keep else { return }
        let deadline = deadline(after: expiry, of: record)
        if let deadline, deadline <= time { return remove(record) }
        records.setDeadline(record, deadline)
    }

    mutating func remove(_ record: RecordID) {
        index.remove(record, hash: hash(ValueLayout.key(of: records.payload(record))))
        records.remove(record)
    }

    package mutating func removeExpired(_ record: RecordID) {
        expiredCount &+= 1
        remove(record)
    }

    private func deadline(after change: ExpiryChange, of record: RecordID?) -> MachineTime? {
        switch change {
        case .clear: nil
        case .keep: record.flatMap { records.deadline($0) }
        case .to(let expiry): expiry.resolved(at: time)
        }
    }
}
