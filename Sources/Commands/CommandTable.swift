// Lists all commands that clients may send, with the required permission, the parser, and the data
// that COMMAND returns. The commands for keys and values are in `CommandTable+Values`. A command
// that is not listed is rejected as unknown.
//
// Each entry begins with the name, the arity (-N means at least N arguments, counting the name) and
// the required permission. `CommandSpec` documents the labeled arguments.

package enum CommandTable {
    /// All top-level commands.
    package static var all: [CommandSpec] { catalog.commands }

    /// The names of all commands and subcommands, such as `session|create`, indexed by
    /// `CommandSpec.number`.
    package static var names: [String] { catalog.names }

    /// The entries of the table, completed with their Redis categories and consecutive numbers, and
    /// the full name for each number.
    private static let catalog: (commands: [CommandSpec], names: [String]) = {
        var names: [String] = []
        func complete(_ command: CommandSpec, group: String = "", prefix: String) -> CommandSpec {
            let number = names.count
            names.append(prefix + command.name)
            let subcommands = command.subcommands.map { complete($0, prefix: names[number] + "|") }
            return CommandSpec(command, group: group, number: number, subcommands: subcommands)
        }
        let categories = [
            ("string", strings), ("generic", keyspace), ("session", sessions),
            ("connection", connection), ("server", server), ("cluster", cluster),
        ]
        let commands = categories.flatMap { category, commands in
            commands.map { complete($0, group: category, prefix: "") }
        }
        return (commands, names)
    }()

    private static let byName: [CommandName: CommandSpec] = {
        var specs: [CommandName: CommandSpec] = [:]
        for spec in all {
            guard let name = CommandName(spec.name.utf8) else { continue }
            specs[name] = spec
        }
        return specs
    }()

    /// Finds a command by its name, ignoring case.
    package static func spec(named name: some Sequence<UInt8>) -> CommandSpec? {
        CommandName(name).flatMap { byName[$0] }
    }

    // MARK: Commands

    private static let sessions: [CommandSpec] = [
        .init(
            "session",
            -3,
            .app,
            flags: ["write", "denyoom"],
            keys: (first: 2, last: 2, step: 1),
            summary: "Creates, validates, changes and ends sessions.",
            subcommands: [
                .init("create", -3, .app, parser: RequestReader.create),
                .init(
                    "validate",
                    -3,
                    .checker,
                    parser: RequestReader.validate,
                    absentReply: .unknownSession
                ),
                .init("renew", -3, .app, parser: RequestReader.renew, absentReply: .unknownSession),
                .init(
                    "rotate",
                    -3,
                    .app,
                    parser: RequestReader.rotate,
                    absentReply: .unknownSession
                ),
                .init("revoke", -3, .app, parser: RequestReader.revoke, absentReply: .zero),
                .init("revokeall", -3, .app, parser: RequestReader.revokeAll),
                .init("list", 3, .app, parser: RequestReader.list),
                .init("get", -3, .app, parser: RequestReader.getFields, absentReply: .null),
                .init("set", -3, .app, parser: RequestReader.setFields, absentReply: .null),
                .init("unset", -3, .app, parser: RequestReader.unsetFields, absentReply: .null),
                .init("take", -3, .app, parser: RequestReader.takeField, absentReply: .null),
                .init("lock", -4, .app, parser: RequestReader.lock, absentReply: .null),
                .init("unlock", 4, .app, parser: RequestReader.unlock, absentReply: .null),
                .init("challenge", 3, .app, parser: RequestReader.challenge, absentReply: .null),
                .init("prove", 6, .app, parser: RequestReader.prove, absentReply: .null),
                .init("events", -3, .app, parser: RequestReader.events),
            ]
        )
    ]

    private static let connection: [CommandSpec] = [
        .init(
            "ping",
            -1,
            .user,
            flags: ["fast"],
            summary: "Returns PONG, or the given message.",
            parser: RequestReader.ping
        ),
        .init(
            "echo",
            2,
            .user,
            flags: ["fast"],
            summary: "Returns the given message.",
            parser: RequestReader.echo
        ),
        .init(
            "hello",
            -1,
            .anyone,
            flags: ["fast"],
            summary: "Describes the server, and optionally selects the protocol and logs in.",
            parser: RequestReader.hello
        ),
        .init(
            "select",
            2,
            .user,
            flags: ["fast"],
            summary: "Selects a database; only database 0 exists.",
            parser: RequestReader.select
        ),
        .init(
            "auth",
            -2,
            .anyone,
            flags: ["fast"],
            summary: "Logs the connection in as a user.",
            parser: RequestReader.auth
        ),
        .init(
            "client",
            -2,
            .user,
            summary: "Describes and names client connections.",
            subcommands: [
                .init("id", 2, .user, localCommand: .client(.id)),
                .init("getname", 2, .user, localCommand: .client(.name)),
                .init("setname", 3, .user, parser: RequestReader.clientSetName),
                .init("setinfo", 4, .user, localCommand: .client(.accepted)),
                .init("no-evict", 3, .user, localCommand: .client(.accepted)),
                .init("no-touch", 3, .user, localCommand: .client(.accepted)),
                .init("info", 2, .user, localCommand: .client(.info)),
                .init("list", -2, .user, localCommand: .client(.list)),
            ]
        ),
        .init(
            "acl",
            -2,
            .user,
            summary: "Lists the users, or returns the user of the connection.",
            subcommands: [
                .init("whoami", 2, .user, localCommand: .client(.user)),
                .init("users", 2, .monitor, localCommand: .users(.names)),
                .init("list", 2, .monitor, localCommand: .users(.rules)),
            ]
        ),
        .init(
            "quit",
            -1,
            .anyone,
            flags: ["fast"],
            summary: "Closes the connection.",
            localCommand: .quit
        ),
        .init(
            "reset",
            1,
            .anyone,
            flags: ["fast"],
            summary: "Logs the connection out, clears its name and returns it to RESP2.",
            localCommand: .reset
        ),
    ]

    private static let server: [CommandSpec] = [
        .init(
            "dbsize",
            1,
            .app,
            flags: ["readonly", "fast"],
            summary: "Returns the number of keys, not counting sessions.",
            parser: RequestReader.dbsize
        ),
        .init(
            "info",
            -1,
            .user,
            flags: ["loading", "stale"],
            summary: "Returns the state and the statistics of this node.",
            parser: RequestReader.info
        ),
        .init(
            "command",
            -1,
            .user,
            flags: ["loading", "stale"],
            summary: "Describes the supported commands.",
            parser: RequestReader.command,
            subcommands: [
                .init("count", 2, .user, localCommand: .command(.count)),
                .init("docs", -2, .user, parser: RequestReader.commandDocs),
                .init("info", -2, .user, parser: RequestReader.commandInfo),
                .init("list", 2, .user, localCommand: .command(.list)),
            ]
        ),
        .init(
            "config",
            -2,
            .user,
            flags: ["admin", "loading"],
            summary: "Returns settings under their Redis names.",
            subcommands: [.init("get", -3, .user, parser: RequestReader.configGet)]
        ),
        .init(
            "slowlog",
            -2,
            .user,
            flags: ["loading", "stale"],
            summary: "Reads or clears this node's log of slow requests.",
            subcommands: [
                .init("get", -2, .user, parser: RequestReader.slowLog),
                .init("len", 2, .user, localCommand: .slowLog(.count)),
                .init("reset", 2, .admin, localCommand: .slowLog(.reset)),
            ]
        ),
        .init(
            "latency",
            -2,
            .user,
            flags: ["loading", "stale"],
            summary: "Returns the latency statistics of this node.",
            subcommands: [
                .init("latest", 2, .user, localCommand: .latency(.latest)),
                .init("histogram", -2, .user, parser: RequestReader.latencyHistogram),
            ]
        ),
        .init(
            "role",
            1,
            .user,
            flags: ["fast"],
            summary: "Returns 'master' on every node, whichever shard groups it leads.",
            localCommand: .role
        ),
        .init(
            "time",
            1,
            .user,
            flags: ["fast"],
            summary: "Returns this node's Unix time in seconds and microseconds.",
            localCommand: .time
        ),
        .init(
            "holdfast",
            -3,
            .admin,
            flags: ["admin", "stale"],
            summary: "Administers the cluster.",
            subcommands: [
                members, backup, policy, upgrade, users,
                .init("nonce", 2, .anyone, localCommand: .nonce),
                .init("events", -2, .admin, parser: RequestReader.allEvents),
                .init("log", 3, .node, parser: RequestReader.logEvent),
            ]
        ),
    ]

    private static let cluster: [CommandSpec] = [
        .init(
            "cluster",
            -2,
            .user,
            flags: ["stale"],
            summary: "Describes the cluster's nodes and slots in the formats of Redis Cluster.",
            subcommands: [
                .init("slots", 2, .user, localCommand: .cluster(.slots)),
                .init("shards", 2, .user, localCommand: .cluster(.shards)),
                .init("nodes", 2, .user, localCommand: .cluster(.nodes)),
                .init("info", 2, .user, localCommand: .cluster(.info)),
                .init("myid", 2, .user, localCommand: .cluster(.myID)),
                .init("keyslot", 3, .user, parser: RequestReader.keySlot),
            ]
        ),
        .init(
            "readonly",
            1,
            .user,
            flags: ["fast"],
            summary: "Has no effect, because reads always return current data.",
            localCommand: .readMode
        ),
        .init(
            "readwrite",
            1,
            .user,
            flags: ["fast"],
            summary: "Has no effect, because reads always return current data.",
            localCommand: .readMode
        ),
    ]

    // MARK: Subcommands of HOLDFAST

    private static let members = CommandSpec(
        "members",
        -3,
        .admin,
        summary: "Lists and changes the members of the shard groups.",
        subcommands: [
            .init("list", 3, .monitor, localCommand: .members(.list)),
            .init("add", -6, .admin, parser: RequestReader.addMember),
            .init("promote", 5, .admin, parser: RequestReader.promoteMember),
            .init("remove", 5, .admin, parser: RequestReader.removeMember),
        ]
    )

    private static let backup = CommandSpec(
        "backup",
        -3,
        .admin,
        summary: "Takes and downloads snapshots for a backup.",
        subcommands: [
            .init("cut", 4, .admin, parser: RequestReader.cutBackup),
            .init("read", -7, .admin, parser: RequestReader.readBackup),
        ]
    )

    private static let policy = CommandSpec(
        "policy",
        -3,
        .admin,
        summary: "Manages session policies.",
        subcommands: [
            .init("set", -4, .admin, parser: RequestReader.setPolicy),
            .init("end", -4, .admin, parser: RequestReader.endPolicy),
            .init("list", -3, .monitor, parser: RequestReader.listPolicies),
        ]
    )

    private static let upgrade = CommandSpec(
        "upgrade",
        -3,
        .admin,
        summary: "Reports and raises the cluster level.",
        subcommands: [
            .init("status", 3, .monitor, localCommand: .upgradeStatus),
            .init("finalize", -3, .admin, parser: RequestReader.finalizeUpgrade),
        ]
    )

    private static let users = CommandSpec(
        "users",
        -3,
        .admin,
        summary: "Manages the users of the cluster.",
        subcommands: [
            .init("list", -3, .monitor, parser: RequestReader.listUsers),
            .init("add", 6, .admin, parser: RequestReader.addUser),
            .init("change", -4, .admin, parser: RequestReader.changeUser),
            .init("remove", -4, .admin, parser: RequestReader.removeUser),
            .init("password", 6, .admin, parser: RequestReader.changePassword),
            .init("salt", 4, .admin, parser: RequestReader.readSalt),
        ]
    )
}
