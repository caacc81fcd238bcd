// The commands on sets, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Sets {
    static let commands: [RedisCommand] =
        [
            .init(
                "SADD key member...",
                "Adds members, and returns how many are new.",
                [.grows, .fast],
                price: .put(hasValues: false),
                write: sadd
            ),
            .init(
                "SREM key member...",
                "Removes members, and returns how many existed.",
                [.fast],
                price: .remove,
                write: srem
            ),
            combination("SMEMBERS key", "Returns all members."),
            .quickRead("SCARD key", "Returns the number of members.", scard),
            .quickRead("SISMEMBER key member", "Returns whether a set has a member.", sismember),
            .init(
                "SMISMEMBER key member...",
                "Returns that for each given member.",
                [.fast],
                price: .lookupEach,
                read: sismember
            ),
            .init(
                "SMOVE source destination member",
                "Moves a member to another set.",
                [.fast, .grows],
                price: .moveMember,
                write: smove
            ),
            .init(
                "SPOP key [count]",
                "Removes and returns any members.",
                [.fast, .random],
                differs: choice,
                price: .pop,
                write: spop
            ),
            .init(
                "SRANDMEMBER key [count]",
                "Returns any members.",
                [.random],
                differs: choice,
                price: .draws,
                read: srandmember
            ),
            .init(
                "SSCAN key cursor [MATCH pattern] [COUNT count]",
                "Returns a page of members and the next cursor.",
                [.scans],
                price: .memberPage,
                read: sscan
            ),
            combination("SUNION key...", "Returns the members that any of the sets has."),
            combination("SINTER key...", "Returns the members that all sets have."),
            combination("SDIFF key...", "Returns the members that only the first set has."),
        ]
        + ["SUNION", "SINTER", "SDIFF"].map {
            .init(
                "\($0)STORE destination key...",
                "Stores the result of \($0).",
                [.grows],
                differs: copyLimit,
                price: .combine,
                write: store
            )
        }

    private static func combination(_ syntax: String, _ summary: String) -> RedisCommand {
        .init(syntax, summary, price: .members, read: combine)
    }

    static let choice =
        "The count is at most \(KeyspaceLimits.keysPerCall), and the choice is not uniform."
    static let copyLimit = "It reads at most \(KeyspaceLimits.keysPerCall) members."

    private static func set(_ keyspace: Keyspace, _ key: DatabaseKey) throws(ErrorReply)
        -> RecordID?
    {
        try keyspace.collection(keyspace.find(key), .set)
    }

    /// Adds members, and returns how many are new. Without a new one the key keeps its version.
    private static func add(
        _ names: [ArraySlice<UInt8>],
        to key: DatabaseKey,
        _ keyspace: inout Keyspace
    ) throws(ErrorReply) -> Int {
        let old = try set(keyspace, key)
        let new = names.filter { keyspace.member($0, of: old) == nil }
        guard !new.isEmpty else { return 0 }
        try keyspace.checkRoom(for: new, in: old)
        let set = keyspace.open(keyspace.entry(key), .set)
        return new.count { keyspace.put($0, in: set) }
    }

    static func sadd(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(try add(Array(call.dropFirst(2)), to: call.key(1), &keyspace))
    }

    static func srem(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(keyspace.remove(call.dropFirst(2), from: try set(keyspace, call.key(1))))
    }

    static func scard(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(keyspace.memberCount(of: try set(keyspace, call.key(1))))
    }

    static func sismember(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let set = try set(keyspace, call.key(1))
        let found = call.dropFirst(2).map {
            RESPValue.integer(keyspace.member($0, of: set) == nil ? 0 : 1)
        }
        return call.command.name == "sismember" ? found[0] : .array(found)
    }

    static func smove(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard let source = try set(keyspace, call.key(1)) else { return .integer(0) }
        let target = try set(keyspace, call.key(2))
        guard keyspace.member(call[3], of: source) != nil else { return .integer(0) }
        guard source != target else { return .integer(1) }
        _ = try add([call[3]], to: call.key(2), &keyspace)
        return .number(keyspace.remove([call[3]], from: source))
    }

    /// Returns members by the call's seed. A negative count allows repeats.
    static func choose(_ count: Int64, of owner: RecordID?, _ keyspace: Keyspace, _ call: Call)
        throws(ErrorReply) -> [RecordID]
    {
        let size = keyspace.memberCount(of: owner)
        guard size > 0 else { return [] }
        let wanted = Int(clamping: count < 0 ? count.magnitude : min(count.magnitude, UInt64(size)))
        guard wanted <= KeyspaceLimits.keysPerCall else {
            throw ErrorReply(
                "ERR value is out of range, must be at most \(KeyspaceLimits.keysPerCall)"
            )
        }
        // Neighbors from a random position on. A few more than needed give small sets a fair draw.
        var pool = keyspace.members(of: owner, from: call.seed, limit: wanted + 32)
        return (0..<wanted).map { draw in
            let index = Int(
                DigestFunction.mix(UInt64(call.seed), UInt64(draw)) % UInt64(pool.count)
            )
            guard count > 0 else { return pool[index] }
            pool.swapAt(index, pool.count - 1)
            return pool.removeLast()
        }
    }

    static func spop(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.count <= 3 else { throw .syntax }
        guard let count = call.count == 3 ? DecimalText.parse(call[2]) : 1, count >= 0 else {
            throw ErrorReply("ERR value is out of range, must be positive")
        }
        let set = try set(keyspace, call.key(1))
        let names = try choose(count, of: set, keyspace, call).map(keyspace.name)
        _ = try RESPValue.values(names)
        keyspace.remove(names, from: set)
        return call.count == 3 ? .set(names.map(RESPValue.bulk)) : .bulkOrNull(names.first)
    }

    static func srandmember(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.count <= 3 else { throw .syntax }
        let count = call.count == 3 ? try call.integer(2) : 1
        let names = try choose(count, of: try set(keyspace, call.key(1)), keyspace, call).map(
            keyspace.name
        )
        return call.count == 3 ? try .values(names) : .bulkOrNull(names.first)
    }

    static func sscan(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try Scan.members(keyspace, call, .set) { [.bulk(keyspace.name(of: $0))] }
    }

    /// SMEMBERS, SUNION, SINTER and SDIFF.
    static func combine(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let sets = try call.keys.map { key throws(ErrorReply) in try set(keyspace, key) }
        try keyspace.check(reading: sets, advice: "use SSCAN")
        return .set(combined(sets, keyspace, call).map(RESPValue.bulk))
    }

    static func store(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let sets = try call.keys.dropFirst().map { key throws(ErrorReply) in try set(keyspace, key)
        }
        try keyspace.check(copying: sets)
        let names = combined(sets, keyspace, call)
        if let old = keyspace.entry(call.key(1)).record {
            if names.isEmpty { keyspace.delete(old) } else { keyspace.remove(old) }
        }
        return .number(try add(names, to: call.key(1), &keyspace))
    }

    /// Visits each member of each set at most once, and hashes none: the indexes have the hashes.
    private static func combined(_ sets: [RecordID?], _ keyspace: Keyspace, _ call: Call)
        -> [ArraySlice<UInt8>]
    {
        func has(_ index: HashIndex, _ member: HashIndex.Entry) -> Bool {
            keyspace.member(keyspace.name(of: member.record), hash: member.hash, in: index) != nil
        }
        var found: [HashIndex.Entry] = []
        if sets.count == 1 {
            found = keyspace.entries(of: sets[0])
        } else if call.command.name.hasPrefix("sinter") {
            let smallest =
                sets.min { keyspace.memberCount(of: $0) < keyspace.memberCount(of: $1) } ?? nil
            let indexes = sets.compactMap { $0.map { keyspace.members[$0].index } }
            found = keyspace.entries(of: smallest).filter { member in
                indexes.allSatisfy { has($0, member) }
            }
        } else {
            let isUnion = call.command.name.hasPrefix("sunion")
            var seen = HashIndex()
            // The first set of a difference comes last: what is new then, only that set has.
            for position in isUnion ? Array(sets.indices) : Array(sets.indices.dropFirst()) + [0] {
                for member in keyspace.entries(of: sets[position]) where !has(seen, member) {
                    seen.insert(member.record, hash: member.hash)
                    if isUnion || position == 0 { found.append(member) }
                }
            }
        }
        return found.map { keyspace.name(of: $0.record) }
    }
}
