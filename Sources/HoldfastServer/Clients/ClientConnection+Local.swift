// Answers the commands that involve no Raft group, such as PING, INFO, CLIENT and CLUSTER.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import StateMachine
import Transport

extension ClientConnection {
    func answer(_ command: LocalCommand) {
        switch command {
        case .ping(let text):
            if let text { writer.bulk(text) } else { writer.status("PONG") }
        case .echo(let text): writer.bulk(text)
        case .select(let number): select(number)
        case .client(let command): answer(command)
        case .quit:
            writer.status("OK")
            closeAfterRunningRequests()
        case .reset:
            writer.version = .two
            name = []
            identity = .anonymous
            writer.status("RESET")
        case .info(let sections):
            var info = NodeInfo(reactor.node, port: port)
            writer.bulk(info.text(sections))
        case .command(let query): CommandDescriptions.write(query, into: &writer)
        case .configGet(let patterns): answerConfiguration(patterns)
        case .role:
            writer.array(3)
            writer.bulk("master")
            writer.integer(0)
            writer.array(0)
        case .time:
            let now = WallClock.microseconds()
            writer.array(2)
            writer.bulk(String(now / 1_000_000))
            writer.bulk(String(now % 1_000_000))
        case .readMode: writer.status("OK")
        case .cluster(let query): answer(query)
        case .absent(let reply): writer.absent(reply)
        case .nonce:
            nonce = Array("\(UInt64.random(in: 0 ... .max))-\(UInt64.random(in: 0 ... .max))".utf8)
            writer.bulk(nonce)
        case .help(let lines):
            writer.array(lines.count)
            for line in lines { writer.status(line) }
        case .upgradeStatus: writeLevels()
        case .users(let query): answer(query)
        case .salt(let name):
            if let salt = reactor.node.users.salt(of: name) {
                writer.bulk(salt)
            } else {
                writer.null()
            }
        case .slowLog(let command): answer(command)
        case .latency(let query): answer(query)
        // `ClientConnection` passes these to other handlers: their replies may have to wait.
        case .members, .backup, .hello, .authenticate: break
        }
    }

    func answer(_ hello: HelloRequest) {
        if hello.isVersionUnknown { return writer.error("NOPROTO unsupported protocol version") }
        if let version = hello.version { writer.version = version }
        if let name = hello.name { self.name = name }
        writer.map(8)
        writer.pair("server", "redis")
        writer.pair("version", NodeInfo.redisVersion)
        writer.pair("holdfast", NodeContext.version)
        writer.pair("proto", Int64(writer.version.rawValue))
        writer.pair("id", number)
        writer.pair("mode", port == .cluster ? "cluster" : "standalone")
        writer.pair("role", "master")
        writer.bulk("modules")
        writer.array(0)
    }

    /// The client's id, unique on this node.
    private var number: Int64 {
        Int64(clamping: id &* UInt64(reactor.node.reactorCount) &+ UInt64(reactor.index))
    }

    private func select(_ number: Int64) {
        if number == 0 {
            writer.status("OK")
        } else if port == .cluster {
            writer.error("ERR SELECT is not allowed in cluster mode")
        } else {
            writer.error("ERR DB index is out of range")
        }
    }

    private func answer(_ command: ClientCommand) {
        switch command {
        case .id: writer.integer(number)
        case .name: name.isEmpty ? writer.null() : writer.bulk(name)
        case .setName(let name):
            self.name = name
            writer.status("OK")
        case .accepted: writer.status("OK")
        case .info: writer.bulk(clientInfo + "\n")
        case .list:
            // Only clients of this reactor: enough for a connection pool that looks for its own
            // client.
            let all = reactor.connections.values.filter { $0.call == nil }.sorted { $0.id < $1.id }
            writer.bulk(all.map { $0.clientInfo + "\n" }.joined())
        case .user: writer.bulk(user)
        }
    }

    /// Lists the users as Redis does, with the role instead of a command category.
    private func answer(_ query: UsersQuery) {
        let users = reactor.node.users.all
        writer.array(users.count)
        for user in users {
            let name = String(decoding: user.name, as: UTF8.self)
            switch query {
            case .names: writer.bulk(name)
            case .rules:
                let state = user.isEnabled ? "on" : "off"
                writer.bulk("user \(name) \(state) ~* &* -@all +@\(user.role.name)")
            }
        }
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
        return "id=\(number) addr=\(remoteEndpoint) name=\(name) db=0 user=\(user) resp=\(version)"
    }

    private func answerConfiguration(_ patterns: [GlobPattern]) {
        let limits = reactor.limits
        let values: [(String, String)] = [
            ("appendfsync", "always"), ("appendonly", "yes"),
            ("cluster-enabled", port == .cluster ? "yes" : "no"), ("databases", "1"),
            ("maxclients", String(limits.clientsMax)), ("maxmemory", String(limits.memoryBytesMax)),
            ("maxmemory-policy", "noeviction"), ("notify-keyspace-events", ""),
            ("proto-max-bulk-len", String(limits.valueBytesMax)), ("save", ""), ("timeout", "0"),
        ]
        let found = values.filter { value in
            patterns.contains { $0.matches(value.0.utf8) }
        }
        writer.map(found.count)
        for (name, value) in found {
            writer.bulk(name)
            writer.bulk(value)
        }
    }

    private func answer(_ query: ClusterQuery) {
        guard port == .cluster else {
            return writer.error("ERR This instance has cluster support disabled")
        }
        let view = ClusterView(reactor.node, from: channel?.localAddress)
        switch query {
        case .slots: view.writeSlots(into: &writer)
        case .shards: view.writeShards(into: &writer)
        case .nodes: writer.bulk(view.nodesText)
        case .info: writer.bulk(view.infoText)
        case .myID: writer.bulk(view.identifier(of: reactor.node.id))
        case .keySlot(let key): writer.integer(Int64(HashSlot.of(key)))
        }
    }
}
