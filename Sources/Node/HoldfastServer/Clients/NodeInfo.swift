// Builds the reply to INFO: the standard Redis sections, and Holdfast's own from `NodeReport`.

import ClusterConfig
import ClusterStatus
import Commands
import Glibc
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine

struct NodeInfo {
    /// The version of Redis whose behavior this node follows.
    static let redisVersion = "7.0.15"

    private static let defaultSections = [
        "Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "Errorstats",
        "Cluster", "Keyspace", "Holdfast", "Latency",
    ]
    private static let extraSections = ["Commandstats", "Latencystats"]

    private let node: NodeContext
    private let port: ClientPort
    /// The client's application, if it may learn nothing about the others.
    private let confinement: ApplicationScope?
    private let isMonitor: Bool
    private let isStranger: Bool
    /// Created only if a section needs it: monitors ask often, usually for few sections.
    private lazy var report = node.report()

    init(_ node: NodeContext, for client: ClientState) {
        self.node = node
        port = client.principal.port
        confinement = client.isConfined ? client.reader.application : nil
        isMonitor = client.has(.monitor)
        isStranger = client.isStranger
    }

    /// Returns the requested sections; the default ones if none is named.
    mutating func text(_ requested: [String]) -> String {
        let includesAll = !Set(requested).isDisjoint(with: ["all", "everything"])
        let includesDefaults = includesAll || requested.isEmpty || requested.contains("default")
        let sections =
            Self.defaultSections.filter { includesDefaults || requested.contains($0.lowercased()) }
            + Self.extraSections.filter { includesAll || requested.contains($0.lowercased()) }
            // Only by name: they are long, and of no use to the tools that ask for everything.
            + ["History", "Users"].filter { requested.contains($0.lowercased()) }
        return
            sections
            .map { "# \($0)\r\n" + lines(of: $0).map { $0 + "\r\n" }.joined() }
            .joined(separator: "\r\n")
    }

    private mutating func lines(of section: String) -> [String] {
        switch section {
        case "Server":
            let localNode = node.localNode
            return [
                "redis_version:\(Self.redisVersion)", "holdfast_version:\(Release.version)",
                "redis_mode:\(port == .cluster ? "cluster" : "standalone")", "os:Linux",
                "process_id:\(getpid())",
                "tcp_port:\(port == .cluster ? localNode.clusterPort : localNode.standalonePort)",
                "uptime_in_seconds:\(node.uptimeSeconds)",
            ]
        case "Clients": return report.lines(of: .clients)
        case "Memory": return memoryLines(report)
        case "Persistence":
            let status = report.disk == .stalled || report.disk == .full ? "err" : "ok"
            return ["loading:0", "aof_enabled:1", "aof_last_write_status:\(status)"]
        case "Stats":
            return report.lines(of: .stats) + [
                "trimmed_records:\(node.board.trimmedCount)",
                "writes_slowed_ms:\(node.memoryWatch.withLockedValue(\.slowedMilliseconds))",
                "longest_turn_cpu_usec:\(node.longestTurn.withLockedValue(\.microseconds))",
                "longest_turn_steps:\(node.longestTurn.withLockedValue(\.steps))",
                "total_commands_processed:\(node.answeredRequests)",
                "total_error_replies:\(report.errors.values.reduce(0, +))",
            ]
        case "Replication": return ["role:master", "connected_slaves:0"]
        case "Errorstats":
            return report.errors.sorted { $0.key < $1.key }
                .map { "errorstat_\($0.key):count=\($0.value)" }
        case "Cluster":
            let placement = node.isTogether.withLockedValue {
                $0.map { $0 ? "together" : "spread" }
            }
            return [
                "cluster_enabled:\(port == .cluster ? 1 : 0)",
                "database_0:\(placement ?? "unknown")",
            ]
        case "Keyspace":
            let led = node.board.snapshot().filter { $0.role == .leader }
            return (confinement?.databases ?? .all).numbers.compactMap { number in
                let count = led.reduce(0) { $0 + $1.usage.databases[Int(number)].count }
                let expiring = led.reduce(0) { $0 + $1.expiringKeys[Int(number)] }
                return count == 0 ? nil : "db\(number):keys=\(count),expires=\(expiring),avg_ttl=0"
            }
        case "Holdfast" where confinement != nil || isStranger:
            var shared = report.withoutClientAddresses
            shared.usedShares = [:]
            return shared.lines(of: .holdfast)
        case "History" where confinement != nil: return []
        case "Users" where isMonitor: return node.userLoads.enumerated().map { $1.line($0) }
        case "Holdfast": return report.lines(of: .holdfast)
        case "Latency": return report.lines(of: .latency)
        case "History": return node.history.withLockedValue(\.lines)
        case "Commandstats": return node.commandReports.map(\.commandStatsLine)
        case "Latencystats": return node.commandReports.map(\.latencyStatsLine)
        default: return []
        }
    }

    private func memoryLines(_ report: NodeReport) -> [String] {
        let parts = node.board.memoryParts.map { "used_memory_\($0.name):\($0.bytes)" }
        return report.lines(of: .memory) + [
            "maxmemory_policy:noeviction",
            "mem_backlog:\(node.shared.memory.withLockedValue(\.use.backlog))",
            "allocator_frag_bytes:\(node.memoryWatch.withLockedValue(\.unusedBytes))",
            "total_system_memory:\(node.memoryWatch.withLockedValue(\.hostBytes))",
        ] + parts
    }
}

/// What a node has measured for one command.
struct CommandReport {
    var name: String
    /// The requests with an error, except rejections and those of `ReactorMeter.recordError`.
    var failures: UInt64 = 0
    /// The requests that were not executed (`ReactorMeter.rejectionWords`).
    var rejections: UInt64 = 0
    /// From arrival to reply. Includes failures, but not rejections.
    var times = Histogram()

    fileprivate var commandStatsLine: String {
        let count = times.count
        // In hundredths, since no formatter for fractions is available here.
        let average = times.sum &* 100 / max(count, 1)
        let fraction = average % 100
        return "cmdstat_\(name):calls=\(count),usec=\(times.sum),usec_per_call=\(average / 100)."
            + (fraction < 10 ? "0" : "")
            + "\(fraction),rejected_calls=\(rejections),failed_calls=\(failures)"
    }

    fileprivate var latencyStatsLine: String {
        let quantiles = [("p50", 500), ("p99", 990), ("p99.9", 999)].map { name, permille in
            "\(name)=\(times.permille(UInt64(permille))).000"
        }
        return "latency_percentiles_usec_\(name):" + quantiles.joined(separator: ",")
    }
}

extension NodeContext {
    var answeredRequests: UInt64 {
        meters.reduce(0) { $0 + $1.counts.withLockedValue(\.answered) }
    }

    /// The requests of each user that has sent any, by application and name.
    var userLoads: [UserLoad] {
        let applications = users.applications
        var sums: [ReactorMeter.Account: UserLoad] = [:]
        for meter in meters {
            for (account, counts) in meter.counts.withLockedValue(\.users) {
                let new = UserLoad(
                    user: String(decoding: account.user, as: UTF8.self),
                    application: applications.name(of: account.application)
                )
                sums[account, default: new].counts += counts
            }
        }
        return sums.values.sorted { ($0.application, $0.user) < ($1.application, $1.user) }
    }

    /// Reports on the commands that were called, in the order of the command table.
    var commandReports: [CommandReport] {
        let meters = meters.map { $0.counts.withLockedValue(\.commands) }
        return CommandTable.names.enumerated().compactMap { number, name in
            var report = CommandReport(name: name)
            for meter in meters {
                report.failures += meter[number].failures
                report.rejections += meter[number].rejections
                report.times.add(meter[number].times)
            }
            return report.times.counts.isEmpty && report.rejections == 0 ? nil : report
        }
    }
}
