// The keys of one shard group with their values and deadlines, and the group's clock. The commands
// change it only through the functions here and in `+Members`.
//
// It is deterministic, and a value: a copy is a snapshot (`PagedArray`). Sessions are records of
// the same table, so that one timer wheel, one digest and one snapshot cover both.
//
// A key has expired if its deadline is at or before `time`. Lookups check that themselves, so the
// timer wheel can spread the removals over later entries.

package import Bytes
package import HoldfastWire

package struct DatabaseKey: Hashable, Sendable {
    package var name: ArraySlice<UInt8>
    package var database: UInt8

    package init(_ name: ArraySlice<UInt8>, in database: UInt8 = 0) {
        (self.name, self.database) = (name, database)
    }

    /// An array would hash each of its bytes separately, which takes ten times as long.
    package func hash(into hasher: inout Hasher) {
        hasher.combine(database)
        name.withUnsafeBytes { hasher.combine(bytes: $0) }
    }

    /// Compares whole words, for the same reason.
    package static func == (left: Self, right: Self) -> Bool {
        left.database == right.database && left.name.span.bytes.isEqual(to: right.name.span.bytes)
    }
}

/// The Redis keys of one shard group.
package struct Keyspace: Sendable {
    package let seed: HashSeed
    /// The latest time stamp of the applied entries. Never decreases.
    package var time = MachineTime.zero
    /// That of the latest entry.
    package var dateOffset = DateOffset.zero
    package var records = RecordTable()
    /// By number.
    package var databases = [Database](repeating: Database(), count: Database.count)
    var members = MemberTable()
    package var sessionKeys = SessionKeys()
    var attachmentIndex = AttachmentIndex()
    /// Empty between two commands.
    var journal = KeyJournal()
    /// The number of keys that were removed because they had expired.
    package var expiredCount: UInt64 = 0
    /// Whether new records have a version, which they do from cluster level 3 on.
    package var isVersioned = true
    /// Whether `Price.budget` limits transactions, which it does from cluster level 4 on.
    var isPriced = true
    /// Whether imports keep an `ImportReceipt` of each copy, which they do from cluster level 4 on.
    var hasImportReceipts = true
    var hasRuleCounts = true
    var recognizesSessions = false
    /// Each change of a value takes the next version, so a key never has the same one twice.
    var lastVersion = ValueLayout.firstVersion
    var flushSweep: FlushSweep?
    /// Counts the changes of any kind. Not replicated.
    var changeCount: UInt64 = 0
    /// Counts the members of deleted keys, which later entries free. Not replicated.
    package internal(set) var discardedMembers = 0
    /// The messages for this node's subscribers; `nil` if it has none. Not replicated.
    package var publications: [Publication]?
    /// Beyond this size the replies of a transaction become null; `nil` if a client needs them. Not
    /// replicated.
    package var keptReplyBytes: Int?
    /// See `RaftNode.passedByAddress`.
    private let passedByAddress: (any Sendable)? = nil

    package init(seed: HashSeed) { self.seed = seed }

    /// Adopts the rules of a cluster level.
    package mutating func follow(_ level: ClusterLevel) {
        isVersioned = level.has(.keyVersions)
        hasRuleCounts = level.has(.ruleCounts)
        isPriced = level.has(.prices)
        if !hasImportReceipts, level.has(.importReceipts) { beginReceipts() }
        hasImportReceipts = level.has(.importReceipts)
        if !recognizesSessions, level.has(.recognizedSessions) { beginRecognizing() }
        recognizesSessions = level.has(.recognizedSessions)
    }

    package func hash(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        UInt32(truncatingIfNeeded: SipHash.hash(bytes, seed: seed))
    }

    package func hash(raw bytes: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(truncatingIfNeeded: SipHash.hash(raw: bytes, seed: seed))
    }

    /// The memory of all records, with their indexes.
    package var memoryBytes: Int {
        records.payloadBytes + records.count * KeyspaceLimits.recordOverheadBytes
            + records.free.count * KeyspaceLimits.freeSlotBytes
            + collectionCount * KeyspaceLimits.collectionOverheadBytes + sessionKeys.memoryBytes
    }

    /// Whether no write waits for the copy of its page (`DeferringArray`).
    package var isSettled: Bool { records.payloads.isSettled && members.isSettled }

    /// Makes such writes until they have taken so many steps, and counts those.
    package mutating func settle(steps limit: Int) {
        let steps = records.settle(steps: limit)
        records.steps &+= steps + members.settle(steps: limit - steps)
    }

    // MARK: Reading

    /// Returns the record of `key`, even if it has expired.
    package func storedRecord(_ key: DatabaseKey, hash: UInt32) -> RecordID? {
        record(
            named: key.name,
            hash: hash,
            among: databases[Int(key.database)].index.candidates(for: hash)
        )
    }

    @inline(__always)
    func record(named name: ArraySlice<UInt8>, hash: UInt32, among entries: [HashIndex.Entry])
        -> RecordID?
    {
        name.withUnsafeBytes { record(named: $0, hash: hash, among: entries) }
    }

    @inline(__always)
    private func record(
        named name: UnsafeRawBufferPointer,
        hash: UInt32,
        among entries: [HashIndex.Entry]
    )
        -> RecordID?
    {
        entries.withUnsafeBufferPointer { entries in
            entries.first {
                $0.hash == hash && ValueLayout.hasKey(records.payload($0.record), name)
            }?.record
        }
    }

    /// Whether the record has expired. False for a free slot.
    package func isExpired(_ record: RecordID) -> Bool {
        guard let deadline = records.deadline(record) else { return false }
        return deadline <= time
    }

    /// Returns the record of `key`; `nil` if there is none, or it has expired.
    package func find(_ key: DatabaseKey) -> RecordID? {
        guard let record = storedRecord(key, hash: hash(key.name)), !isExpired(record) else {
            return nil
        }
        return record
    }

    /// Returns the value of a string or a member, which shares the record's storage.
    package func value(of record: RecordID?) -> ArraySlice<UInt8>? {
        record.map { ValueLayout.value(of: records.payload($0)) }
    }

    /// Returns the value of a key, which must be a string if it exists.
    func string(of record: RecordID?) throws(ErrorReply) -> ArraySlice<UInt8>? {
        if let record, !records.kind(record).isString { throw .wrongType }
        return value(of: record)
    }

    /// Returns the reply to GET.
    package func string(
        named name: UnsafeRawBufferPointer,
        hash known: UInt32? = nil,
        in database: UInt8
    ) -> RESPValue {
        let hash = if let known { known } else { hash(raw: name) }
        let entries = databases[Int(database)].index.candidates(for: hash)
        guard let record = record(named: name, hash: hash, among: entries), !isExpired(record)
        else { return .null }
        let payload = records.payload(record)
        guard RecordKind(rawValue: payload[0])?.isString == true else {
            return RESPValue(.wrongType)
        }
        return .bulk(ValueLayout.value(of: payload))
    }

    func name(of record: RecordID) -> ArraySlice<UInt8> {
        ValueLayout.key(of: records.payload(record))
    }

    /// Returns the name of a record for a reply that does not have its value.
    func detachedName(of record: RecordID) -> ArraySlice<UInt8> {
        name(of: record).detached(from: records.payload(record))
    }

    func key(of record: RecordID) -> DatabaseKey {
        DatabaseKey(name(of: record), in: ValueLayout.database(of: records.payload(record)))
    }

    // MARK: Writing

    /// A key that a command may change, and its record if it exists.
    struct Entry {
        let key: DatabaseKey
        let hash: UInt32
        var record: RecordID?
    }

    /// Looks a key up for one change. Removes it if it has expired.
    mutating func entry(_ key: DatabaseKey) -> Entry {
        let hash = hash(key.name)
        var record = storedRecord(key, hash: hash)
        if let expired = record, isExpired(expired) {
            removeExpired(expired)
            record = nil
        }
        return Entry(key: key, hash: hash, record: record)
    }

    /// Stores a string or a list, whatever the key was. A deadline in the past deletes the key.
    mutating func store(
        _ value: ArraySlice<UInt8>,
        as kind: RecordKind = .string,
        in entry: Entry,
        _ expiry: ExpiryChange
    ) {
        let deadline = deadline(after: expiry, of: entry.record)
        if let deadline, deadline <= time {
            if let record = entry.record { delete(record) }
            return
        }
        let payload = payload(kind, entry.key, value)
        if let record = entry.record, records.kind(record).hasValue {
            // The new value may make the key a session, or no longer one.
            let hasID = entry.key.name.withUnsafeBytes(SessionFormat.endsInID)
            if hasID { count(record, entry.key, by: -1) }
            account(for: record, in: entry.key.database, -1)
            records.replace(record, with: payload, deadline: deadline)
            account(for: record, in: entry.key.database, 1)
            if hasID { count(record, entry.key, by: 1) }
        } else {
            if let record = entry.record { remove(record) }
            insert(payload, entry, deadline: deadline)
        }
        if case .to = expiry { notify("expire", entry.key) }
    }

    /// Encodes a key with the next version.
    mutating func payload(_ kind: RecordKind, _ key: DatabaseKey, _ value: ArraySlice<UInt8> = [])
        -> [UInt8]
    {
        guard isVersioned else { return ValueLayout.payload(key: key.name, value: value) }
        return ValueLayout.payload(kind, nextStamp(in: key.database), key.name, value)
    }

    mutating func nextStamp(in database: UInt8) -> UInt64 {
        changeCount &+= 1
        lastVersion += 1
        return ValueLayout.stamp(database: database, version: lastVersion)
    }

    @discardableResult
    mutating func insert(_ payload: [UInt8], _ entry: Entry, deadline: MachineTime?) -> RecordID {
        let record = records.insert(payload, deadline: deadline)
        list(record, as: entry)
        return record
    }

    /// Changes a key's expiry. A deadline in the past deletes the key.
    mutating func change(_ expiry: ExpiryChange, of record: RecordID) {
        guard expiry != .keep, expiry != .clear || records.deadline(record) != nil else { return }
        let deadline = deadline(after: expiry, of: record)
        if let deadline, deadline <= time { return delete(record) }
        changeCount &+= 1
        let key = key(of: record)
        account(for: record, in: key.database, -1)
        records.setDeadline(record, deadline)
        account(for: record, in: key.database, 1)
        notify(deadline == nil ? "persist" : "expire", key)
    }

    /// Gives a key another name, and removes the other key that had it. The members stay in place.
    mutating func move(_ record: RecordID, to target: Entry, deadline: MachineTime?) {
        if let replaced = target.record { remove(replaced) }
        unlist(record)
        moveOwners(of: key(of: record), to: target)
        let kind = records.kind(record)
        let payload = payload(kind.isString ? .string : kind, target.key, value(of: record) ?? [])
        records.replace(record, with: payload, deadline: deadline)
        list(record, as: target)
    }

    /// Removes a key, and reports that to subscribers.
    mutating func delete(_ record: RecordID) {
        notify("del", key(of: record))
        remove(record)
    }

    mutating func remove(_ record: RecordID) {
        unlist(record)
        discard(record)
    }

    package mutating func removeExpired(_ record: RecordID) {
        guard !isFlushed(record) else { return discardFlushed(record) }
        expiredCount &+= 1
        notify("expired", key(of: record))
        remove(record)
    }

    private mutating func list(_ record: RecordID, as entry: Entry) {
        databases[Int(entry.key.database)].index.insert(record, hash: entry.hash)
        account(for: record, in: entry.key.database, 1)
        noteCreation(of: record, entry)
    }

    private mutating func unlist(_ record: RecordID) {
        let key = key(of: record)
        changeCount &+= 1
        databases[Int(key.database)].index.remove(record, hash: hash(key.name))
        account(for: record, in: key.database, -1)
        noteRemoval(of: record, key)
    }

    func deadline(after change: ExpiryChange, of record: RecordID?) -> MachineTime? {
        switch change {
        case .clear: nil
        case .keep: record.flatMap { records.deadline($0) }
        case .to(let expiry): expiry.resolved(in: self)
        }
    }
}

extension ArraySlice<UInt8> {
    /// Returns a copy if this is a small part of a large record. A reply counts only its own bytes,
    /// but a slice keeps the whole record alive after its replacement.
    package func detached(from record: [UInt8]) -> ArraySlice<UInt8> {
        record.count > 2 * count + KeyspaceLimits.sliceSlackBytes ? Array(self)[...] : self
    }
}

extension ErrorReply {
    static let wrongType = ErrorReply(
        "WRONGTYPE Operation against a key holding the wrong kind of value"
    )
}
