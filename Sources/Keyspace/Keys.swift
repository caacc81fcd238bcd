// The commands on keys of any type, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Keys {
    static let commands: [RedisCommand] = [
        .init("DEL key...", "Deletes keys, and returns how many existed.", [.splits], write: del),
        .init("UNLINK key...", "Deletes keys, exactly as DEL does.", [.fast, .splits], write: del),
        .init(
            "EXISTS key...",
            "Returns how many of the keys exist.",
            [.fast, .splits],
            read: exists
        ),
        .init("TYPE key", "Returns 'string' if a key exists, else 'none'.", [.fast], read: type),
        expire("EXPIRE key seconds", "after a number of seconds"),
        expire("PEXPIRE key milliseconds", "after a number of milliseconds"),
        expire("EXPIREAT key unix-seconds", "at a Unix time given in seconds"),
        expire("PEXPIREAT key unix-milliseconds", "at a Unix time given in milliseconds"),
        .init("PERSIST key", "Removes the expiry of a key.", [.fast], write: persist),
        .init("TTL key", "Returns the seconds until a key expires.", [.fast], read: ttl),
        .init("PTTL key", "Returns the milliseconds until a key expires.", [.fast], read: ttl),
        .init(
            "SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]",
            "Returns a page of keys and the cursor for the next page.",
            [.scansGroups],
            differs: """
                A page is from one shard group; on the cluster port only from groups that the node \
                leads. COUNT is capped at \(KeyspaceLimits.scanKeys), and a pattern has at most \
                \(KeyspaceLimits.patternBytes) bytes. No key is returned twice.
                """,
            read: scan
        ),
        .init(
            "DBSIZE",
            "Returns the number of keys, not counting sessions.",
            [.fast, .sumsGroups],
            differs:
                "The cluster port counts the groups that the node leads, the standalone port all.",
            read: { keyspace, _, _ in .number(keyspace.index.count) }
        ),
    ]

    private static func expire(_ syntax: String, _ when: String) -> RedisCommand {
        .init("\(syntax) [NX|XX|GT|LT]", "Sets a key to expire \(when).", [.fast], write: expire)
    }

    static func del(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        del(&keyspace, keys: call.dropFirst())
    }

    static func del(_ keyspace: inout Keyspace, keys: some Sequence<ArraySlice<UInt8>>) -> RESPValue
    {
        var removed: Int64 = 0
        for key in keys {
            guard let record = keyspace.entry(key).record else { continue }
            keyspace.remove(record)
            removed += 1
        }
        return .integer(removed)
    }

    static func exists(_ keyspace: Keyspace, _ call: Call, _: MachineTime) -> RESPValue {
        .number(call.dropFirst().count { keyspace.find($0) != nil })
    }

    static func type(_ keyspace: Keyspace, _ call: Call, _: MachineTime) -> RESPValue {
        .status(keyspace.find(call[1]) == nil ? "none" : "string")
    }

    static func expire(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        try SetExpiry(call).run(in: &keyspace)
    }

    static func persist(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        persist(&keyspace, key: call[1])
    }

    static func persist(_ keyspace: inout Keyspace, key: ArraySlice<UInt8>) -> RESPValue {
        guard let record = keyspace.entry(key).record, keyspace.records.deadline(record) != nil
        else { return .integer(0) }
        keyspace.change(.clear, of: record)
        return .integer(1)
    }

    static func ttl(_ keyspace: Keyspace, _ call: Call, _ now: MachineTime) -> RESPValue {
        guard let record = keyspace.find(call[1]) else { return .integer(-2) }
        guard let deadline = keyspace.records.deadline(record) else { return .integer(-1) }
        // At most `Int64.max`, so rounding to the nearest second cannot overflow.
        let left = deadline.duration(since: now).count
        return .number(call.command.name == "ttl" ? (left + 500) / 1_000 : left)
    }

    /// Returns the next position in this group, and the keys. The position is the low half of the
    /// cursor; the RESP layer keeps the group in the high half.
    static func scan(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        var (count, isAnyType) = (10, true)
        var pattern: GlobPattern?
        for index in stride(from: 2, to: call.count, by: 2) {
            guard index + 1 < call.count else { throw .syntax }
            if call.equals(index, "MATCH") {
                guard call[index + 1].count <= KeyspaceLimits.patternBytes else {
                    throw ErrorReply(
                        "ERR the pattern has more than \(KeyspaceLimits.patternBytes) bytes"
                    )
                }
                pattern = GlobPattern(call[index + 1])
            } else if call.equals(index, "COUNT") {
                count = min(Int(clamping: try call.integer(index + 1)), KeyspaceLimits.scanKeys)
                guard count >= 1 else { throw .syntax }
            } else if call.equals(index, "TYPE") {
                isAnyType = call.equals(index + 1, "STRING")
            } else {
                throw .syntax
            }
        }
        let cursor = UInt64(String(decoding: call[1], as: UTF8.self)) ?? 0
        let page = keyspace.scan(from: UInt32(truncatingIfNeeded: cursor), count: count)
        let keys = page.keys.filter { isAnyType && pattern?.matches($0) != false }
        return .array([.text("\(page.next)"), .array(keys.map(RESPValue.bulk))])
    }
}

extension Keyspace {
    /// Returns about `count` keys, in the order of their bit-reversed hashes (see `HashIndex`), and
    /// the position of the next page: 0 after the last. A page ends at the end of a bucket, so it
    /// may have more keys, or none.
    func scan(from start: UInt32, count: Int) -> (keys: [ArraySlice<UInt8>], next: UInt32) {
        var position = start
        var keys: [ArraySlice<UInt8>] = []
        // As in Redis, visit at most ten buckets per requested key, so that a sparse table cannot
        // stall other requests.
        for _ in 0..<count * 10 {
            let step = index.scan(from: position)
            for entry in step.entries where !isExpired(entry.record) {
                keys.append(ValueLayout.key(of: records.payload(entry.record)))
            }
            position = step.next
            if position == 0 || keys.count >= count { break }
        }
        return (keys, position)
    }
}

/// EXPIRE or one of its three variants, with its options.
package struct SetExpiry: Equatable, Sendable {
    /// No expiry counts as infinitely late.
    package enum Condition: UInt8, Sendable {
        case always = 0
        /// NX.
        case ifPersistent = 1
        /// XX.
        case ifExpiring = 2
        /// GT, with or without XX.
        case ifLater = 3
        /// LT.
        case ifEarlier = 4
        /// XX LT.
        case ifExpiringAndEarlier = 5
    }

    package var key: ArraySlice<UInt8>
    package var time: ExpiryTime
    package var condition = Condition.always

    func run(in keyspace: inout Keyspace) -> RESPValue {
        guard let record = keyspace.entry(key).record else { return .integer(0) }
        let (new, old) = (time.resolved(at: keyspace.time), keyspace.records.deadline(record))
        let isAllowed =
            switch condition {
            case .always: true
            case .ifPersistent: old == nil
            case .ifExpiring: old != nil
            case .ifLater: old.map { new > $0 } ?? false
            case .ifEarlier: old.map { new < $0 } ?? true
            case .ifExpiringAndEarlier: old.map { new < $0 } ?? false
            }
        if isAllowed { keyspace.change(.to(time), of: record) }
        return .integer(isAllowed ? 1 : 0)
    }
}

extension SetExpiry {
    init(_ call: Call) throws(ErrorReply) {
        _ = try call.integer(2)
        func has(_ option: StaticString) -> Bool {
            (3..<call.count).contains { call.equals($0, option) }
        }
        for index in 3..<call.count
        where !["NX", "XX", "GT", "LT"].contains(where: { call.equals(index, $0) }) {
            let option = String(
                decoding: call[index].prefix(ErrorReply.excerptBytesMax),
                as: UTF8.self
            )
            throw ErrorReply("ERR Unsupported option \(option)")
        }
        switch (has("NX"), has("XX"), has("GT"), has("LT")) {
        case (true, false, false, false): condition = .ifPersistent
        case (true, _, _, _):
            throw ErrorReply("ERR NX and XX, GT or LT options at the same time are not compatible")
        case (_, _, true, true):
            throw ErrorReply("ERR GT and LT options at the same time are not compatible")
        case (_, _, true, _): condition = .ifLater
        case (_, let xx, _, true): condition = xx ? .ifExpiringAndEarlier : .ifEarlier
        case (_, let xx, _, _): condition = xx ? .ifExpiring : .always
        }
        let unit: ExpiryUnit =
            switch call.command.name {
            case "expire": .ex
            case "pexpire": .px
            case "expireat": .exat
            default: .pxat
            }
        (key, time) = (call[1], try call.expiry(2, unit, mustBePositive: false))
    }
}
