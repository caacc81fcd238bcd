// Describes one server of the source from its replies, and decides whether it can be read.

import ClusterStatus
import Commands
import HoldfastWire

struct SourceServer {
    /// Changes when the server may have other data; `nil` if it does not report its run id.
    private(set) var identity: String?
    private(set) var flushes: UInt64 = 0
    private(set) var evictions: UInt64 = 0
    private var keys = 0
    private var connections: UInt64 = 0
    private var commands: UInt64 = 0
    /// Whether CONFIG RESETSTAT may have cleared these counts at some time.
    private var canBeReset = false
    private(set) var isCluster = false
    private(set) var isReplica = false
    private(set) var isHoldfast = false
    private let info: InfoReply
    /// Why the server's keys may be incomplete or outdated.
    private(set) var problem: String?

    /// HELLO needs no permission, unlike INFO. Before Redis 7, INFO takes only one section.
    static let requests = ["HELLO 2", "INFO", "INFO commandstats", "DBSIZE"].map { words($0) }
    /// Half of a smaller database may be logged out between two reads.
    private static let manyKeys = 20
    /// By default a master sends something every ten seconds.
    private static let silentSecondsMax = 15

    init(_ replies: [RESPValue]) {
        var hello: [String] = []
        if case .array(let items)? = replies.first { hello = items.map { $0.bulkText ?? "" } }
        let info = InfoReply(replies.compactMap(\.bulkText).joined(separator: "\n"))
        func calls(_ name: String) -> UInt64 {
            InfoReply.fields((info["cmdstat_\(name)"] ?? "")[...])["calls"].flatMap { UInt64($0) }
                ?? 0
        }
        isReplica = ["slave", "replica"].contains(info["role"]) || hello.contains("replica")
        isCluster = info["cluster_enabled"] == "1" || hello.contains("cluster")
        isHoldfast = info["holdfast_version"] != nil
        self.info = info
        keys = replies.last?.size ?? 0
        flushes = calls("flushall") &+ calls("flushdb")
        evictions = UInt64(clamping: info.number("evicted_keys"))
        connections = UInt64(clamping: info.number("total_connections_received"))
        commands = UInt64(clamping: info.number("total_commands_processed"))
        // Before Redis 7, all subcommands share one line.
        canBeReset = calls("config|resetstat") > 0 || calls("config") > 0
        // A server keeps its run id when it loads a master's data, also if it is promoted later.
        let history = info["master_replid"] ?? ""
        identity = info["run_id"].map { "\($0) \(history) \(calls("swapdb"))" }
        if info["loading"] == "1" || info["async_loading"] == "1" {
            problem = "is loading its data; wait until it has finished"
        } else if isReplica, info["master_link_status"] == nil {
            problem = "is a replica that does not report its link; name its master, or grant +info"
        } else if isReplica,
            info["master_link_status"] != "up"
                || info.number("master_last_io_seconds_ago") > Self.silentSecondsMax
        {
            problem =
                "is a replica without a link to its master, and may lack logouts; name the master"
        }
    }

    /// The commands on keys that its clients have used, and that Holdfast lacks.
    var missingCommands: [String] {
        MissingCommands.names.filter { info["cmdstat_\($0.lowercased())"] != nil }
    }

    /// Whether the server was neither replaced, emptied nor reset since `old`, a moment ago. INFO
    /// alone shows no flush: it counts those of all databases, and from Redis 7.4 on counts late.
    func continues(_ old: SourceServer) -> Bool {
        identity == old.identity && connections >= old.connections && commands >= old.commands
            && (2 * keys >= old.keys || old.keys < Self.manyKeys && flushes == old.flushes)
    }

    /// Returns an upper bound for the id of the last connection before CONFIG RESETSTAT; `nil` if
    /// there was no reset. A reset clears the count of connections, but their ids keep rising.
    /// `later` is the id of a connection that was opened after this description; 0 if unknown.
    func lastReset(before later: UInt64) -> UInt64? {
        guard canBeReset else { return nil }
        return later > connections ? later - 1 - connections : .max
    }

    /// Reads the reply to HELLO or to CLIENT ID.
    static func connectionID(in reply: RESPValue) -> UInt64? {
        guard case .array(let items) = reply else { return reply.unsigned }
        return items.drop { $0.bulkText != "id" }.dropFirst().first?.unsigned
    }
}

/// A line of the reply to CLUSTER NODES.
struct SourceNode: Equatable {
    var host: String
    var port: Int
    var isReplying: Bool
    /// Rises when the node takes a slot over.
    var epoch: String
    var slots: [ClosedRange<Int>] = []
    /// Only the line of the replying node shows this.
    var isMovingSlots = false

    /// Returns the masters that have or receive slots.
    static func masters(in text: String) -> [SourceNode] {
        parts(of: text, "\n").compactMap { line in
            let fields = parts(of: line, " ")
            guard fields.count > 8, parts(of: fields[2], ",").contains("master") else { return nil }
            // The address is `ip:port@bus[,name]`, and an IPv6 address has no brackets.
            let names = parts(of: fields[1], ",")
            var address = parts(of: parts(of: names[0], "@")[0], ":")
            guard let port = UInt16(address.removeLast()) else { return nil }
            var node = SourceNode(
                host: names.count > 1 && !names[1].isEmpty
                    ? names[1] : address.joined(separator: ":"),
                port: Int(port),
                isReplying: parts(of: fields[2], ",").contains("myself"),
                epoch: fields[6]
            )
            for field in fields[8...] {
                let ends = parts(of: field, "-").compactMap { Int($0) }
                if field.hasPrefix("[") {
                    node.isMovingSlots = true
                } else if let first = ends.first, let last = ends.last, first <= last,
                    last < HashSlot.count
                {
                    node.slots.append(first...last)
                }
            }
            return node
        }
    }

    /// Returns the index of each slot's node; `nil` unless each slot rests at exactly one.
    static func owners(_ nodes: [SourceNode]) -> [Int]? {
        var owners = [Int](repeating: -1, count: HashSlot.count)
        for (index, node) in nodes.enumerated() {
            for slot in node.slots.joined() {
                guard owners[slot] == -1 else { return nil }
                owners[slot] = index
            }
        }
        return owners.contains(-1) || nodes.contains(where: \.isMovingSlots) ? nil : owners
    }

    private static func parts(of text: String, _ separator: Unicode.Scalar) -> [String] {
        text.utf8.split(separator: UInt8(ascii: separator), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }
}

extension RESPValue {
    var bulkText: String? {
        if case .bulk(let text) = self { String(decoding: text, as: UTF8.self) } else { nil }
    }

    var size: Int? {
        if case .integer(let size) = self { Int(UInt32(clamping: size)) } else { nil }
    }
}
