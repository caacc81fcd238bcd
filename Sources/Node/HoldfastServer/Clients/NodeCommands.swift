// Answers the commands that involve no Raft group, such as PING, INFO, CLIENT and CLUSTER.

import ClusterConfig
import Commands
import Fitness
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeData
import NodeStorage
import RaftCore
import Requests
import StateMachine
import Synchronization

struct NodeCommands {
    let connection: ClientConnection
    let request: ClientRequest
    var reactor: Reactor { connection.reactor }
    var client: ClientState { connection.state }
    var target: ReplyTarget { connection.dispatcher.target(of: request) }
    private var port: ClientPort { client.principal.port }

    /// Returns the reply; `nil` if the command is answered otherwise.
    func start(_ command: LocalCommand) -> RESPValue? {
        do { return try run(command) } catch { return RESPValue(error) }
    }

    private func answer(_ reply: RESPValue) { connection.answer(request, with: reply) }

    private func run(_ command: LocalCommand) throws(ErrorReply) -> RESPValue? {
        switch command {
        case .reply(let reply):
            if reply == .unknownSession { reactor.statistics.recordMalformedID(request.frame) }
            return reply
        case .subscription(let command): return try Subscriber(connection).start(command, request)
        case .client(let command): return reply(to: command)
        case .quit:
            connection.closeAfterRunningRequests()
            return .ok
        case .reset:
            client.reset()
            connection.activity.account = nil
            Subscriber(connection).endAll { answer(.status("RESET")) }
        case .info(let sections):
            var info = NodeInfo(reactor.node, for: client)
            return .text(info.text(sections))
        case .command(let query): return query.reply
        case .configGet(let patterns): return settings(matching: patterns)
        case .time:
            // Clients compute deadlines from it, so it must fit the dates of the groups.
            let error = reactor.node.clockOffsetSeconds.load(ordering: .relaxed)
            let now = WallClock.microseconds() - Int64(error) * 1_000_000
            return .array([.text("\(now / 1_000_000)"), .text("\(now % 1_000_000)")])
        case .cluster(let query): return reply(to: query)
        case .nonce: return .bulk(connection.login.newNonce()[...])
        case .pulse: return pulse.reply
        case .forwardingNode(let id):
            connection.login.forwardingNode = NodeID(id)
            Authentication(connection).membersChanged()
            return .ok
        case .upgradeStatus: return levels
        case .holdUpgrade: try holdUpgrade()
        case .announceStop(let stops): return announce(stops: stops)
        case .users(let query): return reply(to: query)
        case .salt(let name): return reactor.node.users.salt(of: name).map(RESPValue.text) ?? .null
        case .slowLog(let command): return reactor.statistics.reply(to: command, of: client)
        case .report:
            reactor.core.readLater(for: target) { [node = reactor.node] in
                {
                    node.diagnosis.withLockedValue { $0 }?.reply(of: node)
                        ?? RESPValue(.notDone("UNAVAILABLE the node is starting"))
                }
            }
        case .latencies(let names): return reactor.statistics.latencies(of: names)
        case .members(let command): return try start(command)
        case .backup(.settings): return reactor.settingsForBackup
        case .backup(.current):
            reactor.node.backupCurrentAt.store(NodeContext.unixSeconds, ordering: .relaxed)
            return .ok
        case .backup(.read(let number, let term, let index, let offset, let tag)):
            let group = try reactor.view.group(numbered: number)
            let position = LogPosition(term: Term(term), index: LogIndex(index))
            reactor.read(
                BackupChunkRequest(group: group, position: position, offset: offset, tag: tag),
                for: target
            )
        case .authenticate(let credentials):
            Authentication(connection).logIn(credentials) { answer($0.map(RESPValue.error) ?? .ok) }
        case .hello(let hello):
            client.greeted(as: hello.name)
            Authentication(connection).check(hello) {
                answer($0.map(RESPValue.error) ?? reply(to: hello))
            }
        case .select, .transaction, .script, .backup(.atLeader), .backup(.done):
            preconditionFailure("`ClientState` starts these")
        }
        return nil
    }

    private func announce(stops: Bool) -> RESPValue {
        let end = stops ? reactor.node.uptimeSeconds + Limits.announcedStopSeconds : 0
        reactor.node.stopAnnouncedUntil.store(end, ordering: .sequentiallyConsistent)
        return .ok
    }

    private var pulse: Pulse {
        let (node, groups) = (reactor.node, reactor.node.board.snapshot())
        var pulse = Pulse(cluster: node.configuration.cluster.text, node: node.id.rawValue)
        pulse.level = reactor.view.level
        pulse.restoredFrom = node.admissions.restored?.backup?.cluster ?? ""
        pulse.isReady =
            node.notMemberReason == nil && !node.board.isStopping
            && reactor.view.access.stage == .member
            && node.fitness.withLockedValue(\.judgement.sendsClientsAway) == nil
        pulse.isTogether = reactor.view.isTogether == true
        pulse.hasSlack = reactor.view.expireSlack > 0
        if let leader = groups[0].leader {
            (pulse.leader, pulse.term) = (leader.rawValue, groups[0].term.rawValue)
        }
        pulse.setLeaders(groups.map(\.leader?.rawValue))
        pulse.members = node.members.members.map {
            let host = node.members.advertised($0, to: connection.channel.localAddress).host
            return Pulse.Member(id: $0.number, host: host, port: $0.standalonePort)
        }
        return pulse
    }

    private func reply(to hello: HelloRequest) -> RESPValue {
        if hello.isVersionUnknown { return RESPValue(.unknownProtocol) }
        if let name = hello.application {
            do { try client.choose(name) } catch { return RESPValue(error) }
            connection.activity.account = nil
        }
        if let version = hello.version { client.version = version }
        if let name = hello.name { client.name = name }
        return .hello(
            client.version,
            id: connection.number,
            mode: port == .cluster ? "cluster" : "standalone"
        )
    }

    private func reply(to command: ClientCommand) -> RESPValue? {
        switch command {
        case .id: return .integer(connection.number)
        case .name: return client.name.isEmpty ? .null : .bulk(client.name[...])
        case .setName(let name):
            client.name = name
            return .ok
        case .info: return .text(connection.line(at: MonotonicClock.now()))
        case .user: return .bulk(client.shownUser[...])
        case .list(let filter): search(filter, closes: false) { .text($0.joined()) }
        case .kill(let filter, isOldForm: false): search(filter, closes: true) { .number($0.count) }
        case .kill(let filter, isOldForm: true):
            search(filter, closes: true) { $0.isEmpty ? .error("ERR No such client") : .ok }
        }
        return nil
    }

    private func search(
        _ filter: ClientFilter,
        closes: Bool,
        reply: @escaping @Sendable ([String]) -> RESPValue
    ) {
        let search = ClientSearch(filter, from: connection, closes: closes)
        reactor.core.readLater(for: target) { { reply(search.run()) } }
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

    private func settings(matching patterns: [GlobPattern]) -> RESPValue {
        let limits = reactor.limits
        let values: [(String, String)] = [
            ("appendfsync", "always"), ("appendonly", "yes"),
            ("cluster-enabled", port == .cluster ? "yes" : "no"),
            ("databases", "\(Database.selectable)"),
            ("maxclients", String(limits.clientsMax)), ("maxmemory", String(limits.memoryBytesMax)),
            ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", reactor.view.hasKeyEvents(in: client.database) ? "gxE" : ""),
            ("proto-max-bulk-len", String(limits.valueBytesMax)), ("save", ""), ("timeout", "0"),
        ]
        let found = values.filter { value in patterns.contains { $0.matches(value.0.utf8) } }
        return .map(found.map { RESPPair(key: .text($0), value: .text($1)) })
    }

    private func reply(to query: ClusterQuery) -> RESPValue {
        guard port == .cluster else {
            return .error("ERR This instance has cluster support disabled")
        }
        let view = ClusterView(reactor.node, from: connection.channel.localAddress)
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
            .init("holdfast", .text(Release.version)),
            .init("proto", .number(version.rawValue)),
            .init("id", .integer(id)), .init("mode", .text(mode)), .init("role", .text(role)),
            .init("modules", .array([])),
        ])
    }
}
