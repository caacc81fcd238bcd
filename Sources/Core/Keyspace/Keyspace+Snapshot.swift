// Restores the keys of a group. From cluster level 3 on, a snapshot's header has the
// `words` of this file as varints.

package import Bytes

extension Keyspace {
    /// The replicated state besides the records: the latest version, the sweep's next record plus
    /// one (0 for none) and whether it repeats, and three numbers for each database.
    package var words: [UInt64] {
        [
            lastVersion, flushSweep.map { UInt64($0.next) + 1 } ?? 0,
            flushSweep?.repeats == true ? 1 : 0,
        ]
            + databases.flatMap {
                [$0.flushedVersion, $0.importVersion, $0.importEndsAt.millisecondsSince1970]
            }
    }

    package mutating func restoreWords(from reader: inout ByteReader, slots: Int)
        throws(DecodeError)
    {
        // Half of the 56 bits that a record has, so that counting cannot overflow.
        let last = try reader.readCount(limit: 1 << 55)
        let (sweep, repeats) = (try reader.readCount(limit: slots + 1), try reader.readFlag())
        guard last >= ValueLayout.firstVersion else { throw .invalid("version out of range") }
        lastVersion = UInt64(last)
        flushSweep = sweep == 0 ? nil : FlushSweep(next: sweep - 1, repeats: repeats)
        for number in databases.indices {
            databases[number].flushedVersion = UInt64(try reader.readCount(limit: last))
            databases[number].importVersion = UInt64(try reader.readCount(limit: last))
            databases[number].importEndsAt = try reader.readTime()
        }
    }

    /// Whether untrusted bytes are a valid record of a key, a member, an owner or remains.
    package func isWellFormed(_ payload: [UInt8], _ kind: RecordKind, deadline: MachineTime?)
        -> Bool
    {
        guard isVersioned || kind == .value else { return false }
        if kind == .remains { return payload.count == Self.remainsBytes && deadline != nil }
        if kind == .attachment { return recognizesSessions && (try? Attachment(payload)) != nil }
        guard ValueLayout.isWellFormed(payload) else { return false }
        if kind == .member { return deadline == nil }
        if kind == .list, ListValue.elements(of: ValueLayout.value(of: payload)) == nil {
            return false
        }
        return ValueLayout.database(of: payload) < Database.count
            && ValueLayout.firstVersion...lastVersion ~= ValueLayout.version(of: payload)
    }

    /// Appends a record of a snapshot. A member may come before its key.
    package mutating func restore(_ payload: [UInt8], _ kind: RecordKind, deadline: MachineTime?)
        throws(DecodeError)
    {
        guard isWellFormed(payload, kind, deadline: deadline) else {
            throw .invalid("malformed value")
        }
        let record = RecordID(records.slots)
        records.restore((payload, deadline))
        if kind.isKey, isFlushed(record) { return restoreFlushed(record) }
        if kind == .attachment { index(attachment: record) }
        guard kind == .member || kind.isKey else { return }
        guard indexed(record) == nil else { throw .invalid("duplicate key") }
        let hash = hash(name(of: record))
        if kind == .member {
            list(member: record, hash: hash, in: ValueLayout.owner(of: payload))
        } else {
            let database = Int(ValueLayout.database(of: payload))
            databases[database].index.insert(record, hash: hash)
            if deadline != nil { databases[database].expiringCount += 1 }
            countIfMark(key(of: record))
        }
    }

    /// Call this after the last record of a snapshot.
    package mutating func restoreCounts() {
        for (number, bytes) in recountedMemory().enumerated() {
            databases[number].memoryBytes = bytes
        }
        for (rule, count) in recountedSessionKeys().enumerated() {
            sessionKeys.rules[rule].keyCount = count
        }
    }

    /// Whether each collection has members, and each member a collection.
    package var areMembersOwned: Bool {
        var owners = 0
        for record in 0..<RecordID(records.slots) where !records.isFree(record) {
            guard records.kind(record).isCollection || records.kind(record) == .remains else {
                continue
            }
            guard memberCount(of: record) > 0 else { return false }
            owners += 1
        }
        return owners == members.count
    }

    /// Returns the record that an index has under the name of this key or member.
    func indexed(_ record: RecordID) -> RecordID? {
        let name = name(of: record)
        guard records.kind(record) == .member else {
            return storedRecord(key(of: record), hash: hash(name))
        }
        return member(name, of: ValueLayout.owner(of: records.payload(record)))
    }
}
