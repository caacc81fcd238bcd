// Runs the commands of a script without changing the leader's state. The result is a transaction:
// a guard for each key that the script has used, and the writes that have changed something. If the
// guards hold when it is applied, the writes do what they did here.
//
// The first write to a key copies it into a scratch keyspace. A large collection would take too
// long, so then the scratch becomes a copy of the whole keyspace, which shares its pages.

package import HoldfastWire

package struct Sandbox {
    package private(set) var effects = Transaction()
    private let base: Keyspace
    private var scratch: Keyspace?
    private var isWholeCopy = false
    private var guarded: Set<DatabaseKey> = []
    private var copied: Set<DatabaseKey> = []

    /// The script sees the keyspace at one time, `now` or the keyspace's own.
    package init(_ keyspace: Keyspace, now: MachineTime) {
        var base = keyspace
        (base.time, base.publications) = (max(keyspace.time, now), nil)
        self.base = base
    }

    package var time: MachineTime { base.time }

    /// Whether the keys that a client has watched are unchanged.
    package mutating func holds(_ guards: [KeyGuard]) throws(ErrorReply) -> Bool {
        try watch(guards.map(\.key))
        return base.holds(guards)
    }

    /// Returns a command's reply. Throws if the effects would be too large.
    package mutating func run(_ call: Call) throws(ErrorReply) -> RESPValue {
        let keys = call.keys
        try watch(keys)
        guard call.command.isWrite || isWholeCopy || keys.contains(where: copied.contains) else {
            return base.read(call, now: time)
        }
        var own = scratch.take() ?? emptyScratch(for: call.database)
        defer { scratch = own }
        for key in keys where !isWholeCopy && copied.insert(key).inserted { copy(key, to: &own) }
        let count = own.changeCount
        let reply = own.apply(call)
        if own.changeCount != count { try effects.add(call) }
        return reply
    }

    private mutating func watch(_ keys: [DatabaseKey]) throws(ErrorReply) {
        for key in keys where guarded.insert(key).inserted { try effects.add(base.guard(of: key)) }
    }

    private func emptyScratch(for database: UInt8) -> Keyspace {
        var scratch = Keyspace(seed: base.seed)
        scratch.time = time
        // During an import, even the deletion of an absent key is an effect.
        scratch.databases[Int(database)].importEndsAt = base.databases[Int(database)].importEndsAt
        return scratch
    }

    private mutating func copy(_ key: DatabaseKey, to scratch: inout Keyspace) {
        guard let record = base.find(key) else { return }
        guard base.memberCount(of: record) <= KeyspaceLimits.membersPerStep else {
            (scratch, isWholeCopy) = (base, true)
            for call in effects.calls { _ = scratch.apply(call) }
            return
        }
        let copy = scratch.insert(
            base.records.payload(record),
            scratch.entry(key),
            deadline: base.records.deadline(record)
        )
        for member in base.members(of: record) {
            scratch.put(base.name(of: member), base.value(of: member) ?? [], in: copy)
        }
    }
}
