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
    /// Zero if the key did not exist. For a key of a `Draft`, it stands for the content instead.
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
    package private(set) var byteCount = 0

    package init() {}

    package var isWrite: Bool { calls.contains { $0.command.isWrite } }
    package var buildsOnDrafts: Bool { guards.contains(where: \.isByContent) }
    package var grows: Bool { calls.contains { $0.command.flags.contains(.grows) } }
    package var pricingWeight: Int { calls.reduce(0) { $0 + $1.pricingWeight } }
    /// The work of a look at all its keys.
    package var pricingSteps: Int { pricingWeight * 4 * Steps.record }
    var guardSteps: Int {
        guards.reduce(0) {
            $0 + Steps.record + Steps.requestByte * $1.key.name.count
                + ($1.isByContent ? Draft.bytesMax : 0)
        }
    }

    /// See `Call.limitValues`.
    package mutating func limitValues(to bytes: Int) throws(ErrorReply) {
        for index in calls.indices { try calls[index].limitValues(to: bytes) }
    }

    package mutating func add(_ condition: KeyGuard) throws(ErrorReply) {
        try reserve(condition.key.name.count, after: guards.count)
        guards.append(condition)
    }

    /// Lets the guards by content hold with any deadline.
    mutating func ignoreDeadlines() {
        guards = guards.map {
            $0.isByContent ? KeyGuard(key: $0.key, version: $0.version, deadline: .zero) : $0
        }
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
        guards.allSatisfy { $0.isByContent ? holds(content: $0) : self.guard(of: $0.key) == $0 }
    }

    /// Runs a transaction that only reads, and returns the reply to EXEC.
    package func read(_ transaction: Transaction, now: MachineTime) -> RESPValue {
        guard holds(transaction.guards) else { return .nullArray }
        var meter = Meter()
        return .array(transaction.calls.map { read($0, now: now, &meter) })
    }

    /// See `StateMachine.charge`. A transaction with very many arguments exceeds the limit without
    /// a look at its keys, which would take long too.
    package func charge(for transaction: Transaction, limit: Int) -> Int {
        func steps(in keyspace: Keyspace?) -> Int {
            Forecast.price(of: transaction, in: keyspace).steps
        }
        let least = transaction.calls.reduce(0) { $0 + $1.steps + $1.count * Steps.record }
        guard least <= limit, steps(in: nil) > limit else { return least }
        let looking = transaction.pricingSteps
        return looking > limit ? looking : max(least, steps(in: self))
    }

    /// Returns the error for a transaction whose writes exceed the budget; `nil` if they fit.
    package func refusal(of transaction: Transaction) -> ErrorReply? {
        priceOfWrites(in: transaction).refusal
    }

    /// Looks at the keys only if the worst price would leave too little for the reads, or nothing.
    private func priceOfWrites(in transaction: Transaction) -> Price {
        let worst = Forecast.price(of: transaction, in: nil).writes
        let isSmall = worst.fits(.budget) && worst.reply <= Price.budget.reply / 16
        return isSmall ? worst : Forecast.price(of: transaction, in: self).writes
    }

    /// Runs a transaction, and returns the reply to EXEC.
    package mutating func apply(_ transaction: Transaction) -> RESPValue {
        records.steps &+= transaction.guardSteps
        guard holds(transaction.guards) else { return .nullArray }
        let writes = priceOfWrites(in: transaction)
        if isPriced {
            if let refusal = writes.refusal { return RESPValue(refusal) }
        } else if !fitsThirdLevel(transaction.calls) {
            return RESPValue(.aborted("would copy too many large values or collections"))
        }
        var meter = Meter()
        _ = meter.charge(Price(reply: writes.reply, steps: writes.steps))
        let before = meter.spent.steps
        defer { records.steps &+= meter.spent.steps - before }
        var room = keptReplyBytes
        return .array(
            transaction.calls.map { call in
                let reply = call.command.isWrite ? apply(call) : read(call, now: time, &meter)
                guard room ?? 0 >= 0 else { return .null }
                room? -= reply.size
                return reply
            }
        )
    }

    /// Runs the writes of a script. Returns `false`, and changes nothing, if a guard does not hold.
    package mutating func apply(effects: Transaction) -> Bool {
        records.steps &+= effects.guardSteps
        guard holds(effects.guards) else { return false }
        for call in effects.calls { _ = apply(call) }
        return true
    }

    /// Runs a read of a transaction, unless the meter is used up. A reply shares the bytes of its
    /// values, so it costs little before it is charged.
    private func read(_ call: Call, now: MachineTime, _ meter: inout Meter) -> RESPValue {
        if !meter.isUsedUp, meter.charge(Price(steps: steps(reading: call))) {
            let reply = read(call, now: now)
            if meter.charge(Price(reply: reply.size)) { return reply }
        }
        return .error(
            "ERR the transaction has read too much for one reply, which has at most "
                + "\(KeyspaceLimits.readBytes >> 20) MiB, or has visited too many elements; "
                + "split it"
        )
    }

    private func steps(reading call: Call) -> Int {
        let worst = Forecast.worstPrice(of: call).steps
        return worst == call.steps ? worst : Forecast.price(of: call, in: self).steps
    }
}

extension Price {
    /// The error for a transaction whose writes have this price; `nil` if it is within the budget.
    package var refusal: ErrorReply? { excess.map(ErrorReply.aborted) }
}

extension ErrorReply {
    fileprivate static func aborted(_ reason: String) -> ErrorReply {
        ErrorReply("EXECABORT Transaction discarded because of: its writes \(reason); split it")
    }
}
