// The connection and server commands, such as PING, HELLO, INFO and COMMAND.

import HoldfastWire
import Keyspace

extension CommandTable {
    static let connection: [CommandRow] = [
        CommandRow(
            "PING [message]",
            "Returns PONG, or the given message.",
            .user,
            RequestReader.ping
        ).cheap(in: .connection).with([.runsInScripts, .pings]),
        CommandRow("ECHO message", "Returns the given message.", .user, RequestReader.echo)
            .cheap(in: .connection).with(.runsInScripts),
        CommandRow(
            "HELLO [version [AUTH user password] [SETNAME name] [APP name]]",
            "Describes the server, and optionally selects the protocol and logs in. "
                + "With APP an operator works in another application than the default one.",
            .anyone,
            RequestReader.hello
        ).cheap(in: .connection),
        CommandRow(
            "SELECT database",
            "Selects one of the databases 0 to 15. In an application, 0 means its first.",
            .user,
            RequestReader.select
        ).cheap(in: .application).with(.runsInScripts),
        CommandRow(
            "AUTH [user] password",
            "Logs the connection in as a user.",
            .anyone,
            RequestReader.auth
        ).cheap(in: .connection),
        .init(
            "ACL subcommand [argument...]",
            "Lists the users, or returns the user of the connection.",
            .user,
            scope: .connection,
            tariff: .report
        ),
        .init(
            "ACL WHOAMI",
            "Returns the connection's user.",
            .user,
            tariff: .arguments,
            local: .client(.user)
        ),
        .init(
            "ACL USERS",
            "Lists the names of the users.",
            .monitor,
            scope: .cluster,
            local: .users(.names)
        ),
        .init(
            "ACL LIST",
            "Lists the users with their roles.",
            .monitor,
            scope: .cluster,
            local: .users(.rules)
        ),
        CommandRow("QUIT [argument...]", "Closes the connection.", .anyone, local: .quit)
            .cheap(in: .connection),
        CommandRow(
            "RESET",
            "Logs the connection out, and makes it like a new one.",
            .anyone,
            local: .reset
        ).cheap(in: .connection),
    ]

    static let server: [CommandRow] = [
        .init(
            "INFO [section...]",
            "Returns the state and the statistics of this node.",
            .user,
            scope: .application,
            tariff: .report,
            RequestReader.info,
            flags: "loading stale"
        ),
        .init(
            "COMMAND [subcommand [argument...]]",
            "Describes the supported commands.",
            .user,
            scope: .connection,
            tariff: .report,
            local: .command(.all),
            flags: "loading stale"
        ),
        .init("COMMAND COUNT", "Returns the number of commands.", .user, local: .command(.count)),
        .init(
            "COMMAND DOCS [name...]",
            "Returns summaries and arguments.",
            .user,
            RequestReader.commandDocs
        ),
        .init(
            "COMMAND INFO [name...]",
            "Returns arities, flags and keys.",
            .user,
            RequestReader.commandInfo
        ),
        .init("COMMAND LIST", "Lists the names of the commands.", .user, local: .command(.list)),
        .init(
            "CONFIG subcommand [argument...]",
            "Returns settings under their Redis names.",
            .user,
            scope: .shared,
            tariff: .report,
            flags: "admin loading"
        ),
        .init(
            "CONFIG GET pattern...",
            "Returns the settings that match.",
            .user,
            RequestReader.configGet
        ),
        .init(
            "CONFIG SET <setting value>...",
            "Accepts a value of notify-keyspace-events within the fixed 'Egx'; changes nothing.",
            .user,
            tariff: .arguments,
            RequestReader.configSet
        ),
        .init(
            "SLOWLOG subcommand [argument...]",
            "Reads or clears this node's log of slow requests.",
            .user,
            scope: .application,
            tariff: .report,
            flags: "loading stale"
        ),
        .init(
            "SLOWLOG GET [count]",
            "Returns slow requests, without their arguments.",
            .user,
            RequestReader.slowLog
        ),
        .init("SLOWLOG LEN", "Returns the number of entries.", .user, local: .slowLog(.count)),
        .init(
            "SLOWLOG RESET",
            "Removes all entries.",
            .admin,
            scope: .cluster,
            local: .slowLog(.reset)
        ),
        .init(
            "LATENCY subcommand [argument...]",
            "Returns the latency statistics of this node.",
            .user,
            scope: .shared,
            tariff: .report,
            flags: "loading stale"
        ),
        .init("LATENCY LATEST", "Returns an empty list.", .user, local: .reply(.array([]))),
        .init(
            "LATENCY HISTOGRAM [name...]",
            "Returns the latencies of commands.",
            .user,
            RequestReader.latencyHistogram
        ),
        .init(
            "MEMORY subcommand [argument...]",
            "Returns the memory of a key.",
            .app,
            scope: .connection,
            tariff: .arguments
        ),
        CommandRow(
            "ROLE",
            "Returns 'master' on every node, whichever shard groups it leads.",
            .user,
            local: .reply(.array([.text("master"), .integer(0), .array([])]))
        ).cheap(in: .connection),
        CommandRow(
            "TIME",
            "Returns the Unix time in seconds and microseconds.",
            .user,
            local: .time
        ).cheap(in: .connection).with(.runsInScripts),
    ]

    static let cluster: [CommandRow] = [
        .init(
            "CLUSTER subcommand [argument...]",
            "Describes the cluster's nodes and slots in the formats of Redis Cluster.",
            .user,
            scope: .shared,
            tariff: .report,
            flags: "stale"
        ),
        .init("CLUSTER SLOTS", "Lists the slots of each leader.", .user, local: .cluster(.slots)),
        .init("CLUSTER SHARDS", "Lists each leader as a shard.", .user, local: .cluster(.shards)),
        .init("CLUSTER NODES", "Lists the leaders and this node.", .user, local: .cluster(.nodes)),
        .init(
            "CLUSTER INFO",
            "Reports whether all slots have leaders.",
            .user,
            local: .cluster(.info)
        ),
        .init(
            "CLUSTER MYID",
            "Returns this node's id.",
            .user,
            tariff: .arguments,
            local: .cluster(.myID)
        ),
        .init(
            "CLUSTER KEYSLOT text",
            "Returns the hash slot of a key.",
            .user,
            tariff: .arguments,
            RequestReader.keySlot
        ),
        CommandRow(
            "READONLY",
            "Has no effect, because reads always return current data.",
            .user,
            local: .reply(.ok)
        ).cheap(in: .connection),
        CommandRow(
            "READWRITE",
            "Has no effect, because reads always return current data.",
            .user,
            local: .reply(.ok)
        ).cheap(in: .connection),
    ]
}

extension RequestReader {
    func ping(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 2 else { throw .arity("ping") }
        return frame.count == 2 ? echo(frame) : .local(.reply(.status("PONG")))
    }

    func echo(_ frame: RequestFrame) -> Operation { .local(.reply(.bulk(frame.bytes(1)[...]))) }

    func select(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.select(try integer(frame, 1)))
    }

    func auth(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 3 else { throw .syntax }
        let user = frame.count == 3 ? frame.bytes(1) : nil
        let password = frame.bytes(frame.count - 1)
        return .local(.authenticate(Credentials(user: user, password: password)))
    }

    func hello(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var hello = HelloRequest()
        guard frame.count > 1 else { return .local(.hello(hello)) }
        guard let version = frame.integer(1) else {
            throw ErrorReply("ERR Protocol version is not an integer or out of range")
        }
        hello.version = RESPVersion(rawValue: Int(version))
        hello.isVersionUnknown = hello.version == nil
        var option = OptionCursor(frame, from: 2)
        while option.next() {
            switch option.keyword {
            case "AUTH" where option.hasValues(2):
                let user = frame.bytes(try option.value())
                hello.credentials = Credentials(
                    user: user,
                    password: frame.bytes(try option.value())
                )
            case "SETNAME" where option.hasValues():
                hello.name = try clientName(frame, option.value())
            case "APP" where option.hasValues():
                hello.application = try applicationName(frame, option.value())
            default:
                let word = Self.excerpt(frame, option.index, ErrorReply.excerptBytesMax)
                throw ErrorReply("ERR Syntax error in HELLO option '\(word)'")
            }
        }
        return .local(.hello(hello))
    }

    func info(_ frame: RequestFrame) -> Operation {
        .local(.info(strings(frame, from: 1).map { $0.lowercased() }))
    }

    func configGet(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard (2..<frame.count).allSatisfy({ frame.byteCount($0) <= KeyspaceLimits.patternBytes })
        else { throw .longPattern }
        let patterns = (2..<frame.count).map { GlobPattern(frame.bytes($0), ignoringCase: true) }
        return .local(.configGet(patterns))
    }

    func configSet(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count == 4, frame.equals(2, "NOTIFY-KEYSPACE-EVENTS") else {
            throw ErrorReply(
                "ERR Unsupported CONFIG parameter: settings are in the configuration file"
            )
        }
        guard frame.bytes(3).allSatisfy("Egx".utf8.contains) else {
            throw ErrorReply(
                "ERR the events of keys are always those of 'Egx'; there are no others"
            )
        }
        return .local(.reply(.ok))
    }

    /// The default count is 10, as in Redis, and -1 means all.
    func slowLog(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 3 else { throw .arity("slowlog|get") }
        guard frame.count == 3 else { return .local(.slowLog(.list(10))) }
        let count = try integer(frame, 2)
        guard count >= -1 else {
            throw ErrorReply("ERR count should be greater than or equal to -1")
        }
        return .local(.slowLog(.list(count == -1 ? .max : Int(clamping: count))))
    }

    func latencyHistogram(_ frame: RequestFrame) -> Operation {
        .local(.latencies(strings(frame, from: 2).map { $0.lowercased() }))
    }

    func keySlot(_ frame: RequestFrame) -> Operation {
        .local(.cluster(.keySlot(frame.bytes(2))))
    }

    func commandDocs(_ frame: RequestFrame) -> Operation {
        .local(.command(.docs(strings(frame, from: 2))))
    }

    func commandInfo(_ frame: RequestFrame) -> Operation {
        let names = strings(frame, from: 2)
        return .local(.command(names.isEmpty ? .all : .info(names)))
    }

    /// Returns names of commands or sections. No name is this long, and changing the case of
    /// megabytes would take a second.
    private func strings(_ frame: RequestFrame, from start: Int) -> [String] {
        (start..<frame.count).map { Self.excerpt(frame, $0, ErrorReply.excerptBytesMax) }
    }
}
