// Answers the commands of one client of the Sentinel port, as a Redis Sentinel with one master and
// no replicas does. It does no I/O.
//
// The port needs no login, because several clients cannot give it one. So it must never reach a
// group, check a password, or reveal more than addresses.

import Commands
import HoldfastWire
import Keyspace

/// What the Sentinel port reports to one client.
struct SentinelView {
    struct Server {
        var runID: String
        var host: String
        var port: Int
    }

    var name: String
    /// The standalone port of the leader of group 0; `nil` during an election.
    var master: Server?
    /// The Sentinel ports of the other nodes.
    var others: [Server]
    var runID: String
}

struct SentinelSession {
    private(set) var version = RESPVersion.two
    private(set) var hasQuit = false
    private var channels: [[UInt8]] = []
    private var patterns: [[UInt8]] = []
    /// Compiled in advance: all clients get their messages in one tick.
    private var globs: [[UInt8]: GlobPattern] = [:]

    private static let sharedCommands: [StaticString] = ["PING", "HELLO", "AUTH", "CLIENT", "QUIT"]

    private var subscriptions: Int { channels.count + patterns.count }

    /// Returns the replies to a request; `nil` if it has to wait for a master.
    mutating func replies(
        to frame: RequestFrame,
        _ reader: RequestReader,
        _ view: () -> SentinelView
    ) -> [RESPValue]? {
        if let replies = changeSubscriptions(frame) { return replies }
        if subscriptions > 0, version == .two, !frame.equals(0, "QUIT") {
            guard frame.equals(0, "PING") else {
                return [
                    .error(
                        "ERR only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed "
                            + "in this context"
                    )
                ]
            }
            return [.array([.text("pong"), .bulk(frame.count > 1 ? frame.bytes(1)[...] : [])])]
        }
        if frame.equals(0, "SENTINEL") { return view().reply(to: frame).map { [$0] } }
        if frame.equals(0, "INFO") { return [.text(view().info)] }
        if frame.equals(0, "ROLE") {
            return [.array([.text("sentinel"), .array([.text(view().name)])])]
        }
        do {
            return [try reply(toShared: frame, reader)]
        } catch {
            return [RESPValue(error)]
        }
    }

    private mutating func reply(toShared frame: RequestFrame, _ reader: RequestReader)
        throws(ErrorReply) -> RESPValue
    {
        let unknown = ErrorReply(
            "ERR unknown command: this is the Sentinel port. "
                + "Use a client's Sentinel mode, or the standalone port"
        )
        guard Self.sharedCommands.contains(where: { frame.equals(0, $0) }),
            case .local(let command) = try reader.read(frame)
        else { throw unknown }
        switch command {
        case .reply(let reply): return reply
        // Some clients send the master's password here too.
        case .authenticate, .client(.setName): return .ok
        case .quit:
            hasQuit = true
            return .ok
        case .hello(let hello):
            if hello.isVersionUnknown { throw .unknownProtocol }
            version = hello.version ?? version
            return .hello(version, id: 0, mode: "sentinel", role: "sentinel")
        default: throw unknown
        }
    }

    /// Returns `nil` if the request is not about subscriptions.
    private mutating func changeSubscriptions(_ frame: RequestFrame) -> [RESPValue]? {
        let adds = frame.equals(0, "SUBSCRIBE") || frame.equals(0, "PSUBSCRIBE")
        guard adds || frame.equals(0, "UNSUBSCRIBE") || frame.equals(0, "PUNSUBSCRIBE") else {
            return nil
        }
        let word = frame.string(0).lowercased()
        let list: WritableKeyPath<Self, [[UInt8]]> = word.hasPrefix("p") ? \.patterns : \.channels
        let names = frame.count > 1 ? (1..<frame.count).map(frame.bytes) : self[keyPath: list]
        if adds, frame.count == 1 { return [RESPValue(.arity(word))] }
        if adds, subscriptions + names.count > Limits.sentinelSubscriptionsMax {
            return [.error("ERR too many subscriptions")]
        }
        if adds, list == \.patterns {
            let all = Set(patterns + names)
            guard all.count <= Limits.sentinelPatternsMax,
                all.joined().count <= Limits.sentinelPatternBytesMax
            else {
                return [
                    .error(
                        "ERR the Sentinel port takes at most \(Limits.sentinelPatternsMax) "
                            + "patterns, of \(Limits.sentinelPatternBytesMax) bytes together"
                    )
                ]
            }
            globs = Dictionary(uniqueKeysWithValues: all.map { ($0, globs[$0] ?? GlobPattern($0)) })
        }
        guard !names.isEmpty else { return [.push([.text(word), .null, .number(subscriptions)])] }
        return names.map { name in
            self[keyPath: list].removeAll { $0 == name }
            if adds { self[keyPath: list].append(name) }
            return .push([.text(word), .bulk(name[...]), .number(subscriptions)])
        }
    }

    /// Returns the messages that announce a new master to this client. Some clients ask for it
    /// only after the events that surround `+switch-master` at a Redis Sentinel.
    func messages(from old: SentinelView.Server, isDown: Bool, in view: SentinelView) -> [RESPValue]
    {
        guard let new = view.master else { return [] }
        let (from, to) = ("\(old.host) \(old.port)", "\(new.host) \(new.port)")
        var events: [(channel: String, text: String)] = []
        if isDown {
            let master = "master \(view.name) \(from)"
            events = [
                ("+sdown", master), ("+odown", master + " #quorum \(view.quorum)/\(view.quorum)"),
            ]
        }
        events += [
            ("+switch-master", "\(view.name) \(from) \(to)"),
            ("+slave", "slave \(old.host):\(old.port) \(from) @ \(view.name) \(to)"),
        ]
        return events.flatMap { messages(on: Array($0.channel.utf8), $0.text) }
    }

    private func messages(on channel: [UInt8], _ text: String) -> [RESPValue] {
        let tail: [RESPValue] = [.bulk(channel[...]), .text(text)]
        let direct: [RESPValue] =
            channels.contains(channel) ? [.push([.text("message")] + tail)] : []
        return direct
            + patterns.filter { globs[$0]?.matches(channel) == true }.map {
                .push([.text("pmessage"), .bulk($0[...])] + tail)
            }
    }
}

extension SentinelView {
    fileprivate var quorum: Int { (others.count + 1) / 2 + 1 }

    /// Answers SENTINEL; `nil` if the reply needs the master, and there is none.
    fileprivate func reply(to frame: RequestFrame) -> RESPValue? {
        guard frame.count > 1 else { return RESPValue(.arity("sentinel")) }
        if frame.count == 2, frame.equals(1, "MYID") { return .text(runID) }
        if frame.count == 2, frame.equals(1, "MASTERS") { return masterEntry.map { .array([$0]) } }
        let isAddress = frame.equals(1, "GET-MASTER-ADDR-BY-NAME")
        let reply: RESPValue?
        if isAddress {
            reply = master.map { .array([.text($0.host), .text("\($0.port)")]) }
        } else if frame.equals(1, "MASTER") {
            reply = masterEntry
        } else if frame.equals(1, "SENTINELS") {
            reply = .array(others.map { entry($0.runID, $0, "sentinel") })
        } else if frame.equals(1, "REPLICAS") || frame.equals(1, "SLAVES") {
            reply = .array([])
        } else {
            return .error(
                "ERR unknown subcommand. There are GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, MYID, "
                    + "and also REPLICAS and SENTINELS; the cluster fails over by itself"
            )
        }
        guard frame.count == 3 else {
            return RESPValue(.arity("sentinel|" + frame.string(1).lowercased()))
        }
        guard frame.bytes(2).elementsEqual(name.utf8) else {
            return isAddress ? .null : .error("ERR No such master with that name")
        }
        return reply
    }

    private var masterEntry: RESPValue? {
        let counts: [RESPPair] = [
            .init("role-reported", .text("master")), .init("num-slaves", .text("0")),
            .init("num-other-sentinels", .text("\(others.count)")),
            .init("quorum", .text("\(quorum)")),
        ]
        return master.map { entry(name, $0, "master", counts) }
    }

    private func entry(_ name: String, _ server: Server, _ flags: String, _ more: [RESPPair] = [])
        -> RESPValue
    {
        .map(
            [
                .init("name", .text(name)), .init("ip", .text(server.host)),
                .init("port", .text("\(server.port)")), .init("runid", .text(server.runID)),
                .init("flags", .text(flags)),
            ] + more
        )
    }

    fileprivate var info: String {
        let state = master.map { "status=ok,address=\($0.host):\($0.port)" } ?? "status=odown"
        let lines = [
            "# Server", "redis_version:\(NodeInfo.redisVersion)", "redis_mode:sentinel",
            "run_id:\(runID)", "", "# Sentinel", "sentinel_masters:1",
            "master0:name=\(name),\(state),slaves=0,sentinels=\(others.count + 1)",
        ]
        return lines.map { $0 + "\r\n" }.joined()
    }
}
