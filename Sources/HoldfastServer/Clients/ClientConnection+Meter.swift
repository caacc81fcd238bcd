// Measures requests for INFO, the metrics and SLOWLOG.
//
// A request counts once, at the node that its client is connected to: only that node sees the whole
// wait and the final reply. So the requests that nodes send to each other do not count.

import ClusterStatus
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import RaftCore
import StateMachine

extension ClientConnection {
    /// Counts an answered request. `error` is the code of its reply, if that is an error.
    func measure(_ request: Received, error: String?) {
        let error = error.map { request.errorLabel ?? $0 }
        if request.access == .anyone, request.operation.announcesNode { claimsToBeNode = true }
        // A wrong password always counts, whatever the client calls itself.
        if isFromNode || request.operation.isClusterLogin, error != "WRONGPASS" { return }
        // The health checks and the dashboard of this node read the policies.
        if channel == nil, request.access == .monitor { return }
        let microseconds = MonotonicClock.now().microseconds(since: request.arrival)
        reactor.meter.recordReply(
            request.command,
            request.operation.kind,
            after: microseconds,
            error: error
        )
        // Keep logins (`.anyone`) out of the slow log: their size would reveal the length of the
        // password. Log at most one request per tick: if the disk is slow, all requests are.
        guard microseconds >= Limits.slowLogThreshold, request.access != .anyone,
            reactor.lastSlowTick != reactor.ticks
        else { return }
        reactor.lastSlowTick = reactor.ticks
        reactor.node.slowLog.add(
            SlowRequest(
                answeredAt: WallClock.now(),
                durationMicroseconds: microseconds,
                command: CommandTable.names[request.command],
                slot: request.operation.slot,
                requestBytes: request.frame.byteCount,
                clientAddress: remoteEndpoint,
                clientName: name
            )
        )
    }

    /// Decides how the request in front is counted, if its client gets an error with another first
    /// word than the cause has. `reply` is the group's reply to `program`.
    func noteCause(in reply: RESPValue, to program: Program) {
        guard let request = pipeline.running(pipeline.front) else { return }
        if let error = reply.asError {
            // EXEC reports it as EXECABORT, which raises no alert.
            if error.code == "OOM" { request.errorLabel = error.code }
        } else if program.unwrapping(reply).asError != nil {
            request.errorLabel = ErrorLabel.script
        }
    }

    /// Counts the error reply to a request that could not be parsed or admitted.
    func measure(refusal text: String) {
        guard !isFromNode else { return }
        reactor.meter.recordError(ErrorReply(text).code)
    }

    /// Whether the client is a node. Nodes never log in as users, so a user cannot hide its
    /// requests behind a node's client name.
    var isFromNode: Bool {
        guard claimsToBeNode else { return false }
        return if case .user = identity { false } else { true }
    }

    /// The client's address and port, as Redis shows them.
    var remoteEndpoint: String {
        let remote = channel?.remoteAddress
        return "\(remote?.ipAddress ?? "?"):\(remote?.port ?? 0)"
    }

    /// Counts a malformed session id, which may be a guess. The optional `IP address` pair after
    /// the id (argument 2) names the end user's address.
    func recordMalformedID(_ frame: RequestFrame) {
        let keywordIndex = (3..<max(3, frame.count - 1)).first { frame.equals($0, "IP") }
        let address = keywordIndex.map { frame.bytes($0 + 1)[...] } ?? []
        // No limit has applied to the text yet, and no address is so long.
        let start = address.prefix(RequestBounds.labelBytesMax)
        reactor.node.guesses.record(start, at: MonotonicClock.now())
    }

    /// Answers SLOWLOG. Shows the command, its slot and its size instead of the arguments: keys and
    /// values are secrets.
    func reply(to command: SlowLogCommand) -> RESPValue {
        let log = reactor.node.slowLog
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
        let reports = reactor.node.commandReports.filter { report in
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

    fileprivate var kind: RequestKind {
        switch self {
        case .keyed(let operation): operation.isWrite ? .write : .read
        case .multiGroup(let operation): operation.isWrite ? .write : .read
        case .local: .local
        }
    }

    var slot: UInt16? {
        if case .keyed(let operation) = self { operation.slot } else { nil }
    }
}
