// Answers the commands that involve no Raft group, such as PING, INFO, CLIENT and CLUSTER.

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import StateMachine
import Transport

extension ClientConnection {
    /// Returns the reply; `nil` if the command is answered later.
    func start(_ command: LocalCommand, _ frame: RequestFrame) throws(ErrorReply) -> RESPValue? {
        switch command {
        case .reply(let reply):
            if reply == .unknownSession { recordMalformedID(frame) }
            return reply
        case .select(let number): return try select(number)
        case .transaction(let command): return try start(command)
        case .script(let command): try start(command)
        case .subscription(let command): return try start(command)
        case .client(let command): return reply(to: command)
        case .quit:
            closeAfterRunningRequests()
            return .ok
        case .reset:
            (writer.version, name, identity) = (.two, [], .anonymous)
            (database, transaction) = (0, ClientTransaction())
            endSubscriptions { [self] in answerFront(.status("RESET")) }
        case .info(let sections):
            var info = NodeInfo(reactor.node, port: port)
            return .text(info.text(sections))
        case .command(let query): return query.reply
        case .configGet(let patterns): return settings(matching: patterns)
        case .time:
            let now = WallClock.microseconds()
            return .array([.text("\(now / 1_000_000)"), .text("\(now % 1_000_000)")])
        case .cluster(let query): return reply(to: query)
        case .nonce:
            nonce = Array("\(UInt64.random(in: 0 ... .max))-\(UInt64.random(in: 0 ... .max))".utf8)
            return .bulk(nonce[...])
        case .upgradeStatus: return levels
        case .users(let query): return reply(to: query)
        case .salt(let name): return reactor.node.users.salt(of: name).map(RESPValue.text) ?? .null
        case .slowLog(let command): return reply(to: command)
        case .latencies(let names): return latencies(of: names)
        case .members(let command): return start(command)
        case .backup(let command): return start(command)
        case .authenticate(let credentials): logIn(credentials)
        case .hello(let hello): handleHello(hello)
        }
        return nil
    }

    func reply(to hello: HelloRequest) -> RESPValue {
        if hello.isVersionUnknown { return RESPValue(.unknownProtocol) }
        if let version = hello.version { writer.version = version }
        if let name = hello.name { self.name = name }
        return .hello(writer.version, id: number, mode: port == .cluster ? "cluster" : "standalone")
    }

    /// The client's id, unique on this node.
    private var number: Int64 {
        Int64(clamping: id &* UInt64(reactor.node.reactorCount) &+ UInt64(reactor.index))
    }

    private func reply(to command: ClientCommand) -> RESPValue {
        switch command {
        case .id: return .integer(number)
        case .name: return name.isEmpty ? .null : .bulk(name[...])
        case .setName(let name):
            self.name = name
            return .ok
        case .info: return .text(clientInfo + "\n")
        case .list:
            // Only clients of this reactor: enough for a connection pool that looks for its own
            // client.
            let all = reactor.connections.values.filter { $0.call == nil }.sorted { $0.id < $1.id }
            return .text(all.map { $0.clientInfo + "\n" }.joined())
        case .user: return .text(user)
        }
    }

    /// Lists the users as Redis does, with the role instead of a command category.
    private func reply(to query: UsersQuery) -> RESPValue {
        .array(
            reactor.node.users.all.map { user in
                guard query == .rules else { return .bulk(user.name) }
                let (name, state) = (
                    String(decoding: user.name, as: UTF8.self), user.isEnabled ? "on" : "off"
                )
                return .text("user \(name) \(state) ~* &* -@all +@\(user.role.name)")
            }
        )
    }

    private var user: String {
        switch identity {
        case .anonymous: "default"
        case .user(let user): String(decoding: user.name, as: UTF8.self)
        case .cluster: Login.clusterUser
        }
    }

    /// This connection's line in CLIENT LIST and CLIENT INFO.
    private var clientInfo: String {
        let name = String(decoding: name, as: UTF8.self)
        let version = writer.version.rawValue
        return
            "id=\(number) addr=\(remoteEndpoint) name=\(name) db=\(database) user=\(user) "
            + "resp=\(version)"
    }

    private func settings(matching patterns: [GlobPattern]) -> RESPValue {
        let limits = reactor.limits
        let values: [(String, String)] = [
            ("appendfsync", "always"), ("appendonly", "yes"),
            ("cluster-enabled", port == .cluster ? "yes" : "no"),
            ("databases", "\(Database.selectable)"),
            ("maxclients", String(limits.clientsMax)), ("maxmemory", String(limits.memoryBytesMax)),
            ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", hasKeyEvents(database) ? "gxE" : ""),
            ("proto-max-bulk-len", String(limits.valueBytesMax)), ("save", ""), ("timeout", "0"),
        ]
        let found = values.filter { value in patterns.contains { $0.matches(value.0.utf8) } }
        return .map(found.map { RESPPair(key: .text($0), value: .text($1)) })
    }

    private func reply(to query: ClusterQuery) -> RESPValue {
        guard port == .cluster else {
            return .error("ERR This instance has cluster support disabled")
        }
        let view = ClusterView(reactor.node, from: channel?.localAddress)
        return switch query {
        case .slots: view.slotsReply
        case .shards: view.shardsReply
        case .nodes: .text(view.nodesText)
        case .info: .text(view.infoText)
        case .myID: .text(reactor.node.identifier(of: reactor.node.id))
        case .keySlot(let key): .number(HashSlot.of(key))
        }
    }
}

extension ErrorReply {
    static let unknownProtocol = ErrorReply("NOPROTO unsupported protocol version")
}

extension RESPValue {
    static func hello(_ version: RESPVersion, id: Int64, mode: String, role: String = "master")
        -> RESPValue
    {
        .map([
            .init("server", .text("redis")), .init("version", .text(NodeInfo.redisVersion)),
            .init("holdfast", .text(NodeContext.version)),
            .init("proto", .number(version.rawValue)),
            .init("id", .integer(id)), .init("mode", .text(mode)), .init("role", .text(role)),
            .init("modules", .array([])),
        ])
    }
}
