// The commands on keys of any type, with the checks and error texts of Redis 7.0.

import HoldfastWire

enum Keys {
    static let commands: [RedisCommand] = [
        .init(
            "DEL key...",
            "Deletes keys, and returns how many existed.",
            [.splits],
            price: .delete,
            write: del
        ),
        .init(
            "UNLINK key...",
            "Deletes keys, exactly as DEL does.",
            [.fast, .splits],
            price: .delete,
            write: del
        ),
        .init(
            "EXISTS key...",
            "Returns how many of the keys exist.",
            [.fast, .splits],
            price: .lookup,
            read: exists
        ),
        .quickRead("TYPE key", "Returns 'string', 'hash', 'set', 'list' or 'none'.", type),
        .init(
            "MEMORY USAGE key [SAMPLES count]",
            "Returns the bytes that a key takes, as `used_memory` counts them.",
            differs: "It counts all members, whatever SAMPLES says.",
            price: .lookup,
            read: memoryUsage
        ),
        expire("EXPIRE key seconds", "after a number of seconds", .timeout(milliseconds: 1_000)),
        expire(
            "PEXPIRE key milliseconds",
            "after a number of milliseconds",
            .timeout(milliseconds: 1)
        ),
        expire("EXPIREAT key unix-seconds", "at a Unix time given in seconds"),
        expire("PEXPIREAT key unix-milliseconds", "at a Unix time given in milliseconds"),
        .init(
            "PERSIST key",
            "Removes the expiry of a key.",
            [.fast, .renews],
            price: .expiry,
            write: persist
        ),
        deadline("TTL key", "Returns the seconds until a key expires."),
        deadline("PTTL key", "Returns the milliseconds until a key expires."),
        deadline("EXPIRETIME key", "Returns when a key expires, in Unix seconds."),
        deadline("PEXPIRETIME key", "Returns when a key expires, in Unix milliseconds."),
        .init(
            "TOUCH key...",
            "Returns how many of the keys exist, as EXISTS does.",
            [.fast, .splits],
            price: .lookup,
            read: exists
        ),
        .init(
            "RENAME key newkey",
            "Gives a key another name, and deletes the key that had it.",
            price: .move,
            write: rename
        ),
        .init(
            "RENAMENX key newkey",
            "Gives a key another name, if no key has it.",
            [.fast],
            price: .move,
            write: rename
        ),
        .init(
            "COPY source destination [DB database] [REPLACE]",
            "Copies a key with its expiry.",
            [.grows],
            differs: "The database must be the selected one. \(Sets.copyLimit)",
            price: .copy,
            write: copy
        ),
        .init(
            "SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]",
            "Returns a page of keys and the cursor for the next page.",
            [.wholeDatabase],
            handling: .page,
            differs: """
                A page is from one shard group. COUNT is capped at \(KeyspaceLimits.scanKeys), \
                and a pattern has at most \(KeyspaceLimits.patternBytes) bytes. No key is \
                returned twice.
                """,
            price: .keyPage,
            read: scan
        ),
        .init(
            "KEYS pattern",
            "Returns all keys that match a pattern.",
            [.wholeDatabase],
            handling: .allPages,
            differs:
                "It is a whole SCAN, so it blocks no other client, and may miss a key that is "
                + "renamed meanwhile.",
            // `Join` turns it into calls of SCAN.
            price: .lookup,
            read: { _, _ throws(ErrorReply) in throw .syntax }
        ),
        .init(
            "RANDOMKEY",
            "Returns any key.",
            [.wholeDatabase, .random],
            price: .anyKey,
            read: randomkey
        ),
        .init(
            "DBSIZE",
            "Returns the number of keys, not counting sessions.",
            [.fast, .wholeDatabase],
            handling: .count,
            price: .lookup,
            read: { keyspace, call in .number(keyspace.databases[Int(call.database)].index.count)
            }
        ),
        .init(
            "FLUSHDB [ASYNC|SYNC]",
            "Deletes all keys of the database, and no session.",
            [.wholeDatabase],
            price: .flush,
            write: flush
        ),
        .init(
            "FLUSHALL [ASYNC|SYNC]",
            "Deletes all keys of the application's databases, and no session.",
            [.wholeDatabase],
            handling: .allDatabases,
            price: .flush,
            write: flush
        ),
    ]

    private static func deadline(_ syntax: String, _ summary: String) -> RedisCommand {
        .init(syntax, summary, [.fast, .readsDeadline], price: .lookup, readAt: ttl)
    }

    private static func expire(
        _ syntax: String,
        _ when: String,
        _ handling: RedisCommand.Handling = .plain
    ) -> RedisCommand {
        .init(
            "\(syntax) [NX|XX|GT|LT]",
            "Sets a key to expire \(when).",
            [.fast, .renews, .readsDeadline],
            handling: handling,
            price: .expiry,
            write: expire
        )
    }

    static func del(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        del(&keyspace, keys: call.keys)
    }

    static func del(_ keyspace: inout Keyspace, keys: [DatabaseKey]) -> RESPValue {
        var removed: Int64 = 0
        for key in keys {
            guard let record = keyspace.entry(key).record else { continue }
            keyspace.delete(record)
            removed += 1
        }
        return .integer(removed)
    }

    static func exists(_ keyspace: Keyspace, _ call: Call) -> RESPValue {
        .number(call.keys.count { keyspace.find($0) != nil })
    }

    static func type(_ keyspace: Keyspace, _ call: Call) -> RESPValue {
        .status(keyspace.find(call.key(1)).map { keyspace.records.kind($0).typeName } ?? "none")
    }

    static func memoryUsage(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        if call.count > 3 {
            guard call.count == 5, call.equals(3, "SAMPLES"), try call.integer(4) >= 0 else {
                throw .syntax
            }
        }
        return keyspace.find(call.key(2)).map { .number(keyspace.memoryBytes(of: $0)) } ?? .null
    }

    static func expire(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let expire = try SetExpiry(call)
        defer { keyspace.markIfLogout(call.key(1), .to(expire.time)) }
        return expire.run(in: &keyspace, call.database)
    }

    static func persist(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        persist(&keyspace, key: call.key(1))
    }

    static func persist(_ keyspace: inout Keyspace, key: DatabaseKey) -> RESPValue {
        guard let record = keyspace.entry(key).record, keyspace.records.deadline(record) != nil
        else { return .integer(0) }
        keyspace.change(.clear, of: record)
        return .integer(1)
    }

    /// TTL, PTTL, EXPIRETIME and PEXPIRETIME.
    static func ttl(_ keyspace: Keyspace, _ call: Call, _ now: MachineTime) -> RESPValue {
        guard let record = keyspace.find(call.key(1)) else { return .integer(-2) }
        guard let deadline = keyspace.records.deadline(record) else { return .integer(-1) }
        // At most `Int64.max`, so rounding to the nearest second cannot overflow.
        let left =
            call.command.name.hasSuffix("ttl")
            ? deadline.duration(since: now).count
            : keyspace.dateOffset.date(of: deadline).millisecondsSince1970
        return .number(call.command.name.hasPrefix("p") ? left : (left + 500) / 1_000)
    }

    static func rename(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard let record = keyspace.entry(call.key(1)).record else {
            throw ErrorReply("ERR no such key")
        }
        let (target, replaces) = (keyspace.entry(call.key(2)), call.command.name == "rename")
        guard target.record != record, replaces || target.record == nil else {
            return replaces ? .ok : .integer(0)
        }
        keyspace.move(record, to: target, deadline: keyspace.records.deadline(record))
        keyspace.noteRename(of: call.key(1), to: target.key)
        if !replaces { keyspace.claim(target.key) }
        keyspace.notify("rename_from", call.key(1))
        keyspace.notify("rename_to", call.key(2))
        return replaces ? .ok : .integer(1)
    }

    static func copy(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        var (replaces, index) = (false, 3)
        while index < call.count {
            if call.equals(index, "REPLACE") {
                replaces = true
            } else {
                guard call.equals(index, "DB"), index + 1 < call.count else { throw .syntax }
                index += 1
                guard try call.integer(index) == call.database else {
                    throw ErrorReply(
                        "ERR Copying to another database is not allowed in cluster mode"
                    )
                }
            }
            index += 1
        }
        guard call[1] != call[2] else {
            throw ErrorReply("ERR source and destination objects are the same")
        }
        guard let source = keyspace.entry(call.key(1)).record else { return .integer(0) }
        var target = keyspace.entry(call.key(2))
        guard replaces || target.record == nil else { return .integer(0) }
        try keyspace.check(copying: [source])
        if let replaced = target.record.take() { keyspace.remove(replaced) }
        let kind = keyspace.records.kind(source)
        let payload = keyspace.payload(
            kind.isString ? .string : kind,
            target.key,
            keyspace.value(of: source) ?? []
        )
        let copy = keyspace.insert(payload, target, deadline: keyspace.records.deadline(source))
        for member in keyspace.members(of: source) {
            keyspace.put(keyspace.name(of: member), keyspace.value(of: member) ?? [], in: copy)
        }
        keyspace.notify("copy_to", target.key)
        return .integer(1)
    }

    static func scan(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let scan = try Scan(call, cursorAt: 1)
        let type = scan.type.map {
            String(decoding: call[$0].prefix(16), as: UTF8.self).lowercased()
        }
        return scan.page(of: keyspace.databases[Int(call.database)].index, in: keyspace) {
            type == nil || type == keyspace.records.kind($0).typeName
                ? [.bulk(keyspace.detachedName(of: $0))] : []
        }
    }

    static func randomkey(_ keyspace: Keyspace, _ call: Call) -> RESPValue {
        let index = keyspace.databases[Int(call.database)].index
        for step in 0..<min(index.bucketCount, KeyspaceLimits.scanKeys) {
            let bucket = index.bucket((Int(call.seed) + step) % index.bucketCount)
            let live = bucket.filter { !keyspace.isExpired($0.record) }
            if !live.isEmpty {
                let chosen = live[Int(call.seed >> 16) % live.count]
                return .bulk(keyspace.detachedName(of: chosen.record))
            }
        }
        return .null
    }

    static func flush(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard
            call.count == 1
                || call.count == 2 && (call.equals(1, "ASYNC") || call.equals(1, "SYNC"))
        else { throw .syntax }
        let all = Array(0..<UInt8(Database.selectable))
        for database in call.command.handling == .allDatabases ? all : [call.database] {
            keyspace.flush(database)
            // A repeat of the import would bring the keys back.
            keyspace.endImport(database)
        }
        return .ok
    }
}

extension RecordKind {
    fileprivate var typeName: String {
        switch self {
        case .hash: "hash"
        case .set: "set"
        case .list: "list"
        default: "string"
        }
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

    func run(in keyspace: inout Keyspace, _ database: UInt8) -> RESPValue {
        guard let record = keyspace.entry(DatabaseKey(key, in: database)).record else {
            return .integer(0)
        }
        let (new, old) = (time.resolved(in: keyspace), keyspace.records.deadline(record))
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
