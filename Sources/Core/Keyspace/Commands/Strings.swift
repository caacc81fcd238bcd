// The commands on strings, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Strings {
    static let commands: [RedisCommand] = [
        .init(
            "GET key",
            "Returns the value of a key.",
            [.fast, .loadsSession],
            handling: .lookup,
            price: .values,
            read: get
        ),
        .init(
            "MGET key...",
            "Returns the value of each given key.",
            [.fast, .splits],
            price: .values,
            read: mget
        ),
        .quickRead("STRLEN key", "Returns the length of a key's value in bytes.", strlen),
        .init(
            "SET key value [NX|XX] [GET] [\(expiry)|KEEPTTL]",
            "Sets the value of a key, optionally with an expiry or a condition.",
            [.grows, .locks],
            saves: 2,
            price: .oldValueIfAsked + .store(),
            write: set
        ),
        .init(
            "SETEX key seconds value",
            "Sets the value of a key and its time to live in seconds.",
            [.grows],
            saves: 3,
            price: .store(at: 2),
            write: set
        ),
        .init(
            "PSETEX key milliseconds value",
            "Sets the value of a key and its time to live in milliseconds.",
            [.grows],
            saves: 3,
            price: .store(at: 2),
            write: set
        ),
        .init(
            "SETNX key value",
            "Sets the value of a key if the key does not exist.",
            [.grows, .fast, .locks],
            price: .store(),
            write: setnx
        ),
        .init(
            "GETEX key [\(expiry)|PERSIST]",
            "Returns the value of a key, and optionally sets or removes its expiry.",
            [.fast, .getsWithoutOptions, .renews, .loadsSession],
            price: .oldValue + .expiry,
            write: getex
        ),
        .init(
            "GETDEL key",
            "Returns the value of a key and deletes the key.",
            [.fast],
            price: .oldValue + .expiry,
            write: getdel
        ),
        .init(
            "APPEND key value",
            "Appends to the value of a key, and returns the new length.",
            [.grows],
            differs: "It takes time in proportion to the whole value.",
            price: .rewrite { old, call in old + call[2].count },
            write: append
        ),
        .init(
            "GETSET key value",
            "Sets the value of a key, and returns the previous one.",
            [.grows, .fast],
            saves: 2,
            price: .oldValue + .store(),
            write: getset
        ),
        .init(
            "MSET <key value>...",
            "Sets the values of several keys at once.",
            [.grows],
            price: .store(),
            write: mset
        ),
        .init(
            "MSETNX <key value>...",
            "Sets the values of several keys if none of them exists.",
            [.grows],
            price: .store(),
            write: msetnx
        ),
        .init(
            "GETRANGE key start end",
            "Returns a part of a value.",
            price: .values + .range,
            read: getrange
        ),
        .init(
            "SUBSTR key start end",
            "Returns a part of a value, as GETRANGE does.",
            price: .values + .range,
            read: getrange
        ),
        .init(
            "SETRANGE key offset value",
            "Overwrites a part of a value, and returns the new length.",
            [.grows],
            price: .rewrite(setrangeLength),
            write: setrange
        ),
        increment("INCR key", "Adds 1 to the number in a key, and returns the result."),
        decrement("DECR key", "Subtracts 1 from the number in a key."),
        increment("INCRBY key increment", "Adds to the number in a key."),
        decrement("DECRBY key decrement", "Subtracts from the number in a key."),
        .init(
            "INCRBYFLOAT key increment",
            "Adds a fraction to the number in a key.",
            [.grows, .fast],
            differs: Numbers.precision,
            price: .decimalSum(),
            write: incrbyfloat
        ),
    ]

    private static func increment(_ syntax: String, _ summary: String) -> RedisCommand {
        .init(syntax, summary, [.grows, .fast], price: .integerSum(), write: incr)
    }

    private static func decrement(_ syntax: String, _ summary: String) -> RedisCommand {
        .init(syntax, summary, [.grows, .fast], price: .integerSum(subtracts: true), write: decr)
    }

    private static let expiry =
        "EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds"

    static func get(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        call[1].withUnsafeBytes {
            keyspace.string(named: $0, in: call.database)
        }
    }

    static func mget(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try .values(call.keys.map { (try? keyspace.string(of: keyspace.find($0))) ?? nil })
    }

    static func strlen(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(try keyspace.string(of: keyspace.find(call.key(1)))?.count ?? 0)
    }

    static func getrange(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (from, to) = (Int(try call.integer(2)), Int(try call.integer(3)))
        guard let record = keyspace.find(call.key(1)) else { return .bulk([]) }
        let value = try keyspace.string(of: record) ?? []
        let start = max(0, from < 0 ? from + value.count : from)
        let end = min(value.count - 1, max(0, to < 0 ? to + value.count : to))
        guard start <= end, from >= 0 || to >= 0 || from <= to else { return .bulk([]) }
        let part = value.dropFirst(start).prefix(end - start + 1)
        return .bulk(part.detached(from: keyspace.records.payload(record)))
    }

    static func set(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        var set = try SetValue(call)
        set.seenMark = call.seenMark
        return try set.run(in: &keyspace, call.database)
    }

    static func setnx(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .integer(try set(&keyspace, call) == .ok ? 1 : 0)
    }

    static func getset(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try SetValue(key: call[1], value: call[2], returnsOld: true).run(
            in: &keyspace,
            call.database
        )
    }

    static func mset(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        for index in call.keyPositions {
            keyspace.store(call[index + 1], in: keyspace.entry(call.key(index)), .clear)
        }
        return .ok
    }

    static func msetnx(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        guard call.keys.allSatisfy({ keyspace.find($0) == nil }) else { return .integer(0) }
        _ = mset(&keyspace, call)
        for key in call.keys { keyspace.claim(key) }
        return .integer(1)
    }

    static func getex(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let expiry = try getexOptions(call)
        defer { keyspace.markIfLogout(call.key(1), expiry) }
        return try getex(&keyspace, call.key(1), expiry)
    }

    static func getexOptions(_ call: Call) throws(ErrorReply) -> ExpiryChange {
        try call.expiryOptions(from: 2, "PERSIST", means: .clear) ?? .keep
    }

    static func getex(_ keyspace: inout Keyspace, _ key: DatabaseKey, _ expiry: ExpiryChange)
        throws(ErrorReply) -> RESPValue
    {
        guard let record = keyspace.entry(key).record else { return .null }
        let value = try keyspace.string(of: record)
        keyspace.change(expiry, of: record)
        return .bulkOrNull(value)
    }

    static func getdel(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try getex(&keyspace, call.key(1), .to(.at(.zero)))
    }

    static func append(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(call.key(1))
        let old = try keyspace.string(of: entry.record) ?? []
        try call.check(valueBytes: old.count + call[2].count)
        keyspace.store(old + call[2], in: entry, .keep)
        return .number(old.count + call[2].count)
    }

    private static func setrangeLength(_ old: Int, _ call: Call) -> Int {
        let offset = Int(clamping: (try? call.integer(2)) ?? 0)
        return max(old, min(offset, KeyspaceLimits.valueBytes) + call[3].count)
    }

    static func setrange(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let offset = Int(min(try call.integer(2), Int64(Int32.max)))
        guard offset >= 0 else { throw ErrorReply("ERR offset is out of range") }
        let entry = keyspace.entry(call.key(1))
        let old = try keyspace.string(of: entry.record) ?? []
        guard !call[3].isEmpty else { return .number(old.count) }
        let end = offset + call[3].count
        try call.check(valueBytes: end)
        var value = Array(old) + repeatElement(0, count: max(0, end - old.count))
        value.replaceSubrange(offset..<end, with: call[3])
        keyspace.store(value[...], in: entry, .keep)
        return .number(value.count)
    }

    static func incr(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try add(call.count == 2 ? 1 : try call.integer(2), &keyspace, call)
    }

    static func decr(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let decrement = call.count == 2 ? 1 : try call.integer(2)
        guard decrement != .min else { throw ErrorReply("ERR decrement would overflow") }
        return try add(-decrement, &keyspace, call)
    }

    private static func add(_ increment: Int64, _ keyspace: inout Keyspace, _ call: Call)
        throws(ErrorReply) -> RESPValue
    {
        let entry = keyspace.entry(call.key(1))
        guard let old = DecimalText.parse(try keyspace.string(of: entry.record) ?? Numbers.zero)
        else { throw .notInteger }
        let sum = try Numbers.sum(old, increment)
        keyspace.store(ArraySlice(String(sum).utf8), in: entry, .keep)
        return .integer(sum)
    }

    static func incrbyfloat(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply)
        -> RESPValue
    {
        let entry = keyspace.entry(call.key(1))
        guard let old = DecimalNumber(try keyspace.string(of: entry.record) ?? Numbers.zero),
            let increment = DecimalNumber(call[2])
        else { throw Numbers.notFloat }
        let sum = try old.text(adding: increment)
        keyspace.store(sum, in: entry, .keep)
        return .bulk(sum)
    }
}

extension RESPValue {
    /// An array of strings and nulls, unless it is too large.
    static func values(_ values: [ArraySlice<UInt8>?]) throws(ErrorReply) -> RESPValue {
        let bytes = values.reduce(0) { $0 + ($1?.count ?? 0) }
        guard bytes <= KeyspaceLimits.replyBytes else { throw .replyLimit }
        return .array(values.map(RESPValue.bulkOrNull))
    }
}

/// SET, SETEX, PSETEX or SETNX with its options.
package struct SetValue: Equatable, Sendable {
    package enum Condition: UInt8, Sendable {
        case always = 0
        case ifAbsent = 1
        case ifPresent = 2
    }

    package var key: ArraySlice<UInt8>
    package var value: ArraySlice<UInt8>
    package var expiry = ExpiryChange.clear
    package var condition = Condition.always
    /// Whether the reply is the previous value, whether or not the new one is stored.
    package var returnsOld = false
    var seenMark: MachineTime?

    func run(in keyspace: inout Keyspace, _ database: UInt8) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(DatabaseKey(key, in: database))
        let old = returnsOld ? try keyspace.string(of: entry.record) : nil
        guard condition != (entry.record == nil ? .ifPresent : .ifAbsent) else {
            return .bulkOrNull(old)
        }
        // An `OldCall` has not met the check in `apply`.
        if keyspace.records.isFull, entry.record.map(keyspace.records.kind)?.isString != true,
            keyspace.deadline(after: expiry, of: entry.record) ?? .latest > keyspace.time
        {
            throw .recordLimit
        }
        keyspace.save(self, in: entry)
        if condition == .ifAbsent { keyspace.claim(entry.key) }
        return returnsOld ? .bulkOrNull(old) : .ok
    }
}

extension SetValue {
    init(_ call: Call) throws(ErrorReply) {
        let name = call.command.name
        guard name == "set" || name == "setnx" else {
            let time = try call.expiry(2, name == "setex" ? .ex : .px)
            self.init(key: call[1], value: call[3], expiry: .to(time))
            return
        }
        self.init(
            key: call[1],
            value: call[2],
            condition: name == "set" ? .always : .ifAbsent
        )
        let change = try call.expiryOptions(from: 3, "KEEPTTL", means: .keep) { index in
            if call.equals(index, "NX"), condition != .ifPresent {
                condition = .ifAbsent
            } else if call.equals(index, "XX"), condition != .ifAbsent {
                condition = .ifPresent
            } else if call.equals(index, "GET") {
                returnsOld = true
            } else {
                return false
            }
            return true
        }
        expiry = change ?? .clear
    }
}

extension Call {
    /// Whether it creates a small key, as middlewares do to lock a session: one that expires within
    /// an hour, or whose name ends in "lock". Other lasting keys would use up the room for locks.
    package var takesLock: Bool {
        guard command.flags.contains(.locks), byteCount <= 512, let set = try? SetValue(self),
            set.condition == .ifAbsent
        else { return false }
        if case .to(.after(let time)) = set.expiry, time <= .seconds(3_600) { return true }
        return set.key.suffix(4).elementsEqual("lock".utf8) { $0 | 0x20 == $1 }
    }
}
