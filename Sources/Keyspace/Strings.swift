// The commands on strings, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Strings {
    static let commands: [RedisCommand] = [
        .init("GET key", "Returns the value of a key.", [.fast], read: get),
        .init("MGET key...", "Returns the value of each given key.", [.fast, .splits], read: mget),
        .init("STRLEN key", "Returns the length of a key's value in bytes.", [.fast], read: strlen),
        .init(
            "SET key value [NX|XX] [GET] [\(expiry)|KEEPTTL]",
            "Sets the value of a key, optionally with an expiry or a condition.",
            [.grows],
            write: set
        ),
        .init(
            "SETEX key seconds value",
            "Sets the value of a key and its time to live in seconds.",
            [.grows],
            write: set
        ),
        .init(
            "PSETEX key milliseconds value",
            "Sets the value of a key and its time to live in milliseconds.",
            [.grows],
            write: set
        ),
        .init(
            "SETNX key value",
            "Sets the value of a key if the key does not exist.",
            [.grows, .fast],
            write: setnx
        ),
        .init(
            "GETEX key [\(expiry)|PERSIST]",
            "Returns the value of a key, and optionally sets or removes its expiry.",
            [.fast, .getsWithoutOptions],
            write: getex
        ),
        .init(
            "GETDEL key",
            "Returns the value of a key and deletes the key.",
            [.fast],
            write: getdel
        ),
        .init(
            "APPEND key value",
            "Appends to the value of a key, and returns the new length.",
            [.grows, .copiesValue],
            differs: "It takes time in proportion to the whole value.",
            write: append
        ),
        .init(
            "INCRBY key increment",
            "Adds to the number in a key, and returns the result.",
            [.grows, .fast],
            write: incrby
        ),
    ]

    private static let expiry =
        "EX seconds|PX milliseconds|EXAT unix-seconds|PXAT unix-milliseconds"

    static func get(_ keyspace: Keyspace, _ call: Call, _: MachineTime) -> RESPValue {
        .bulkOrNull(keyspace.value(of: keyspace.find(call[1])))
    }

    static func mget(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        let values = call.dropFirst().map { keyspace.value(of: keyspace.find($0)) }
        let bytes = values.reduce(0) { $0 + ($1?.count ?? 0) }
        guard bytes <= KeyspaceLimits.replyBytes else { throw .replyLimit }
        return .array(values.map(RESPValue.bulkOrNull))
    }

    static func strlen(_ keyspace: Keyspace, _ call: Call, _: MachineTime) -> RESPValue {
        .number(keyspace.value(of: keyspace.find(call[1]))?.count ?? 0)
    }

    static func set(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try SetValue(call).run(in: &keyspace)
    }

    static func setnx(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .integer(try set(&keyspace, call) == .ok ? 1 : 0)
    }

    static func getex(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        getex(&keyspace, call[1], try getexOptions(call))
    }

    static func getexOptions(_ call: Call) throws(ErrorReply) -> ExpiryChange {
        try call.expiryOptions(from: 2, "PERSIST", means: .clear) ?? .keep
    }

    static func getex(_ keyspace: inout Keyspace, _ key: ArraySlice<UInt8>, _ expiry: ExpiryChange)
        -> RESPValue
    {
        guard let record = keyspace.entry(key).record else { return .null }
        defer { keyspace.change(expiry, of: record) }
        return .bulkOrNull(keyspace.value(of: record))
    }

    static func getdel(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        getex(&keyspace, call[1], .to(.at(.zero)))
    }

    static func append(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(call[1])
        let old = keyspace.value(of: entry.record) ?? []
        try call.check(valueBytes: old.count + call[2].count)
        try keyspace.store(old + call[2], in: entry, .keep)
        return .number(old.count + call[2].count)
    }

    static func incrby(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let increment = try call.integer(2)
        let entry = keyspace.entry(call[1])
        let text = keyspace.value(of: entry.record) ?? ArraySlice("0".utf8)
        guard let old = DecimalText.parse(text) else { throw .notInteger }
        let (sum, overflow) = old.addingReportingOverflow(increment)
        guard !overflow else { throw ErrorReply("ERR increment or decrement would overflow") }
        try keyspace.store(ArraySlice(String(sum).utf8), in: entry, .keep)
        return .integer(sum)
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

    func run(in keyspace: inout Keyspace) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(key)
        let old = returnsOld ? keyspace.value(of: entry.record) : nil
        guard condition != (entry.record == nil ? .ifPresent : .ifAbsent) else {
            return .bulkOrNull(old)
        }
        try keyspace.store(value, in: entry, expiry)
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
