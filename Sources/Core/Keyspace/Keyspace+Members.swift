// Stores the members of hashes and sets. Each is a record of its own, so a change costs what it
// changes, and digests and snapshots need no special case.
//
// Members are ordered by their bit-reversed hashes, then by name. That order is the same on every
// replica and after a restore, although the buckets of their indexes may differ.
//
// A deleted collection becomes a `remains` record whose timer is due, so later entries free its
// members within their budgets. After its kind it has the position to continue from, in 8 bytes.

import HoldfastWire

extension Keyspace {
    /// Returns `record`, which must be a key of this kind if it exists.
    func collection(_ record: RecordID?, _ kind: RecordKind) throws(ErrorReply) -> RecordID? {
        if let record, records.kind(record) != kind { throw .wrongType }
        return record
    }

    func memberCount(of owner: RecordID?) -> Int { owner.map { members[$0].index.count } ?? 0 }

    func member(_ name: ArraySlice<UInt8>, of owner: RecordID?) -> RecordID? {
        guard let owner else { return nil }
        return member(name, hash: hash(name), in: members[owner].index)
    }

    @inline(__always)
    func member(_ name: ArraySlice<UInt8>, hash: UInt32, in index: HashIndex) -> RecordID? {
        record(named: name, hash: hash, among: index.candidates(for: hash))
    }

    /// Returns members in their order, from a position on and then from the start.
    func members(of owner: RecordID?, from start: UInt32 = 0, limit: Int = .max) -> [RecordID] {
        entries(of: owner, from: start, limit: limit).map(\.record)
    }

    /// Returns the same with the hashes of their names.
    func entries(of owner: RecordID?, from start: UInt32 = 0, limit: Int = .max)
        -> [HashIndex.Entry]
    {
        guard let owner else { return [] }
        let index = members[owner].index
        let count = min(limit, index.count)
        var found: [HashIndex.Entry] = []
        found.reserveCapacity(count)
        var position = start
        while found.count < count {
            let step = index.scan(from: position)
            found += step.entries.sorted(by: precedes).prefix(count - found.count)
            position = step.next
        }
        return found
    }

    private func precedes(_ left: HashIndex.Entry, _ right: HashIndex.Entry) -> Bool {
        guard left.hash == right.hash else { return left.hash.bitReversed < right.hash.bitReversed }
        return name(of: left.record).lexicographicallyPrecedes(name(of: right.record))
    }

    /// Throws unless a collection can have all these members.
    func checkRoom(for names: some Collection<ArraySlice<UInt8>>, in owner: RecordID?)
        throws(ErrorReply)
    {
        guard names.allSatisfy({ $0.count <= KeyspaceLimits.keyBytes }) else {
            throw ErrorReply(
                "ERR a field or member is longer than \(KeyspaceLimits.keyBytes) bytes"
            )
        }
        let room = KeyspaceLimits.members - memberCount(of: owner)
        guard names.count > room,
            Set(names.map { DatabaseKey($0) }).count(where: { member($0.name, of: owner) == nil })
                > room
        else { return }
        throw ErrorReply(
            "ERR a hash or set has at most \(KeyspaceLimits.members) members; use several keys"
        )
    }

    /// Returns the record of a collection that is about to get members, with a new version.
    mutating func open(_ entry: Entry, _ kind: RecordKind) -> RecordID {
        guard let owner = entry.record else {
            return insert(payload(kind, entry.key), entry, deadline: nil)
        }
        restamp(owner)
        return owner
    }

    /// Adds or replaces a member of a collection that is `open`. Returns whether it is new.
    @discardableResult
    mutating func put(
        _ name: ArraySlice<UInt8>,
        _ value: ArraySlice<UInt8> = [],
        in owner: RecordID
    ) -> Bool {
        let (hash, payload) = (hash(name), ValueLayout.payload(.member, UInt64(owner), name, value))
        guard let old = member(name, hash: hash, in: members[owner].index) else {
            list(member: records.insert(payload, deadline: nil), hash: hash, in: owner)
            grow(owner, by: payload.count + KeyspaceLimits.recordOverheadBytes)
            return true
        }
        let growth = payload.count - records.payload(old).count
        members[owner].bytes += growth
        grow(owner, by: growth)
        records.replace(old, with: payload, deadline: nil)
        return false
    }

    mutating func list(member: RecordID, hash: UInt32, in owner: RecordID) {
        members[owner].index.insert(member, hash: hash)
        members[owner].bytes += records.payload(member).count
    }

    /// Removes members, and the key with the last one. Returns how many existed.
    @discardableResult
    mutating func remove(_ names: some Sequence<ArraySlice<UInt8>>, from owner: RecordID?) -> Int {
        guard let owner else { return 0 }
        var count = 0
        for name in names {
            let hash = hash(name)
            guard let record = member(name, hash: hash, in: members[owner].index) else { continue }
            grow(owner, by: -records.payload(record).count - KeyspaceLimits.recordOverheadBytes)
            free(HashIndex.Entry(hash: hash, record: record), of: owner)
            count += 1
        }
        if memberCount(of: owner) == 0 { delete(owner) } else if count > 0 { restamp(owner) }
        return count
    }

    private mutating func restamp(_ owner: RecordID) {
        let stamp = nextStamp(in: ValueLayout.database(of: records.payload(owner)))
        records.setWord(
            stamp,
            at: ValueLayout.stampOffset,
            of: owner,
            deadline: records.deadline(owner)
        )
    }

    private mutating func free(_ member: HashIndex.Entry, of owner: RecordID) {
        members[owner].index.remove(member.record, hash: member.hash)
        members[owner].bytes -= records.payload(member.record).count
        records.remove(member.record)
    }

    // MARK: Remains

    static let remainsBytes = 9

    /// Frees a key that is in no index.
    mutating func discard(_ record: RecordID) {
        guard !records.kind(record).hasValue else { return records.remove(record) }
        guard memberCount(of: record) > 0 else {
            members.remove(record)
            return records.remove(record)
        }
        discardedMembers &+= memberCount(of: record)
        let payload = [RecordKind.remains.rawValue] + repeatElement(0, count: Self.remainsBytes - 1)
        records.replace(record, with: payload, deadline: time)
    }

    /// Frees some members of a `remains` record, and the record with the last. Returns how many.
    package mutating func free(remains: RecordID) -> Int {
        let start = UInt32(truncatingIfNeeded: records.payload(remains).word(at: 1))
        let some = entries(of: remains, from: start, limit: KeyspaceLimits.membersPerStep)
        let position = some.last?.hash.bitReversed ?? 0
        for member in some { free(member, of: remains) }
        if memberCount(of: remains) == 0 {
            discard(remains)
        } else {
            records.setWord(UInt64(position), at: 1, of: remains, deadline: time)
        }
        return some.count
    }

    // MARK: Limits

    /// Throws if one command may not read all members of these keys.
    func check(reading keys: [RecordID?], advice: String) throws(ErrorReply) {
        let bytes = keys.compactMap(\.self).reduce(0) {
            $0 + members[$1].bytes + memberCount(of: $1) * KeyspaceLimits.elementBytes
        }
        guard bytes > KeyspaceLimits.readBytes else { return }
        throw ErrorReply(
            "ERR one command reads at most \(KeyspaceLimits.readBytes >> 20) MiB, with "
                + "\(KeyspaceLimits.elementBytes) bytes more for each member; \(advice)"
        )
    }

    /// Throws if one write may not copy the members of these keys.
    func check(copying keys: [RecordID?]) throws(ErrorReply) {
        let (count, bytes) = keys.compactMap(\.self).reduce((0, 0)) {
            ($0.0 + memberCount(of: $1), $0.1 + members[$1].bytes)
        }
        guard count > KeyspaceLimits.keysPerCall || bytes > KeyspaceLimits.valueBytes else {
            return
        }
        throw ErrorReply(
            "ERR one write copies at most \(KeyspaceLimits.keysPerCall) members with "
                + "\(KeyspaceLimits.valueBytes) bytes; read and add them in pages"
        )
    }
}
