// Lists all commands that clients may send, with the required permission, the parser, and the data
// that COMMAND returns. A command that is not listed does not exist.
//
// An entry has: name, arity (-N means at least N), permission, flags, key positions, summary, the
// parser (`by:`), and the reply if the key or session cannot exist (`or:`). See `CommandSpec`.

package enum CommandTable {
    package static var all: [CommandSpec] { numbered.commands }

    /// The names of all commands and subcommands, such as `session|create`, indexed by number.
    package static var names: [String] { numbered.names }

    private static let numbered: (commands: [CommandSpec], names: [String]) = {
        var names: [String] = []
        func number(_ command: CommandSpec, _ path: String) -> CommandSpec {
            var command = command
            command.number = names.count
            names.append(path + command.name)
            let subcommandPath = path + command.name + "|"
            command.subcommands = command.subcommands.map { number($0, subcommandPath) }
            return command
        }
        let groups = [
            ("string", strings), ("generic", keyspace), ("session", sessions),
            ("connection", connection), ("server", server), ("cluster", cluster),
        ]
        let commands = groups.flatMap { group, commands in
            commands.map { command in
                var command = number(command, "")
                command.group = group
                return command
            }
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

    private typealias Read = RequestReader

    // Key positions: the first argument, all arguments, or no argument.
    private static let one = (first: 1, last: 1, step: 1)
    private static let many = (first: 1, last: -1, step: 1)
    private static let none = (first: 0, last: 0, step: 0)

    private static let readOnly = ["readonly", "fast"]
    private static let update = ["write", "fast"]
    private static let insert = ["write", "denyoom"]

    private static let strings: [CommandSpec] = [
        .init("get", 2, .app, readOnly, one, "The value of a key.", by: Read.get, or: .null),
        .init("set", -3, .app, insert, one, "Sets a key's value.", by: Read.set),
        .init("setex", 4, .app, insert, one, "Sets a value with a TTL in s.", by: Read.setex),
        .init("psetex", 4, .app, insert, one, "Sets a value with a TTL in ms.", by: Read.psetex),
        .init("setnx", 3, .app, insert + ["fast"], one, "Sets a new key.", by: Read.setnx),
        .init("getex", -2, .app, update, one, "Reads, sets expiry.", by: Read.getex, or: .null),
        .init("getdel", 2, .app, update, one, "Reads and deletes.", by: Read.getdel, or: .null),
        .init("strlen", 2, .app, readOnly, one, "Length of a value.", by: Read.strlen, or: .zero),
        .init("mget", -2, .app, readOnly, many, "Values of several keys.", by: Read.mget),
    ]

    private static let keyspace: [CommandSpec] = [
        .init("del", -2, .app, ["write"], many, "Deletes keys.", by: Read.del, or: .zero),
        .init("unlink", -2, .app, update, many, "Deletes keys.", by: Read.del, or: .zero),
        .init("exists", -2, .app, readOnly, many, "Counts keys.", by: Read.exists, or: .zero),
        .init("expire", -3, .app, update, one, "Expiry in seconds.", by: Read.expire, or: .zero),
        .init("pexpire", -3, .app, update, one, "Expiry in ms.", by: Read.pexpire, or: .zero),
        .init("expireat", -3, .app, update, one, "Expiry, Unix s.", by: Read.expireat, or: .zero),
        .init(
            "pexpireat",
            -3,
            .app,
            update,
            one,
            "Expiry, Unix ms.",
            by: Read.pexpireat,
            or: .zero
        ),
        .init("ttl", 2, .app, readOnly, one, "Seconds left.", by: Read.ttl, or: .integer(-2)),
        .init(
            "pttl",
            2,
            .app,
            readOnly,
            one,
            "Milliseconds left.",
            by: Read.pttl,
            or: .integer(-2)
        ),
        .init("persist", 2, .app, update, one, "Drops the expiry.", by: Read.persist, or: .zero),
        .init("type", 2, .app, readOnly, one, "The type of a value.", by: Read.type, or: .noType),
        .init("scan", -2, .app, ["readonly"], none, "Iterates over the keys.", by: Read.scan),
    ]

    private static let sessions: [CommandSpec] = [
        .init(
            "session",
            -3,
            .app,
            insert,
            (first: 2, last: 2, step: 1),
            subcommands: [
                .init("create", -3, .app, by: Read.create),
                .init("validate", -3, .checker, by: Read.validate, or: .unknownSession),
                .init("renew", -3, .app, by: Read.renew, or: .unknownSession),
                .init("rotate", -3, .app, by: Read.rotate, or: .unknownSession),
                .init("revoke", -3, .app, by: Read.revoke, or: .zero),
                .init("revokeall", -3, .app, by: Read.revokeAll),
                .init("list", 3, .app, by: Read.list),
                .init("get", -3, .app, by: Read.getFields, or: .null),
                .init("set", -3, .app, by: Read.setFields, or: .null),
                .init("unset", -3, .app, by: Read.unsetFields, or: .null),
                .init("take", -3, .app, by: Read.takeField, or: .null),
                .init("lock", -4, .app, by: Read.lock, or: .null),
                .init("unlock", 4, .app, by: Read.unlock, or: .null),
                .init("challenge", 3, .app, by: Read.challenge, or: .null),
                .init("prove", 6, .app, by: Read.prove, or: .null),
                .init("events", -3, .app, by: Read.events),
            ]
        )
    ]

    private static let connection: [CommandSpec] = [
        .init("ping", -1, .user, ["fast"], none, "Returns PONG.", by: Read.ping),
        .init("echo", 2, .user, ["fast"], none, "Returns its argument.", by: Read.echo),
        .init("hello", -1, .anyone, ["fast"], none, "Sets the protocol version.", by: Read.hello),
        .init("select", 2, .user, ["fast"], none, "There is one database, 0.", by: Read.select),
        .init("auth", -2, .anyone, ["fast"], none, "Logs a user in.", by: Read.auth),
        .init(
            "client",
            -2,
            .user,
            subcommands: [
                .init("id", 2, .user, always: .client(.id)),
                .init("getname", 2, .user, always: .client(.name)),
                .init("setname", 3, .user, by: Read.clientSetName),
                .init("setinfo", 4, .user, always: .client(.accepted)),
                .init("no-evict", 3, .user, always: .client(.accepted)),
                .init("no-touch", 3, .user, always: .client(.accepted)),
                .init("info", 2, .user, always: .client(.info)),
                .init("list", -2, .user, always: .client(.list)),
            ]
        ),
        .init(
            "acl",
            -2,
            .user,
            subcommands: [
                .init("whoami", 2, .user, always: .client(.user)),
                .init("users", 2, .monitor, always: .users(.names)),
                .init("list", 2, .monitor, always: .users(.rules)),
            ]
        ),
        .init("quit", -1, .anyone, ["fast"], "Closes the connection.", always: .quit),
        .init("reset", 1, .anyone, ["fast"], "Resets the connection.", always: .reset),
    ]

    private static let server: [CommandSpec] = [
        .init("dbsize", 1, .app, readOnly, none, "The number of keys.", by: Read.dbsize),
        .init("info", -1, .user, ["loading", "stale"], none, "About this node.", by: Read.info),
        .init(
            "command",
            -1,
            .user,
            ["loading", "stale"],
            by: Read.command,
            subcommands: [
                .init("count", 2, .user, always: .command(.count)),
                .init("docs", -2, .user, by: Read.commandDocs),
                .init("info", -2, .user, by: Read.commandInfo),
                .init("list", 2, .user, always: .command(.list)),
            ]
        ),
        .init(
            "config",
            -2,
            .user,
            ["admin", "loading"],
            subcommands: [.init("get", -3, .user, by: Read.configGet)]
        ),
        .init(
            "slowlog",
            -2,
            .user,
            ["loading", "stale"],
            subcommands: [
                .init("get", -2, .user, by: Read.slowLog),
                .init("len", 2, .user, always: .slowLog(.count)),
                .init("reset", 2, .admin, always: .slowLog(.reset)),
            ]
        ),
        .init(
            "latency",
            -2,
            .user,
            ["loading", "stale"],
            subcommands: [
                .init("latest", 2, .user, always: .latency(.latest)),
                .init("histogram", -2, .user, by: Read.latencyHistogram),
            ]
        ),
        .init("role", 1, .user, ["fast"], "The role of this node.", always: .role),
        .init("time", 1, .user, ["fast"], "The time of this node.", always: .time),
        .init(
            "holdfast",
            -3,
            .admin,
            ["admin", "stale"],
            subcommands: [
                members, backup, policy, upgrade, users,
                .init("nonce", 2, .anyone, always: .nonce),
                .init("events", -2, .admin, by: Read.allEvents),
                .init("log", 3, .node, by: Read.logEvent),
            ]
        ),
    ]

    private static let members = CommandSpec(
        "members",
        -3,
        .admin,
        subcommands: [
            .init("list", 3, .monitor, always: .members(.list)),
            .init("add", -6, .admin, by: Read.addMember),
            .init("promote", 5, .admin, by: Read.promoteMember),
            .init("remove", 5, .admin, by: Read.removeMember),
        ]
    )

    private static let backup = CommandSpec(
        "backup",
        -3,
        .admin,
        subcommands: [
            .init("cut", 4, .admin, by: Read.cutBackup),
            .init("read", -7, .admin, by: Read.readBackup),
        ]
    )

    private static let policy = CommandSpec(
        "policy",
        -3,
        .admin,
        subcommands: [
            .init("set", -4, .admin, by: Read.setPolicy),
            .init("end", -4, .admin, by: Read.endPolicy),
            .init("list", -3, .monitor, by: Read.listPolicies),
        ]
    )

    private static let upgrade = CommandSpec(
        "upgrade",
        -3,
        .admin,
        subcommands: [
            .init("status", 3, .monitor, always: .upgradeStatus),
            .init("finalize", -3, .admin, by: Read.finalizeUpgrade),
        ]
    )

    private static let users = CommandSpec(
        "users",
        -3,
        .admin,
        subcommands: [
            .init("list", -3, .monitor, by: Read.listUsers),
            .init("add", -6, .admin, by: Read.addUser),
            .init("change", -4, .admin, by: Read.changeUser),
            .init("remove", -4, .admin, by: Read.removeUser),
        ]
    )

    private static let cluster: [CommandSpec] = [
        .init(
            "cluster",
            -2,
            .user,
            ["stale"],
            subcommands: [
                .init("slots", 2, .user, always: .cluster(.slots)),
                .init("shards", 2, .user, always: .cluster(.shards)),
                .init("nodes", 2, .user, always: .cluster(.nodes)),
                .init("info", 2, .user, always: .cluster(.info)),
                .init("myid", 2, .user, always: .cluster(.myID)),
                .init("keyslot", 3, .user, by: Read.keySlot),
            ]
        ),
        // All nodes read linearizably, so these commands have no effect.
        .init("readonly", 1, .user, ["fast"], "Reads are always current.", always: .readMode),
        .init("readwrite", 1, .user, ["fast"], "Reads are always current.", always: .readMode),
    ]
}
