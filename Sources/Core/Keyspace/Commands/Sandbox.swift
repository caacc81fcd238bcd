// Runs the commands of a script without changing the leader's state. The result is a transaction:
// a guard for each key that the script has used, and the writes that have changed something. If the
// guards hold when it is applied, the writes do what they did here.
//
// The first write to a key copies it into a scratch keyspace. Large keys would take too
// long, so then the scratch becomes a copy of the whole keyspace, which shares its pages. A key
// that has a `Draft` is copied from there.

package import HoldfastWire

package struct Sandbox {
    private var transaction = Transaction()
    private let base: Keyspace
    private let findDraft: (DatabaseKey) -> Draft?
    private var drafts: [(key: DatabaseKey, draft: Draft)] = []
    private var hasReadDeadline = false
    private var scratch: Keyspace?
    private var isWholeCopy = false
    private var guarded: Set<DatabaseKey> = []
    /// The keys that the script may have written.
    package private(set) var copied: Set<DatabaseKey> = []
    private var copiedBytes = 0
    package private(set) var meter = Meter(limit: Sandbox.budget)

    /// A script runs in the event loop, and no clock can stop one of its commands. The steps are
    /// well above what fits its processor time, so that only the clock ends a loop of small ones.
    package static let budget = Price(
        added: 32 * 1024 * 1024,
        reply: Price.budget.reply,
        steps: 96 * 1024 * 1024
    )
    /// The same for one command, which may begin just before the time is over.
    private static let stepsPerCall = Steps.inTurn
    private static let stepsPerGuard = 4 * Steps.record
    private static let copiedBytesMax = 8 * 1024 * 1024

    /// The script sees the keyspace at one time, `now` or the keyspace's own.
    package init(
        _ keyspace: Keyspace,
        now: MachineTime,
        drafts: @escaping (DatabaseKey) -> Draft? = { _ in nil }
    ) {
        var base = keyspace
        (base.time, base.publications) = (max(keyspace.time, now), nil)
        (self.base, findDraft) = (base, drafts)
    }

    package var effects: Transaction {
        var effects = transaction
        if !drafts.isEmpty, !hasReadDeadline { effects.ignoreDeadlines() }
        return effects
    }

    /// The copied keys as the script has left them; `nil` if they are too large.
    package var draft: Draft? {
        guard let scratch, !isWholeCopy, scratch.memoryBytes <= Draft.bytesMax else { return nil }
        return Draft(keyspace: scratch)
    }

    private var time: MachineTime { base.time }
    package var date: MachineTime { base.dateOffset.date(of: time) }

    /// Whether the keys that a client has watched are unchanged.
    package mutating func holds(_ guards: [KeyGuard]) throws(ErrorReply) -> Bool {
        try watch(guards.map(\.key))
        return base.holds(guards)
    }

    /// Returns a command's reply. Throws if the command or the effects would be too large.
    package mutating func run(_ call: Call) throws(ErrorReply) -> RESPValue {
        let keys = call.keys
        let guards = keys.reduce(0) { $0 + Self.stepsPerGuard + 12 * $1.name.count }
        guard call.steps + guards <= Self.stepsPerCall else { throw .expensiveScript }
        try watch(keys)
        if call.readsDeadline { hasReadDeadline = true }
        guard call.command.isWrite || isWholeCopy || keys.contains(where: copied.contains) else {
            try charge(Forecast.price(of: call, in: base))
            return base.read(call, now: time)
        }
        var own = scratch.take() ?? emptyScratch(for: call.database)
        defer { scratch = own }
        for key in keys where copied.insert(key).inserted && !isWholeCopy { copy(key, to: &own) }
        try charge(Forecast.price(of: call, in: own))
        let count = own.changeCount
        let reply = own.apply(call)
        if own.changeCount != count { try transaction.add(call) }
        return reply
    }

    /// The replies go to the script, which has its own limit on memory.
    private mutating func charge(_ price: Price) throws(ErrorReply) {
        let price = Price(added: price.added, steps: price.steps)
        guard price.steps <= Self.stepsPerCall, meter.charge(price) else { throw .expensiveScript }
    }

    private mutating func watch(_ keys: [DatabaseKey]) throws(ErrorReply) {
        for key in keys where guarded.insert(key).inserted {
            guard let draft = findDraft(key) else {
                try transaction.add(base.guard(of: key))
                continue
            }
            var own = scratch.take() ?? emptyScratch(for: key.database)
            defer { scratch = own }
            own.copy(key, from: draft.keyspace)
            copied.insert(key)
            drafts.append((key, draft))
            try charge(Price(steps: Draft.bytesMax))
            try transaction.add(own.contentGuard(of: key))
        }
    }

    private func emptyScratch(for database: UInt8) -> Keyspace {
        var scratch = Keyspace(seed: base.seed)
        (scratch.time, scratch.dateOffset) = (time, base.dateOffset)
        // During an import, even the deletion of an absent key is an effect.
        scratch.databases[Int(database)].importEndsAt = base.databases[Int(database)].importEndsAt
        return scratch
    }

    private mutating func copy(_ key: DatabaseKey, to scratch: inout Keyspace) {
        guard let record = base.find(key) else { return }
        copiedBytes += base.records.payload(record).count + base.members[record].bytes
        guard base.memberCount(of: record) <= KeyspaceLimits.membersPerStep,
            copiedBytes <= Self.copiedBytesMax
        else {
            (scratch, isWholeCopy) = (base, true)
            for (key, draft) in drafts { scratch.copy(key, from: draft.keyspace) }
            for call in transaction.calls { _ = scratch.apply(call) }
            return
        }
        scratch.copy(key, from: base)
    }
}

extension Keyspace {
    fileprivate mutating func copy(_ key: DatabaseKey, from other: Keyspace) {
        if let old = entry(key).record { remove(old) }
        guard let record = other.find(key) else { return }
        let deadline = other.records.deadline(record)
        if let deadline, deadline <= time { return }
        let copy = insert(other.records.payload(record), entry(key), deadline: deadline)
        for member in other.members(of: record) {
            put(other.name(of: member), other.value(of: member) ?? [], in: copy)
        }
    }
}

extension ErrorReply {
    fileprivate static let expensiveScript = notDone(
        "ERR the script's commands would read or write too many keys, values or members",
        advice: ". Send large commands on their own"
    )
}
