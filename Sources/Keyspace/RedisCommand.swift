// The table of the Redis commands on keys. A command is one row and one function, both in the file
// of its type; see docs/internals/adding-a-command.md.
//
// The log stores a write as its arguments, and every replica runs the function. So the behavior of
// a released write is part of the log's format: changing it needs a new cluster level.

package import HoldfastWire

/// One row of the table. It is a class, so that a lookup does not copy it.
package final class RedisCommand: Sendable {
    /// A function that reads. It gets the leader's clock, which may be ahead of the keyspace's.
    typealias Read = @Sendable (Keyspace, Call, MachineTime) throws(ErrorReply) -> RESPValue
    /// A function that writes. It must throw before it changes a key, or not at all.
    typealias Write = @Sendable (inout Keyspace, Call) throws(ErrorReply) -> RESPValue

    package enum Flag: Sendable {
        /// Takes constant or logarithmic time.
        case fast
        /// May use more memory, so it is refused if memory or disk space is short.
        case grows
        /// Treats each key alone, so the standalone port may split it by slot.
        case splits
        /// Without options it is a GET, and needs no log entry.
        case getsWithoutOptions
        /// Has no key. The reply is the sum of all groups' replies.
        case sumsGroups
        /// Has no key. The first argument is a cursor, which names the group.
        case scansGroups
    }

    package let syntax: CommandSyntax
    package let summary: String
    /// How the command differs from that of Redis 7.0; empty if it does not.
    package let differs: String
    package let flags: [Flag]
    let read: Read?
    let write: Write?

    package var name: String { syntax.path[0] }
    package var isWrite: Bool { write != nil }

    init(
        _ syntax: String,
        _ summary: String,
        _ flags: [Flag] = [],
        differs: String = "",
        read: Read? = nil,
        write: Write? = nil
    ) {
        precondition((read == nil) != (write == nil))
        self.syntax = CommandSyntax(syntax)
        (self.summary, self.flags, self.differs) = (summary, flags, differs)
        (self.read, self.write) = (read, write)
    }

    /// All commands, by their categories in Redis.
    package static let groups = [
        (name: "string", commands: Strings.commands), (name: "generic", commands: Keys.commands),
    ]

    static let index = CommandIndex(groups.flatMap(\.commands), by: \.name)
}

extension Keyspace {
    /// Runs a command that only reads. `now` is the leader's clock.
    package func read(_ call: Call, now: MachineTime) -> RESPValue {
        guard let read = call.command.read else { preconditionFailure("writes need the log") }
        do { return try read(self, call, now) } catch { return RESPValue(error) }
    }

    /// Runs any command.
    package mutating func apply(_ call: Call) -> RESPValue {
        guard let write = call.command.write else { return read(call, now: time) }
        do { return try write(&self, call) } catch { return RESPValue(error) }
    }
}
