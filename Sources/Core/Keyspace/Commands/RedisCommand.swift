// The table of the Redis commands on keys. A command is one row and one function, both in the file
// of its type; see docs/internals/adding-a-command.md.
//
// The log stores a write as its arguments, and every replica runs the function. So the behavior of
// a released write is part of the log's format: changing it needs a new cluster level.

package import HoldfastWire

/// One row of the table. It is a class, so that a lookup does not copy it.
package final class RedisCommand: Sendable {
    typealias Read = @Sendable (Keyspace, Call) throws(ErrorReply) -> RESPValue
    /// A read that needs the leader's clock, which may be ahead of the keyspace's.
    typealias TimedRead = @Sendable (Keyspace, Call, MachineTime) -> RESPValue
    /// A function that writes. It must throw before it changes a key, or not at all.
    typealias Write = @Sendable (inout Keyspace, Call) throws(ErrorReply) -> RESPValue

    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// Redis reports the command as taking constant or logarithmic time.
        package static var fast: Flags { Flags(rawValue: 1) }
        /// May store more, so it is refused if disk space is short. For memory its price decides.
        package static var grows: Flags { Flags(rawValue: 2) }
        /// Returns its key's deadline, or compares it if it has an option (`Draft`).
        package static var readsDeadline: Flags { Flags(rawValue: 4) }
        /// Treats each key alone, so the standalone port may split it by slot.
        package static var splits: Flags { Flags(rawValue: 8) }
        /// Without options it is a GET, and needs no log entry.
        package static var getsWithoutOptions: Flags { Flags(rawValue: 16) }
        /// Has no key, and concerns each group that has a part of the database (`Join`).
        package static var wholeDatabase: Flags { Flags(rawValue: 32) }
        /// Changes only a deadline, so an import may still update the value.
        package static var renews: Flags { Flags(rawValue: 64) }
        /// Chooses by `Call.seed`.
        package static var random: Flags { Flags(rawValue: 128) }
        /// Is a step of an import, and does not count as a client's write.
        package static var imports: Flags { Flags(rawValue: 256) }
        /// Returns a cursor into an index, whose order differs between nodes.
        package static var scans: Flags { Flags(rawValue: 512) }
        /// Its last argument is the number of the application for which it counts.
        package static var namesOwner: Flags { Flags(rawValue: 1_024) }
        /// With its options it can take a lock (`Call.takesLock`).
        package static var locks: Flags { Flags(rawValue: 2_048) }
        /// Middlewares read a session with it, so its client sees the key's mark (`SeenMarks`).
        package static var loadsSession: Flags { Flags(rawValue: 4_096) }
        /// The previous release does not know it.
        package static var isNew: Flags { Flags(rawValue: 8_192) }
        /// May delete a key that it does not name.
        package static var evicts: Flags { Flags(rawValue: 16_384) }
    }

    /// What the client's node does, if the command is other than one step with the group's reply.
    package enum Handling: Equatable, Sendable {
        case plain
        /// Returns the string of its only argument, and needs no step for that (`Lookup`).
        case lookup
        /// Waits for the earlier writes of its connection, and counts this node's subscribers.
        case message
        /// May need no write (`LazyExpire`). Its argument has this unit.
        case timeout(milliseconds: Int64)
        /// The kinds of `wholeDatabase` commands that `Join` tells apart.
        case page, allPages, count, allDatabases
        /// With a count, its null is a null array. RESP3, in which nodes forward, has one null.
        case pop
    }

    package let syntax: CommandSyntax
    package let handling: Handling
    package let summary: String
    /// How the command differs from that of Redis 7.0; empty if it does not.
    package let differs: String
    package let flags: Flags
    /// The position of a value that replaces the key's string, and may be logged as a `Patch`.
    package let savedArgument: Int?
    let tariff: Tariff
    let read: Read?
    let readAt: TimedRead?
    let write: Write?

    package let name: String
    package var isWrite: Bool { write != nil }

    init(
        _ syntax: String,
        _ summary: String,
        _ flags: Flags = [],
        handling: Handling = .plain,
        differs: String = "",
        saves savedArgument: Int? = nil,
        price: Tariff,
        read: Read? = nil,
        readAt: TimedRead? = nil,
        write: Write? = nil
    ) {
        precondition((read == nil && readAt == nil) != (write == nil))
        self.syntax = CommandSyntax(syntax)
        name = self.syntax.path[0]
        (self.summary, self.flags, self.differs) = (summary, flags, differs)
        (self.read, self.readAt, self.write) = (read, readAt, write)
        tariff = price
        self.savedArgument = savedArgument
        self.handling = handling
    }

    /// Creates a fast command that costs only the lookup of its key or member.
    static func quickRead(_ syntax: String, _ summary: String, _ read: @escaping Read)
        -> RedisCommand
    {
        RedisCommand(syntax, summary, [.fast], price: .lookup, read: read)
    }

    /// All commands, by their categories in Redis.
    package static let groups = [
        (name: "string", commands: Strings.commands), (name: "hash", commands: Hashes.commands),
        (name: "set", commands: Sets.commands), (name: "list", commands: Lists.commands),
        (name: "generic", commands: Keys.commands),
        (name: "import", commands: Imports.commands),
        (name: "pubsub", commands: Publications.commands),
    ]

    private static let all = groups.flatMap(\.commands) + InternalCommands.commands
    private static let index = CommandIndex(all.map(\.name))

    static func named(_ name: UnsafeRawBufferPointer) -> RedisCommand? {
        index.position(of: name).map { all[$0] }
    }
}

extension Keyspace {
    /// Runs a command that only reads. `now` is the leader's clock.
    package func read(_ call: Call, now: MachineTime) -> RESPValue {
        if let readAt = call.command.readAt { return readAt(self, call, now) }
        guard let read = call.command.read else { preconditionFailure("writes need the log") }
        do { return try read(self, call) } catch { return RESPValue(error) }
    }

    /// Returns about the steps of a read. Looks at its keys only if it may be too long for a turn.
    package func charge(reading call: Call) -> Int {
        guard call.command.tariff.hasSteps, Forecast.worstPrice(of: call).steps > Steps.readInTurn
        else { return call.steps }
        return Forecast.price(of: call, in: self).steps
    }

    /// Runs any command. The limits of each command keep it within `Price.budget`.
    package mutating func apply(_ call: Call) -> RESPValue {
        records.steps &+= call.steps
        guard let write = call.command.write else { return read(call, now: time) }
        if call.command.flags.contains(.grows), isNearlyFull { return RESPValue(.recordLimit) }
        let leavesMarks = isImporting(call.database)
        if leavesMarks { markEarlier(of: call) }
        let oldEnd = leavesMarks ? end(of: call.key) : 0
        do {
            let reply = try write(&self, call)
            if leavesMarks { markWritten(by: call, oldEnd: oldEnd) }
            return reply
        } catch {
            return RESPValue(error)
        }
    }

    /// Whether the largest command might find no free record numbers.
    private var isNearlyFull: Bool {
        records.count >= KeyspaceLimits.recordSlots - 4 * KeyspaceLimits.keysPerCall
    }
}
