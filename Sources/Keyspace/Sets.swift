// The commands on sets, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Sets {
    static let commands: [RedisCommand] =
        [
            .init(
                "SADD key member...",
                "Adds members, and returns how many are new.",
                [.grows, .fast],
                write: sadd
            ),
            .init(
                "SREM key member...",
                "Removes members, and returns how many existed.",
                [.fast],
                write: srem
            ),
            .init("SMEMBERS key", "Returns all members.", [.bulk], read: combine),
            .init("SCARD key", "Returns the number of members.", [.fast], read: scard),
            .init(
                "SISMEMBER key member",
                "Returns whether a set has a member.",
                [.fast],
                read: sismember
            ),
            .init(
                "SMISMEMBER key member...",
                "Returns that for each given member.",
                [.fast],
                read: sismember
            ),
            .init(
                "SMOVE source destination member",
                "Moves a member to another set.",
                [.fast, .grows],
                write: smove
            ),
            .init(
                "SPOP key [count]",
                "Removes and returns any members.",
                [.fast, .random],
                differs: choice,
                write: spop
            ),
            .init(
                "SRANDMEMBER key [count]",
                "Returns any members.",
                [.random],
                differs: choice,
                read: srandmember
            ),
            .init(
                "SSCAN key cursor [MATCH pattern] [COUNT count]",
                "Returns a page of members and the next cursor.",
                [.scans],
                read: sscan
            ),
            .init(
                "SUNION key...",
                "Returns the members that any of the sets has.",
                [.bulk],
                read: combine
            ),
            .init(
                "SINTER key...",
                "Returns the members that all sets have.",
                [.bulk],
                read: combine
            ),
            .init(
                "SDIFF key...",
                "Returns the members that only the first set has.",
                [.bulk],
                read: combine
            ),
        ]
        + ["SUNION", "SINTER", "SDIFF"].map {
            .init(
                "\($0)STORE destination key...",
                "Stores the result of \($0).",
                [.grows, .bulk],
                differs: copyLimit,
                write: store
            )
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

    static func scard(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        .number(keyspace.memberCount(of: try set(keyspace, call.key(1))))
    }

    static func sismember(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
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

    static func srandmember(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        guard call.count <= 3 else { throw .syntax }
        let count = call.count == 3 ? try call.integer(2) : 1
        let names = try choose(count, of: try set(keyspace, call.key(1)), keyspace, call).map(
            keyspace.name
        )
        return call.count == 3 ? try .values(names) : .bulkOrNull(names.first)
    }

    static func sscan(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        try Scan.members(keyspace, call, .set) { [.bulk(keyspace.name(of: $0))] }
    }

    /// SMEMBERS, SUNION, SINTER and SDIFF.
    static func combine(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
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

    /// Visits each member of each set at most once.
    private static func combined(_ sets: [RecordID?], _ keyspace: Keyspace, _ call: Call)
        -> [ArraySlice<UInt8>]
    {
        func names(_ set: RecordID?) -> [ArraySlice<UInt8>] {
            keyspace.members(of: set).map(keyspace.name)
        }
        guard sets.count > 1 else { return names(sets[0]) }
        if call.command.name.hasPrefix("sinter") {
            let smallest =
                sets.min { keyspace.memberCount(of: $0) < keyspace.memberCount(of: $1) } ?? nil
            return names(smallest).filter { name in
                sets.allSatisfy { keyspace.member(name, of: $0) != nil }
            }
        }
        let isUnion = call.command.name.hasPrefix("sunion")
        var seen = Set(isUnion ? [] : sets.dropFirst().flatMap(names))
        return (isUnion ? sets : [sets[0]]).flatMap(names).filter { seen.insert($0).inserted }
    }
}
