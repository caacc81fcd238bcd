// Describes a command: its syntax, who may send it and the function that parses it.

package import HoldfastWire
package import Keyspace

/// Who may send a command if the cluster has users. `UserRole.allows` checks it: an operator may
/// send every command except those for nodes.
package enum Access: Sendable {
    /// Any client, even before it has logged in.
    case anyone
    /// Every user.
    case user
    /// Users that only validate sessions, and applications.
    case checker
    /// Applications, which use sessions and values.
    case app
    /// Users that monitor the cluster.
    case monitor
    /// Only operators: the command changes the cluster or copies all its data.
    case admin
    /// Only other nodes.
    case node

    /// Whether the command is accepted on the cluster port only.
    package var requiresClusterPort: Bool { self == .admin || self == .monitor || self == .node }
}

/// What a command can reach in a cluster with several applications.
package enum CommandScope: Sendable {
    /// Only the client's own connection, and constants.
    case connection
    /// The selected database, which must be the application's.
    case database
    /// The application's sessions. Another node parses the request for the same application.
    case sessions
    /// What the node has of the application: its subscriptions, connections and statistics.
    case application
    /// What all applications share: the nodes with their settings and totals, and loaded scripts.
    case shared
    /// The data or the configuration of all applications. No user of one may send it.
    case cluster
}

package struct CommandRow: Sendable {
    typealias Parser = @Sendable (RequestReader) -> (RequestFrame) throws(ErrorReply) -> Operation

    package struct Traits: OptionSet, Sendable {
        package let rawValue: UInt16

        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// The node must know where the client's database is.
        static var usesKeys: Traits { Traits(rawValue: 1) }
        /// A script may call it, although it is no command on keys.
        static var runsInScripts: Traits { Traits(rawValue: 2) }
        /// A subscriber gets its reply in the form of a message.
        package static var pings: Traits { Traits(rawValue: 4) }
        /// It validates an id, and needs no step for that (`Lookup`).
        static var looksUpSession: Traits { Traits(rawValue: 8) }
        /// The gateway runs it for a presented token, and so for a proxy that may only validate.
        package static var servesGateway: Traits { Traits(rawValue: 16) }
        /// It may leave no receipt, or be logged twice. So a proxy pipelines nothing with it.
        package static var goesAlone: Traits { Traits(rawValue: 32) }
        /// It finds or ends sessions, and reveals no id or field: the role `support` may send it.
        package static var servesSupport: Traits { Traits(rawValue: 64) }
        /// It also concerns attached keys, which any group may have (`SubjectPlan`).
        package static var asksAllGroups: Traits { Traits(rawValue: 128) }
        /// A backup needs it: the role `backup` may send it.
        package static var servesBackup: Traits { Traits(rawValue: 256) }
    }

    package private(set) var traits: Traits = []
    package let syntax: CommandSyntax
    package let summary: String
    package let access: Access
    /// A subcommand that gives no scope, or no tariff, has that of its parent.
    var scope: CommandScope?
    var tariff: RequestTariff?
    /// The flags that COMMAND INFO reports. As in Redis, `write` means that the command may modify
    /// data, and `denyoom` that it may use more memory. `noauth` (in Redis, `no_auth`) means that
    /// it needs no login.
    package private(set) var flags: [String]
    /// Parses a request into an operation; `nil` if the command needs a subcommand, or is `redis`.
    let parser: Parser?
    /// The reply for a session id that cannot exist because it is malformed; `nil` for an error.
    let absent: RESPValue?
    /// The row of `Keyspace` that this one stands for.
    package private(set) var redis: RedisCommand?

    init(
        _ syntax: String,
        _ summary: String,
        _ access: Access,
        scope: CommandScope? = nil,
        tariff: RequestTariff? = nil,
        _ parser: Parser? = nil,
        flags: String = "",
        absent: RESPValue? = nil
    ) {
        self.syntax = CommandSyntax(syntax)
        (self.scope, self.tariff) = (scope, tariff)
        (self.summary, self.access, self.parser, self.absent) = (summary, access, parser, absent)
        self.flags =
            flags.split(separator: " ").map(String.init) + (access == .anyone ? ["noauth"] : [])
    }

    /// Creates a command that needs no parser: every request for it becomes `local`.
    init(
        _ syntax: String,
        _ summary: String,
        _ access: Access,
        scope: CommandScope? = nil,
        tariff: RequestTariff? = nil,
        local: LocalCommand,
        flags: String = ""
    ) {
        self.init(
            syntax,
            summary,
            access,
            scope: scope,
            tariff: tariff,
            { _ in { _ in .local(local) } },
            flags: flags
        )
    }

    init(_ command: RedisCommand) {
        let flags = [
            command.isWrite ? "write" : "readonly", command.flags.contains(.grows) ? "denyoom" : "",
            command.flags.contains(.fast) ? "fast" : "",
        ]
        self.init(
            command.syntax.text,
            command.summary,
            .app,
            scope: .database,
            tariff: .commands,
            flags: flags.joined(separator: " ")
        )
        redis = command
        traits = .usesKeys
    }

    /// Returns the row with this scope and flag, for a command that costs only its arguments.
    func cheap(in scope: CommandScope, flag: String = "fast") -> CommandRow {
        var row = self
        (row.scope, row.tariff, row.flags) = (scope, .arguments, [flag] + flags)
        return row
    }

    func with(_ more: Traits) -> CommandRow {
        var row = self
        row.traits.formUnion(more)
        return row
    }
}

/// A command or subcommand at its place in the table. It is a class, so that a lookup does not copy
/// it.
package final class CommandSpec: Sendable {
    package let row: CommandRow
    /// The Redis category that COMMAND DOCS reports as `group`, such as `string`.
    package let group: String
    /// The index of the command in `CommandTable.names`.
    package let number: Int
    package let subcommands: [CommandSpec]
    let subcommandIndex: CommandIndex
    /// Whether the node must know where the client's database is.
    package let usesKeys: Bool
    package let handling: RedisCommand.Handling
    package let access: Access
    package let scope: CommandScope
    package let tariff: RequestTariff

    /// The last word of the name, in lower case.
    package var name: String { row.syntax.path[row.syntax.path.count - 1] }

    init(_ row: CommandRow, group: String, number: Int, subcommands: [CommandSpec] = []) {
        (self.row, self.group, self.number, self.subcommands) = (row, group, number, subcommands)
        usesKeys = row.traits.contains(.usesKeys)
        handling = row.redis?.handling ?? (row.traits.contains(.looksUpSession) ? .lookup : .plain)
        guard let scope = row.scope, let tariff = row.tariff else {
            preconditionFailure("a command without a parent needs a scope and a tariff")
        }
        (access, self.scope, self.tariff) = (row.access, scope, tariff)
        subcommandIndex = CommandIndex(subcommands.map(\.name))
    }

    /// The command's `HELP`, which lists the subcommands with their arguments.
    var help: CommandSpec {
        let path = row.syntax.path.joined(separator: " ").uppercased()
        var lines = ["\(path) <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"]
        for row in leaves.map(\.row) {
            lines += [String(row.syntax.text.dropFirst(path.count + 1)), "    \(row.summary)"]
        }
        lines += ["HELP", "    Print this help."]
        let reply = RESPValue.array(lines.map(RESPValue.status))
        var help = CommandRow("\(path) HELP", "", .user, local: .reply(reply))
        (help.scope, help.tariff) = (.connection, .report)
        // HELP has no row in the table, so the statistics count it as its parent command.
        return CommandSpec(help, group: group, number: number)
    }

    /// The subcommands, at any depth, that a request can end with.
    package var leaves: [CommandSpec] {
        subcommands.flatMap { $0.subcommands.isEmpty ? [$0] : $0.leaves }
    }
}
