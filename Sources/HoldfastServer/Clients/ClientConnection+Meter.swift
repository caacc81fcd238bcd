// Measures requests for INFO, the metrics and SLOWLOG.
//
// A request counts once, at the node that its client is connected to: only that node sees the whole
// wait and the final reply. So the requests that nodes send to each other do not count.

import ClusterStatus
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import StateMachine

extension ClientConnection {
    /// Counts a request whose reply begins at `start`.
    func measure(_ request: Received, _ reply: ByteBuffer, from start: Int) {
        let error = reply.errorWord(at: start)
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
                requestBytes: request.frame.bytes.readableBytes,
                clientAddress: remoteEndpoint,
                clientName: name
            )
        )
    }

    /// Counts the error reply to a request that could not be parsed or admitted.
    func measure(refusal text: String) {
        guard !isFromNode else { return }
        reactor.meter.recordError(String(text.prefix { $0 != " " }))
    }

    /// Whether the client is a node. Nodes never log in as users, so a user cannot hide its
    /// requests behind a node's client name.
    private var isFromNode: Bool {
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
        reactor.node.guesses.record(address, at: MonotonicClock.now())
    }

    /// Answers SLOWLOG. Shows the command, its slot and its size instead of the arguments: keys and
    /// values are secrets.
    func answer(_ command: SlowLogCommand) {
        let log = reactor.node.slowLog
        switch command {
        case .count: writer.integer(Int64(log.requests.count))
        case .reset:
            log.removeAll()
            writer.status("OK")
        case .list(let count):
            let requests = log.requests.prefix(count)
            writer.array(requests.count)
            for request in requests { write(request) }
        }
    }

    private func write(_ request: SlowRequest) {
        writer.array(6)
        writer.integer(request.id)
        writer.integer(Int64(clamping: request.answeredAt.millisecondsSince1970 / 1_000))
        writer.integer(Int64(clamping: request.durationMicroseconds))
        let slot = request.slot.map { ["slot \($0)"] } ?? []
        let arguments = [request.command] + slot + ["\(request.requestBytes) bytes"]
        writer.array(arguments.count)
        for argument in arguments { writer.bulk(argument) }
        writer.bulk(request.clientAddress)
        writer.bulk(request.clientName)
    }

    /// Answers LATENCY.
    func answer(_ query: LatencyQuery) {
        guard case .histogram(let names) = query else { return writer.array(0) }
        let reports = reactor.node.commandReports.filter { report in
            names.isEmpty || names.contains { report.name == $0 || report.name.hasPrefix($0 + "|") }
        }
        writer.map(reports.count)
        for report in reports {
            writer.bulk(report.name)
            writer.map(2)
            writer.pair("calls", Int64(clamping: report.times.count))
            let buckets = report.times.cumulativeBuckets
            writer.bulk("histogram_usec")
            writer.map(buckets.count)
            for bucket in buckets {
                writer.integer(Int64(clamping: bucket.microseconds))
                writer.integer(Int64(clamping: bucket.count))
            }
        }
    }
}

extension ByteBuffer {
    /// The first word of the reply that begins at `start`, if the reply is an error.
    fileprivate func errorWord(at start: Int) -> String? {
        guard getInteger(at: start, as: UInt8.self) == UInt8(ascii: "-") else { return nil }
        let word = readableBytesView[(start + 1)...].prefix(Limits.errorWordBytesMax)
            .prefix { $0 > UInt8(ascii: " ") }
        return String(decoding: word, as: UTF8.self)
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
