// Describes a command: its name, its arity, who may send it and the function that parses it.

import HoldfastWire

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
    package var requiresClusterPort: Bool { [.admin, .monitor, .node].contains(self) }
}

/// A command, or a subcommand of one. It is a class, so that a lookup does not copy it.
package final class CommandSpec: Sendable {
    /// The positions of the keys: first, last (if negative, counted from the end) and step.
    package typealias Keys = (first: Int, last: Int, step: Int)
    typealias Parser =
        @Sendable (RequestReader) -> (RequestFrame) throws(RequestError) -> Operation

    /// The name in lower case.
    package let name: String
    /// The number of arguments, including command and subcommand names. As in Redis, -N means at
    /// least N.
    package let arity: Int
    package let access: Access
    /// The flags that COMMAND INFO reports. As in Redis, `write` means that the command may modify
    /// data, and `denyoom` that it may use more memory. `noauth` (in Redis, `no_auth`) means that
    /// it needs no login.
    package let flags: [String]
    /// The key positions; all zero if the command has no keys.
    package let keys: Keys
    /// The description that COMMAND DOCS returns. It ends with the subcommands, if there are any.
    package let summary: String
    /// The Redis category that COMMAND DOCS reports as `group`, such as `string`.
    package let group: String
    /// The index of the command in `CommandTable.names`.
    package let number: Int
    package let subcommands: [CommandSpec]
    /// Parses a request into an operation; `nil` if the command needs a subcommand.
    let parser: Parser?
    /// The reply for a key or session id that cannot exist because it is too long or malformed.
    /// `nil` to send an error instead.
    let absentReply: AbsentReply?
    private let packedName: CommandName?

    init(
        _ name: String,
        _ arity: Int,
        _ access: Access,
        flags: [String] = [],
        keys: Keys = (0, 0, 0),
        summary: String = "",
        parser: Parser? = nil,
        absentReply: AbsentReply? = nil,
        subcommands: [CommandSpec] = []
    ) {
        let names = subcommands.map { $0.name.uppercased() }.joined(separator: ", ")
        self.name = name
        self.arity = arity
        self.access = access
        self.flags = access == .anyone ? flags + ["noauth"] : flags
        self.keys = keys
        self.summary = names.isEmpty ? summary : "\(summary) Subcommands: \(names)."
        self.subcommands = subcommands
        self.parser = parser
        self.absentReply = absentReply
        packedName = CommandName(name.utf8)
        group = ""
        number = 0
    }

    /// Copies `spec`, and adds what depends on its place in the table.
    init(_ spec: CommandSpec, group: String, number: Int, subcommands: [CommandSpec]) {
        name = spec.name
        arity = spec.arity
        access = spec.access
        flags = spec.flags
        keys = spec.keys
        summary = spec.summary
        parser = spec.parser
        absentReply = spec.absentReply
        packedName = spec.packedName
        self.group = group
        self.number = number
        self.subcommands = subcommands
    }

    /// Creates a command that needs no parser: every request for it becomes `localCommand`.
    convenience init(
        _ name: String,
        _ arity: Int,
        _ access: Access,
        flags: [String] = [],
        summary: String = "",
        localCommand: LocalCommand
    ) {
        self.init(name, arity, access, flags: flags, summary: summary) { _ in
            { _ in .local(localCommand) }
        }
    }

    /// Returns whether `count` arguments satisfy the command's arity.
    func allows(_ count: Int) -> Bool { arity >= 0 ? count == arity : count >= -arity }

    /// Finds a subcommand by its name, ignoring case.
    func subcommand(_ name: some Sequence<UInt8>) -> CommandSpec? {
        guard let packedName = CommandName(name) else { return nil }
        return subcommands.first { $0.packedName == packedName }
    }

    /// Returns the command's `HELP` subcommand, which lists the names of the subcommands. `path` is
    /// the command's full name, such as `HOLDFAST POLICY`.
    func help(_ path: String) -> CommandSpec {
        let names = subcommands.map { $0.name.uppercased() }
        let lines =
            ["\(path) <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"]
            + names + ["HELP", "    Print this help."]
        let help = CommandSpec("help", -2, .user, localCommand: .help(lines))
        // HELP has no entry in the table, so the statistics count it as its parent command.
        return CommandSpec(help, group: "", number: number, subcommands: [])
    }
}

/// A command's name in upper case, packed into two integers (up to 16 bytes), so that comparing
/// names needs no allocation.
struct CommandName: Hashable, Sendable {
    private var high: UInt64 = 0
    private var low: UInt64 = 0

    /// Returns `nil` if no command can have this name.
    init?(_ bytes: some Sequence<UInt8>) {
        var count = 0
        for byte in bytes {
            // Packing drops leading zero bytes, so "\0GET" would otherwise equal "GET".
            guard count < 16, byte != 0 else { return nil }
            let upper = byte >= 0x61 && byte <= 0x7a ? byte & ~0x20 : byte
            high = high << 8 | low >> 56
            low = low << 8 | UInt64(upper)
            count += 1
        }
    }
}
