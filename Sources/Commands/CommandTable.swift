// Lists all commands that clients may send, with the required permission, the parser, and the data
// that COMMAND returns. A command that is not listed does not exist.
//
// The positional arguments of an entry are: name, arity (-N means at least N), permission, flags,
// key positions and summary. `CommandSpec` documents each.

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

    private static let oneKey = (first: 1, last: 1, step: 1)
    private static let allKeys = (first: 1, last: -1, step: 1)
    private static let noKeys = (first: 0, last: 0, step: 0)

    private static let readOnly = ["readonly", "fast"]
    private static let update = ["write", "fast"]
    private static let insert = ["write", "denyoom"]

    private static let strings: [CommandSpec] = [
        .init(
            "get",
            2,
            .app,
            readOnly,
            oneKey,
            "The value of a key.",
            parser: Read.get,
            ifAbsent: .null
        ),
        .init("set", -3, .app, insert, oneKey, "Sets a key's value.", parser: Read.set),
        .init(
            "setex",
            4,
            .app,
            insert,
            oneKey,
            "Sets a value with a TTL in s.",
            parser: Read.setex
        ),
        .init(
            "psetex",
            4,
            .app,
            insert,
            oneKey,
            "Sets a value with a TTL in ms.",
            parser: Read.psetex
        ),
        .init("setnx", 3, .app, insert + ["fast"], oneKey, "Sets a new key.", parser: Read.setnx),
        .init(
            "getex",
            -2,
            .app,
            update,
            oneKey,
            "Reads, sets expiry.",
            parser: Read.getex,
            ifAbsent: .null
        ),
        .init(
            "getdel",
            2,
            .app,
            update,
            oneKey,
            "Reads and deletes.",
            parser: Read.getdel,
            ifAbsent: .null
        ),
        .init(
            "strlen",
            2,
            .app,
            readOnly,
            oneKey,
            "Length of a value.",
            parser: Read.strlen,
            ifAbsent: .zero
        ),
        .init("mget", -2, .app, readOnly, allKeys, "Values of several keys.", parser: Read.mget),
    ]

    private static let keyspace: [CommandSpec] = [
        .init(
            "del",
            -2,
            .app,
            ["write"],
            allKeys,
            "Deletes keys.",
            parser: Read.del,
            ifAbsent: .zero
        ),
        .init(
            "unlink",
            -2,
            .app,
            update,
            allKeys,
            "Deletes keys.",
            parser: Read.del,
            ifAbsent: .zero
        ),
        .init(
            "exists",
            -2,
            .app,
            readOnly,
            allKeys,
            "Counts keys.",
            parser: Read.exists,
            ifAbsent: .zero
        ),
        .init(
            "expire",
            -3,
            .app,
            update,
            oneKey,
            "Expiry in seconds.",
            parser: Read.expire,
            ifAbsent: .zero
        ),
        .init(
            "pexpire",
            -3,
            .app,
            update,
            oneKey,
            "Expiry in ms.",
            parser: Read.pexpire,
            ifAbsent: .zero
        ),
        .init(
            "expireat",
            -3,
            .app,
            update,
            oneKey,
            "Expiry, Unix s.",
            parser: Read.expireat,
            ifAbsent: .zero
        ),
        .init(
            "pexpireat",
            -3,
            .app,
            update,
            oneKey,
            "Expiry, Unix ms.",
            parser: Read.pexpireat,
            ifAbsent: .zero
        ),
        .init(
            "ttl",
            2,
            .app,
            readOnly,
            oneKey,
            "Seconds left.",
            parser: Read.ttl,
            ifAbsent: .integer(-2)
        ),
        .init(
            "pttl",
            2,
            .app,
            readOnly,
            oneKey,
            "Milliseconds left.",
            parser: Read.pttl,
            ifAbsent: .integer(-2)
        ),
        .init(
            "persist",
            2,
            .app,
            update,
            oneKey,
            "Drops the expiry.",
            parser: Read.persist,
            ifAbsent: .zero
        ),
        .init(
            "type",
            2,
            .app,
            readOnly,
            oneKey,
            "The type of a value.",
            parser: Read.type,
            ifAbsent: .noType
        ),
        .init("scan", -2, .app, ["readonly"], noKeys, "Iterates over the keys.", parser: Read.scan),
    ]

    private static let sessions: [CommandSpec] = [
        .init(
            "session",
            -3,
            .app,
            insert,
            (first: 2, last: 2, step: 1),
            subcommands: [
                .init("create", -3, .app, parser: Read.create),
                .init("validate", -3, .checker, parser: Read.validate, ifAbsent: .unknownSession),
                .init("renew", -3, .app, parser: Read.renew, ifAbsent: .unknownSession),
                .init("rotate", -3, .app, parser: Read.rotate, ifAbsent: .unknownSession),
                .init("revoke", -3, .app, parser: Read.revoke, ifAbsent: .zero),
                .init("revokeall", -3, .app, parser: Read.revokeAll),
                .init("list", 3, .app, parser: Read.list),
                .init("get", -3, .app, parser: Read.getFields, ifAbsent: .null),
                .init("set", -3, .app, parser: Read.setFields, ifAbsent: .null),
                .init("unset", -3, .app, parser: Read.unsetFields, ifAbsent: .null),
                .init("take", -3, .app, parser: Read.takeField, ifAbsent: .null),
                .init("lock", -4, .app, parser: Read.lock, ifAbsent: .null),
                .init("unlock", 4, .app, parser: Read.unlock, ifAbsent: .null),
                .init("challenge", 3, .app, parser: Read.challenge, ifAbsent: .null),
                .init("prove", 6, .app, parser: Read.prove, ifAbsent: .null),
                .init("events", -3, .app, parser: Read.events),
            ]
        )
    ]

    private static let connection: [CommandSpec] = [
        .init("ping", -1, .user, ["fast"], noKeys, "Returns PONG.", parser: Read.ping),
        .init("echo", 2, .user, ["fast"], noKeys, "Returns its argument.", parser: Read.echo),
        .init(
            "hello",
            -1,
            .anyone,
            ["fast"],
            noKeys,
            "Sets the protocol version.",
            parser: Read.hello
        ),
        .init(
            "select",
            2,
            .user,
            ["fast"],
            noKeys,
            "There is one database, 0.",
            parser: Read.select
        ),
        .init("auth", -2, .anyone, ["fast"], noKeys, "Logs a user in.", parser: Read.auth),
        .init(
            "client",
            -2,
            .user,
            subcommands: [
                .init("id", 2, .user, always: .client(.id)),
                .init("getname", 2, .user, always: .client(.name)),
                .init("setname", 3, .user, parser: Read.clientSetName),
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
        .init("dbsize", 1, .app, readOnly, noKeys, "The number of keys.", parser: Read.dbsize),
        .init(
            "info",
            -1,
            .user,
            ["loading", "stale"],
            noKeys,
            "About this node.",
            parser: Read.info
        ),
        .init(
            "command",
            -1,
            .user,
            ["loading", "stale"],
            parser: Read.command,
            subcommands: [
                .init("count", 2, .user, always: .command(.count)),
                .init("docs", -2, .user, parser: Read.commandDocs),
                .init("info", -2, .user, parser: Read.commandInfo),
                .init("list", 2, .user, always: .command(.list)),
            ]
        ),
        .init(
            "config",
            -2,
            .user,
            ["admin", "loading"],
            subcommands: [.init("get", -3, .user, parser: Read.configGet)]
        ),
        .init(
            "slowlog",
            -2,
            .user,
            ["loading", "stale"],
            subcommands: [
                .init("get", -2, .user, parser: Read.slowLog),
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
                .init("histogram", -2, .user, parser: Read.latencyHistogram),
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
                .init("events", -2, .admin, parser: Read.allEvents),
                .init("log", 3, .node, parser: Read.logEvent),
            ]
        ),
    ]

    private static let members = CommandSpec(
        "members",
        -3,
        .admin,
        subcommands: [
            .init("list", 3, .monitor, always: .members(.list)),
            .init("add", -6, .admin, parser: Read.addMember),
            .init("promote", 5, .admin, parser: Read.promoteMember),
            .init("remove", 5, .admin, parser: Read.removeMember),
        ]
    )

    private static let backup = CommandSpec(
        "backup",
        -3,
        .admin,
        subcommands: [
            .init("cut", 4, .admin, parser: Read.cutBackup),
            .init("read", -7, .admin, parser: Read.readBackup),
        ]
    )

    private static let policy = CommandSpec(
        "policy",
        -3,
        .admin,
        subcommands: [
            .init("set", -4, .admin, parser: Read.setPolicy),
            .init("end", -4, .admin, parser: Read.endPolicy),
            .init("list", -3, .monitor, parser: Read.listPolicies),
        ]
    )

    private static let upgrade = CommandSpec(
        "upgrade",
        -3,
        .admin,
        subcommands: [
            .init("status", 3, .monitor, always: .levels),
            .init("finalize", -3, .admin, parser: Read.finalizeUpgrade),
        ]
    )

    private static let users = CommandSpec(
        "users",
        -3,
        .admin,
        subcommands: [
            .init("list", -3, .monitor, parser: Read.listUsers),
            .init("add", -6, .admin, parser: Read.addUser),
            .init("change", -4, .admin, parser: Read.changeUser),
            .init("remove", -4, .admin, parser: Read.removeUser),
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
                .init("keyslot", 3, .user, parser: Read.keySlot),
            ]
        ),
        // All nodes read linearizably, so these commands have no effect.
        .init("readonly", 1, .user, ["fast"], "Reads are always current.", always: .readMode),
        .init("readwrite", 1, .user, ["fast"], "Reads are always current.", always: .readMode),
    ]
}
