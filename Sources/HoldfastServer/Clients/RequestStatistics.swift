// Measures requests for INFO, the metrics and SLOWLOG.
//
// A request counts once, at the node that its client is connected to: only that node sees the whole
// wait and the final reply. So the requests that nodes send to each other do not count.

import Bytes
import ClusterStatus
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Requests

final class RequestStatistics {
    private let node: NodeContext
    private let meter: ReactorMeter
    private let view: NodeView
    /// The tick of the last request that went to the slow log.
    private var lastSlowTick: Int?

    init(_ node: NodeContext, _ meter: ReactorMeter, _ view: NodeView) {
        self.node = node
        self.meter = meter
        self.view = view
    }

    /// Counts an answered request.
    func record(
        _ request: ClientRequest,
        _ reply: RESPValue,
        of client: ClientState,
        at endpoint: @autoclosure () -> String
    ) {
        let error = reply.asError.map { request.errorLabel ?? $0.code }
        let isLogin = request.access == .anyone
        // A wrong password always counts, whatever the client calls itself.
        if client.isFromNode || isLogin && request.operation?.isClusterLogin == true,
            error != "WRONGPASS"
        {
            return
        }
        let microseconds = MonotonicClock.now().microseconds(since: request.arrival)
        meter.recordReply(request.command, request.kind, after: microseconds, error: error)
        // Keep logins out of the slow log: their size would reveal the length of the password. Log
        // at most one request per tick: if the disk is slow, all requests are.
        guard microseconds >= Limits.slowLogThreshold, !isLogin, lastSlowTick != view.ticks else {
            return
        }
        lastSlowTick = view.ticks
        node.slowLog.add(
            SlowRequest(
                answeredAt: WallClock.now(),
                durationMicroseconds: microseconds,
                command: CommandTable.names[request.command],
                slot: request.slot,
                requestBytes: request.frame.byteCount,
                clientAddress: endpoint(),
                clientName: client.name
            )
        )
    }

    /// Counts a malformed session id, which may be a guess. The optional `IP address` pair after
    /// the id (argument 2) names the end user's address.
    func recordMalformedID(_ frame: RequestFrame) {
        let keywordIndex = (3..<max(3, frame.count - 1)).first { frame.equals($0, "IP") }
        let address = keywordIndex.map { frame.bytes($0 + 1)[...] } ?? []
        // No limit has applied to the text yet, and no address is so long.
        let start = address.prefix(RequestBounds.labelBytesMax)
        node.guesses.record(start, at: MonotonicClock.now())
    }

    /// Answers SLOWLOG. Shows the command, its slot and its size instead of the arguments: keys and
    /// values are secrets.
    func reply(to command: SlowLogCommand) -> RESPValue {
        let log = node.slowLog
        switch command {
        case .count: return .number(log.requests.count)
        case .reset:
            log.removeAll()
            return .ok
        case .list(let count): return .array(log.requests.prefix(count).map(Self.entry))
        }
    }

    private static func entry(_ request: SlowRequest) -> RESPValue {
        let slot = request.slot.map { ["slot \($0)"] } ?? []
        let arguments = [request.command] + slot + ["\(request.requestBytes) bytes"]
        return .array([
            .integer(request.id), .number(request.answeredAt.millisecondsSince1970 / 1_000),
            .number(request.durationMicroseconds), .array(arguments.map(RESPValue.text)),
            .text(request.clientAddress), .bulk(request.clientName[...]),
        ])
    }

    /// Answers LATENCY HISTOGRAM.
    func latencies(of names: [String]) -> RESPValue {
        let reports = node.commandReports.filter { report in
            names.isEmpty || names.contains { report.name == $0 || report.name.hasPrefix($0 + "|") }
        }
        return .map(
            reports.map { report in
                let buckets = report.times.cumulativeBuckets.map {
                    RESPPair(key: .number($0.microseconds), value: .number($0.count))
                }
                let pairs: [RESPPair] = [
                    .init("calls", .number(report.times.count)),
                    .init("histogram_usec", .map(buckets)),
                ]
                return RESPPair(key: .text(report.name), value: .map(pairs))
            }
        )
    }
}

extension Operation {
    /// Whether this is a step of the login with the cluster's keys, which precedes a node's HELLO.
    fileprivate var isClusterLogin: Bool {
        switch self {
        case .local(.nonce): true
        case .local(.authenticate(let credentials)): credentials.isClusterLogin
        default: false
        }
    }
}
