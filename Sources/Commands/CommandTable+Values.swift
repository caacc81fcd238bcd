// Lists the Redis-compatible commands for keys and their values. `CommandTable.swift` explains the
// entries.

extension CommandTable {
    /// The key positions of a command whose only key follows its name.
    private static let firstArgument = (first: 1, last: 1, step: 1)
    /// The key positions of a command that takes nothing but keys.
    private static let allArguments = (first: 1, last: -1, step: 1)

    static let strings: [CommandSpec] = [
        .init(
            "get",
            2,
            .app,
            flags: ["readonly", "fast"],
            keys: firstArgument,
            summary: "Returns the value of a key.",
            parser: RequestReader.get,
            absentReply: .null
        ),
        .init(
            "set",
            -3,
            .app,
            flags: ["write", "denyoom"],
            keys: firstArgument,
            summary: "Sets the value of a key, optionally with an expiry or a condition.",
            parser: RequestReader.set
        ),
        .init(
            "setex",
            4,
            .app,
            flags: ["write", "denyoom"],
            keys: firstArgument,
            summary: "Sets the value of a key and its time to live in seconds.",
            parser: RequestReader.setex
        ),
        .init(
            "psetex",
            4,
            .app,
            flags: ["write", "denyoom"],
            keys: firstArgument,
            summary: "Sets the value of a key and its time to live in milliseconds.",
            parser: RequestReader.psetex
        ),
        .init(
            "setnx",
            3,
            .app,
            flags: ["write", "denyoom", "fast"],
            keys: firstArgument,
            summary: "Sets the value of a key if the key does not exist.",
            parser: RequestReader.setnx
        ),
        .init(
            "getex",
            -2,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Returns the value of a key, and optionally sets or removes its expiry.",
            parser: RequestReader.getex,
            absentReply: .null
        ),
        .init(
            "getdel",
            2,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Returns the value of a key and deletes the key.",
            parser: RequestReader.getdel,
            absentReply: .null
        ),
        .init(
            "strlen",
            2,
            .app,
            flags: ["readonly", "fast"],
            keys: firstArgument,
            summary: "Returns the length of a key's value in bytes.",
            parser: RequestReader.strlen,
            absentReply: .zero
        ),
        .init(
            "mget",
            -2,
            .app,
            flags: ["readonly", "fast"],
            keys: allArguments,
            summary: "Returns the value of each given key.",
            parser: RequestReader.mget
        ),
    ]

    static let keyspace: [CommandSpec] = [
        .init(
            "del",
            -2,
            .app,
            flags: ["write"],
            keys: allArguments,
            summary: "Deletes the given keys and returns how many of them existed.",
            parser: RequestReader.del,
            absentReply: .zero
        ),
        .init(
            "unlink",
            -2,
            .app,
            flags: ["write", "fast"],
            keys: allArguments,
            summary: "Deletes the given keys, exactly as DEL does.",
            parser: RequestReader.del,
            absentReply: .zero
        ),
        .init(
            "exists",
            -2,
            .app,
            flags: ["readonly", "fast"],
            keys: allArguments,
            summary: "Returns how many of the given keys exist.",
            parser: RequestReader.exists,
            absentReply: .zero
        ),
        .init(
            "expire",
            -3,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Sets a key to expire after a number of seconds.",
            parser: RequestReader.expire,
            absentReply: .zero
        ),
        .init(
            "pexpire",
            -3,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Sets a key to expire after a number of milliseconds.",
            parser: RequestReader.pexpire,
            absentReply: .zero
        ),
        .init(
            "expireat",
            -3,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Sets a key to expire at a Unix time given in seconds.",
            parser: RequestReader.expireat,
            absentReply: .zero
        ),
        .init(
            "pexpireat",
            -3,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Sets a key to expire at a Unix time given in milliseconds.",
            parser: RequestReader.pexpireat,
            absentReply: .zero
        ),
        .init(
            "ttl",
            2,
            .app,
            flags: ["readonly", "fast"],
            keys: firstArgument,
            summary: "Returns the number of seconds until a key expires.",
            parser: RequestReader.ttl,
            absentReply: .integer(-2)
        ),
        .init(
            "pttl",
            2,
            .app,
            flags: ["readonly", "fast"],
            keys: firstArgument,
            summary: "Returns the number of milliseconds until a key expires.",
            parser: RequestReader.pttl,
            absentReply: .integer(-2)
        ),
        .init(
            "persist",
            2,
            .app,
            flags: ["write", "fast"],
            keys: firstArgument,
            summary: "Removes the expiry of a key, so that the key is kept until it is deleted.",
            parser: RequestReader.persist,
            absentReply: .zero
        ),
        .init(
            "type",
            2,
            .app,
            flags: ["readonly", "fast"],
            keys: firstArgument,
            summary: "Returns 'string' if a key exists, and 'none' if it does not.",
            parser: RequestReader.type,
            absentReply: .noType
        ),
        .init(
            "scan",
            -2,
            .app,
            flags: ["readonly"],
            summary: "Returns a page of keys and the cursor for the next page.",
            parser: RequestReader.scan
        ),
    ]
}
