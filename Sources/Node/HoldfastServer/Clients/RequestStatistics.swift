// Measures requests for INFO, the metrics and SLOWLOG.
//
// A request counts once, at the node that its client is connected to: only that node sees the whole
// wait and the final reply. So the requests that nodes send to each other do not count.

import ClusterStatus
import Commands
import HoldfastWire
import HttpPort
import NodeBasics
import RaftCore
import Requests

/// What is known about the requests of one client.
struct ClientActivity {
    /// Its position in `ReactorMeter.Counts.users`; `nil` until it is needed, and after a login.
    var account: Int?
    /// The sender of an HTTP request, whose call runs with the rights of a node.
    var http: HttpSender?
    /// The last answered request's index in the command table, and its arrival.
    fileprivate(set) var last: (command: Int, at: Instant)?
}

final class RequestStatistics {
    /// Twice the limit on users. Only a node that has outlived many of them reaches it.
    private static let accountsMax = 2_000
    /// Limits the work for the slow log: if the disk is slow, all requests are.
    private static let slowPerTickMax = 32

    private let node: NodeContext
    private let meter: ReactorMeter
    private let view: NodeView
    /// The last tick with slow requests, and their number.
    private var slow = (tick: 0, count: 0)
    private var accounts: [ReactorMeter.Account: Int] = [:]
    /// Each HTTP request asks for its position, and most come from the same user.
    private var lastAccount: (account: ReactorMeter.Account, position: Int)?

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
        _ activity: inout ClientActivity,
        at endpoint: @autoclosure () -> String
    ) {
        let error = reply.asError.map { request.errorLabel ?? $0.code }
        // A script may have called such a command.
        if error != nil, let refusal = reply.asError { node.noteIfCommandIsMissing(refusal) }
        activity.last = (request.command, request.arrival)
        let isLogin = request.demand.access == .anyone
        // A wrong password always counts, whatever the client calls itself.
        if client.isFromNode || isLogin && request.operation?.isClusterLogin == true,
            error != "WRONGPASS"
        {
            return
        }
        let microseconds = MonotonicClock.now().microseconds(since: request.arrival)
        var user: ArraySlice<UInt8> {
            activity.http.map { $0.name ?? anonymousName[...] } ?? client.shownUser[...]
        }
        let account =
            activity.account ?? position(of: .init(user: user, application: client.application))
        activity.account = account
        meter.recordReply(
            request.command,
            request.kind,
            by: account,
            after: microseconds,
            error: error
        )
        // Keep logins out of the slow log: their size would reveal the length of the password.
        guard microseconds >= Limits.slowLogThreshold, !isLogin else { return }
        slow = (view.ticks, slow.tick == view.ticks ? slow.count + 1 : 1)
        guard slow.count <= Self.slowPerTickMax else { return }
        var arguments = [CommandTable.names[request.command]]
        if let slot = request.slot { arguments.append("slot \(slot)") }
        arguments.append("\(request.frame.byteCount) bytes")
        arguments.append("user " + String(decoding: user, as: UTF8.self))
        let fields: [RESPValue] = [
            .number(NodeContext.unixSeconds), .number(microseconds),
            .array(arguments.map(RESPValue.text)), .text(endpoint()),
            activity.http == nil ? .bulk(client.name[...]) : .text("http"),
        ]
        node.slowLog.add(fields, in: client.application)
    }

    private func position(of account: ReactorMeter.Account) -> Int {
        if let lastAccount, lastAccount.account == account { return lastAccount.position }
        let position = accounts[account] ?? add(account)
        lastAccount = (account, position)
        return position
    }

    private func add(_ account: ReactorMeter.Account) -> Int {
        let kept =
            accounts.count < Self.accountsMax
            ? account : .init(user: ArraySlice("(others)".utf8), application: account.application)
        let position = accounts[kept] ?? meter.add(kept)
        accounts[kept] = position
        return position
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

    /// Answers SLOWLOG. Shows the command, its slot, its size and its user instead of the
    /// arguments: keys and values are secrets.
    func reply(to command: SlowLogCommand, of client: ClientState) -> RESPValue {
        let log = node.slowLog
        let shown = log.entries.filter {
            !client.isStranger && (!client.isConfined || $0.application == client.application)
        }
        switch command {
        case .count: return .number(shown.count)
        case .reset:
            log.removeAll()
            return .ok
        case .list(let count): return .array(shown.prefix(count).map(\.reply))
        }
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

/// As in Redis, a client without a login is `default`.
private let anonymousName = Array("default".utf8)

extension ClientState {
    var shownUser: [UInt8] { principal.isAnonymous ? anonymousName : userName }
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
