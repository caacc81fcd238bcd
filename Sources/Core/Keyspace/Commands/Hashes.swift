// The commands on hashes, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Hashes {
    static let commands: [RedisCommand] = [
        setter("HSET key <field value>...", "Sets fields, and returns how many are new.", hset),
        setter("HMSET key <field value>...", "Sets fields.", hset),
        setter("HSETNX key field value", "Sets a field if it does not exist.", hsetnx),
        .init(
            "HGET key field",
            "Returns the value of a field.",
            [.fast],
            price: .fields,
            read: hget
        ),
        .init(
            "HMGET key field...",
            "Returns the value of each given field.",
            [.fast],
            price: .fields,
            read: hmget
        ),
        .init(
            "HGETALL key",
            "Returns all fields with their values.",
            price: .members,
            read: hgetall
        ),
        .init("HKEYS key", "Returns all fields.", price: .members + .fieldParts(), read: hkeys),
        .init("HVALS key", "Returns all values.", price: .members + .fieldParts(), read: hvals),
        .init(
            "HDEL key field...",
            "Removes fields, and returns how many existed.",
            [.fast],
            price: .remove,
            write: hdel
        ),
        .quickRead("HLEN key", "Returns the number of fields.", hlen),
        .quickRead("HEXISTS key field", "Returns whether a field exists.", hexists),
        .quickRead("HSTRLEN key field", "Returns the length of a field's value in bytes.", hstrlen),
        .init(
            "HINCRBY key field increment",
            "Adds to the number in a field.",
            [.grows, .fast],
            price: .integerSum(inField: true),
            write: hincrby
        ),
        .init(
            "HINCRBYFLOAT key field increment",
            "Adds a fraction to the number in a field.",
            [.grows, .fast],
            differs: Numbers.precision,
            price: .decimalSum(inField: true),
            write: hincrbyfloat
        ),
        .init(
            "HRANDFIELD key [count [WITHVALUES]]",
            "Returns any fields.",
            [.random],
            differs: Sets.choice + " In RESP3 too the reply is a flat array.",
            price: .draws + .fieldParts(areDrawn: true),
            read: hrandfield
        ),
        .init(
            "HSCAN key cursor [MATCH pattern] [COUNT count]",
            "Returns a page of fields with their values, and the next cursor.",
            [.scans],
            price: .memberPage,
            read: hscan
        ),
    ]

    private static func setter(
        _ syntax: String,
        _ summary: String,
        _ write: @escaping RedisCommand.Write
    ) -> RedisCommand {
        .init(syntax, summary, [.grows, .fast], price: .put(hasValues: true), write: write)
    }

    private static func hash(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RecordID? {
        try keyspace.collection(keyspace.find(call.key(1)), .hash)
    }

    private static func value(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply)
        -> ArraySlice<UInt8>?
    {
        keyspace.value(of: keyspace.member(call[2], of: try hash(keyspace, call)))
    }

    private static func fields(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> [RecordID]
    {
        let hash = try hash(keyspace, call)
        try keyspace.check(reading: [hash], advice: "use HSCAN")
        return keyspace.members(of: hash)
    }

    /// Sets the field in the second argument.
    private static func set(_ value: ArraySlice<UInt8>, _ keyspace: inout Keyspace, _ call: Call)
        throws(ErrorReply)
    {
        let entry = keyspace.entry(call.key(1))
        try keyspace.checkRoom(for: [call[2]], in: entry.record)
        keyspace.put(call[2], value, in: keyspace.open(entry, .hash))
    }

    static func hset(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.count.isMultiple(of: 2) else { throw .arity(call.command.name) }
        let (entry, positions) = (
            keyspace.entry(call.key(1)), stride(from: 2, to: call.count, by: 2)
        )
        try keyspace.checkRoom(
            for: positions.map { call[$0] },
            in: try keyspace.collection(entry.record, .hash)
        )
        let hash = keyspace.open(entry, .hash)
        let added = positions.count { keyspace.put(call[$0], call[$0 + 1], in: hash) }
        return call.command.name == "hset" ? .number(added) : .ok
    }

    static func hsetnx(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard try value(keyspace, call) == nil else { return .integer(0) }
        try set(call[3], &keyspace, call)
        return .integer(1)
    }

    static func hget(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .bulkOrNull(try value(keyspace, call))
    }

    static func hmget(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let hash = try hash(keyspace, call)
        return try .values(
            call.dropFirst(2).map { keyspace.value(of: keyspace.member($0, of: hash)) }
        )
    }

    static func hgetall(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .map(
            try fields(keyspace, call).map {
                RESPPair(
                    key: .bulk(keyspace.name(of: $0)),
                    value: .bulkOrNull(keyspace.value(of: $0))
                )
            }
        )
    }

    static func hkeys(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .array(try fields(keyspace, call).map { .bulk(keyspace.detachedName(of: $0)) })
    }

    static func hvals(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .array(
            try fields(keyspace, call).map {
                .bulkOrNull(keyspace.value(of: $0)?.detached(from: keyspace.records.payload($0)))
            }
        )
    }

    static func hdel(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(keyspace.remove(call.dropFirst(2), from: try hash(keyspace, call)))
    }

    static func hlen(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(keyspace.memberCount(of: try hash(keyspace, call)))
    }

    static func hexists(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .integer(try value(keyspace, call) == nil ? 0 : 1)
    }

    static func hstrlen(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(try value(keyspace, call)?.count ?? 0)
    }

    static func hincrby(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let increment = try call.integer(3)
        guard let old = DecimalText.parse(try value(keyspace, call) ?? Numbers.zero) else {
            throw ErrorReply("ERR hash value is not an integer")
        }
        let sum = try Numbers.sum(old, increment)
        try set(ArraySlice(String(sum).utf8), &keyspace, call)
        return .integer(sum)
    }

    static func hincrbyfloat(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply)
        -> RESPValue
    {
        guard let increment = DecimalNumber(call[3]) else { throw Numbers.notFloat }
        guard !increment.isInfinite else { throw ErrorReply("ERR value is NaN or Infinity") }
        guard let old = DecimalNumber(try value(keyspace, call) ?? Numbers.zero) else {
            throw ErrorReply("ERR hash value is not a float")
        }
        let sum = try old.text(adding: increment)
        try set(sum, &keyspace, call)
        return .bulk(sum)
    }

    static func hrandfield(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let count = call.count > 2 ? try call.integer(2) : 1
        guard call.count <= 3 || call.count == 4 && call.equals(3, "WITHVALUES") else {
            throw .syntax
        }
        let chosen = try Sets.choose(count, of: try hash(keyspace, call), keyspace, call)
        guard call.count > 2 else { return .bulkOrNull(chosen.first.map(keyspace.detachedName)) }
        guard call.count == 3 else {
            return try .values(chosen.flatMap { [keyspace.name(of: $0), keyspace.value(of: $0)] })
        }
        // Check the size before copying, and copy a name once however often it is drawn.
        _ = try RESPValue.values(chosen.map(keyspace.name))
        let names = Dictionary(
            uniqueKeysWithValues: Set(chosen).map { ($0, keyspace.detachedName(of: $0)) }
        )
        return try .values(chosen.map { names[$0] })
    }

    static func hscan(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try Scan.members(keyspace, call, .hash) {
            [.bulk(keyspace.name(of: $0)), .bulkOrNull(keyspace.value(of: $0))]
        }
    }
}
