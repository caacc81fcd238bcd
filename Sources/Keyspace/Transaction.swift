// Runs several commands as one: those between MULTI and EXEC, or the writes of a script.
//
//     guards varint | (database u8 | key | version varint | deadline varint)...
//     | calls varint | call...
//
// As in Redis, a command that fails does not stop the others.

package import Bytes
package import HoldfastWire

/// What a key was when a client watched it, or a script used it.
package struct KeyGuard: Equatable, Sendable {
    package let key: DatabaseKey
    /// Zero if the key did not exist.
    let version: UInt64
    /// Zero if it had none. A change of the expiry keeps the version, so that it copies no value.
    let deadline: MachineTime

    var reply: RESPValue { .array([.number(version), .number(deadline.millisecondsSince1970)]) }
}

extension KeyGuard {
    /// Creates a guard from its element in the reply to the internal WATCH.
    package init?(_ key: DatabaseKey, reply: RESPValue) {
        guard case .array(let pair) = reply, pair.count == 2, case .integer(let version) = pair[0],
            case .integer(let deadline) = pair[1]
        else { return nil }
        self.init(
            // A copy: a slice would keep the whole request alive.
            key: DatabaseKey(Array(key.name)[...], in: key.database),
            version: UInt64(clamping: version),
            deadline: MachineTime(millisecondsSince1970: UInt64(clamping: deadline))
        )
    }
}

package struct Transaction: Equatable, Sendable {
    /// Nothing runs unless all hold.
    package private(set) var guards: [KeyGuard] = []
    package private(set) var calls: [Call] = []
    private var byteCount = 0

    package init() {}

    package var isWrite: Bool { calls.contains { $0.command.isWrite } }
    package var grows: Bool { calls.contains { $0.command.flags.contains(.grows) } }
    package var weight: Int { calls.reduce(1 + guards.count / 8) { $0 + $1.weight } }

    package mutating func add(_ condition: KeyGuard) throws(ErrorReply) {
        try reserve(condition.key.name.count, after: guards.count)
        guards.append(condition)
    }

    package mutating func add(_ call: Call) throws(ErrorReply) {
        // A read has met none of the limits that the log's decoder relies on.
        guard call.byteCount <= KeyspaceLimits.callBytes else { throw .largeTransaction }
        for argument in call where argument.count > KeyspaceLimits.keyBytes {
            try call.check(valueBytes: argument.count)
        }
        try reserve(call.byteCount, after: calls.count)
        calls.append(call)
    }

    /// Counts bytes toward the limit, if fewer than the most items precede them.
    package mutating func reserve(_ bytes: Int, after count: Int) throws(ErrorReply) {
        guard count < KeyspaceLimits.callsPerTransaction,
            byteCount + bytes <= KeyspaceLimits.transactionBytes
        else { throw .largeTransaction }
        byteCount += bytes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeCount(guards.count)
        for condition in guards {
            writer.write(condition.key.database)
            writer.writeLengthPrefixed(condition.key.name)
            writer.writeVarint(condition.version)
            writer.writeVarint(condition.deadline.millisecondsSince1970)
        }
        writer.writeCount(calls.count)
        for call in calls { call.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.readCount(limit: KeyspaceLimits.callsPerTransaction)) {
            let database = UInt8(try reader.readCount(limit: Database.selectable - 1))
            let key = DatabaseKey(
                try reader.readLengthPrefixed(limit: KeyspaceLimits.keyBytes),
                in: database
            )
            guards.append(
                KeyGuard(
                    key: key,
                    version: try reader.readVarint(),
                    deadline: try reader.readTime()
                )
            )
            byteCount += key.name.count
        }
        for _ in 0..<(try reader.readCount(limit: KeyspaceLimits.callsPerTransaction)) {
            let call = try Call(from: &reader, allowsReads: true)
            // The pages of a scan may differ between replicas.
            guard !call.command.flags.contains(.wholeDatabase) else {
                throw .invalid("not a command on keys")
            }
            calls.append(call)
            byteCount += call.byteCount
        }
    }
}

extension Keyspace {
    func `guard`(of key: DatabaseKey) -> KeyGuard {
        let record = find(key)
        return KeyGuard(
            key: key,
            version: record.map { ValueLayout.version(of: records.payload($0)) } ?? 0,
            deadline: record.flatMap(records.deadline) ?? .zero
        )
    }

    package func holds(_ guards: [KeyGuard]) -> Bool {
        guards.allSatisfy { self.guard(of: $0.key) == $0 }
    }

    /// Runs a transaction that only reads, and returns the reply to EXEC.
    package func read(_ transaction: Transaction, now: MachineTime) -> RESPValue {
        guard holds(transaction.guards) else { return .nullArray }
        var work = 0
        return .array(transaction.calls.map { read($0, now: now, &work) })
    }

    /// Runs a transaction, and returns the reply to EXEC.
    package mutating func apply(_ transaction: Transaction) -> RESPValue {
        guard holds(transaction.guards) else { return .nullArray }
        guard canWrite(transaction.calls) else {
            return .error(
                "EXECABORT Transaction discarded because of: its writes would copy too many "
                    + "large values or "
                    + "collections; split it"
            )
        }
        var work = 0
        return .array(
            transaction.calls.map { $0.command.isWrite ? apply($0) : read($0, now: time, &work) }
        )
    }

    /// Runs the writes of a script. Returns `false`, and changes nothing, if a guard does not hold.
    package mutating func apply(effects: Transaction) -> Bool {
        guard holds(effects.guards) else { return false }
        for call in effects.calls { _ = apply(call) }
        return true
    }

    /// Runs a read, unless the earlier ones of its transaction have done too much `work`.
    private func read(_ call: Call, now: MachineTime, _ work: inout Int) -> RESPValue {
        if call.isBulk { work += call.keys.reduce(0) { $0 + self.work(ofReading: find($1)) } }
        guard work <= KeyspaceLimits.work else {
            return .error("ERR the transaction has read too much for one reply; split it")
        }
        let reply = read(call, now: now)
        if !call.isBulk { work += reply.work }
        return reply
    }

    /// Estimates the work of the writes beforehand, because they cannot be undone. A write may copy
    /// or hash the whole string in each of its keys.
    private func canWrite(_ calls: [Call]) -> Bool {
        var sizes: [DatabaseKey: Int] = [:]
        var (work, bulkWrites) = (0, 0)
        for call in calls where call.command.isWrite {
            let keys = call.keys
            let old = keys.map { sizes[$0] ?? value(of: find($0))?.count ?? 0 }
            work += old.reduce(0, +)
            bulkWrites += call.isBulk ? 1 : 0
            let copies = call.command.flags.contains(.copiesValue) || call.isBulk
            let growth =
                call.command.name == "setrange"
                ? Int(min(max(0, (try? call.integer(2)) ?? 0), Int64(call.valueBytesMax))) : 0
            for (key, size) in zip(keys, old) {
                let own = call.byteCount / keys.count
                sizes[key] =
                    copies
                    ? max(old.max() ?? 0, growth) + own : max(size, min(own, call.valueBytesMax))
            }
        }
        return work <= KeyspaceLimits.work && bulkWrites <= KeyspaceLimits.bulkWritesPerTransaction
    }
}

extension RESPValue {
    /// The work of sending a reply, in the unit of `KeyspaceLimits.work`.
    package var work: Int {
        switch self {
        case .bulk(let bytes): bytes.count
        case .array(let values), .set(let values):
            values.reduce(0) { $0 + $1.work + KeyspaceLimits.workPerMember }
        case .map(let pairs):
            pairs.reduce(0) { $0 + $1.key.work + $1.value.work + KeyspaceLimits.workPerMember }
        default: 0
        }
    }
}
