// Serves the routes that a proxy passes on from the internet. A `TokenRequest` decides what each
// means; this file runs it, cheapest check first:
//
//     1. its form and its challenge, without the cluster
//     2. whether the token is genuine, by a read
//     3. whether its sender has had too many refusals
//     4. the signature, and the write
//
// So a made-up token costs neither a signature check nor a log entry.
//
// It must never reply 4xx unless the request is at fault: clients take that for a logout.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore

enum TokenRoute: String, CaseIterable {
    case token = "/auth/token"
    case revoke = "/auth/revoke"
    case bind = "/auth/bind"
    case refresh = "/auth/refresh"

    /// Returns what the request asks for, or throws its reply.
    func read(_ request: HttpRequest, _ gateway: Gateway) throws(HttpReply) -> any TokenRequest {
        let isOAuth = self == .token || self == .revoke
        // Not 404: other nodes may have the setting already, and Chromium gives up after one.
        guard let url = gateway.publicURL, isOAuth ? gateway.servesOAuth : gateway.bindsCookies
        else { throw .later("gateway.\(isOAuth ? "oauth" : "bound-cookies") is off at this node") }
        if let refusal = request.refusal(unless: ["POST"]) { throw refusal }
        return switch self {
        case .token: try RefreshGrant(request, gateway, url)
        case .revoke: try Revocation(request)
        case .bind: try BoundCookies(binding: request, gateway, url)
        case .refresh: try BoundCookies(refreshing: request, gateway, url)
        }
    }
}

protocol TokenRequest: Sendable {
    /// The presented id or refresh token.
    var token: [UInt8] { get }
    var command: [[UInt8]] { get }
    /// `result` is `unknownSession` if the token is not genuine.
    func reply(to result: RESPValue) -> HttpReply
}

/// Counts the refusals and the revocations of genuine tokens, in the current second.
struct WastedRequests {
    /// A thief's flood must block neither the owner's refresh, which reveals the theft, nor a
    /// logout.
    struct Sender: Hashable {
        let session: SessionHandle
        let address: NetworkAddress?
        let route: TokenRoute
    }

    /// An app with its extensions causes a few at a time.
    static let perSecondMax = 20

    private var counts: [Sender: Int] = [:]

    func allows(_ sender: Sender) -> Bool { counts[sender] ?? 0 < Self.perSecondMax }

    mutating func count(_ sender: Sender) { counts[sender, default: 0] += 1 }
}

struct TokenRoutes {
    /// Milliseconds, which bridge an election.
    private static let defaultWait = 2_000

    let route: TokenRoute
    let exchange: HttpExchange
    let start = MonotonicClock.now()

    func run(at node: any NodeReports, _ gateway: Gateway, as proxy: HttpSender) {
        do {
            let request = try route.read(exchange.request, gateway)
            let token = request.token
            guard
                let handle = RefreshSecret(parsing: token)?.handle
                    ?? SessionID(parsing: token)?.handle
            else { return answer(request.reply(to: .unknownSession)) }
            let address = exchange.request.browserAddress(behind: gateway).flatMap(
                NetworkAddress.init
            )
            let sender = WastedRequests.Sender(session: handle, address: address, route: route)
            call(.words("HOLDFAST", "GENUINE") + [token], at: node, as: proxy) { result in
                switch result {
                case .integer(1): write(request, for: sender, at: node, as: proxy)
                case .integer(-1) where proxy.user == nil && exchange.request.application == nil:
                    // The proxy has named no application. A 200 would acknowledge a lost logout.
                    answer(.later("for this token the proxy must use /apps/NAME\(route.rawValue)"))
                case .integer: answer(request.reply(to: .unknownSession))
                default: answer(.later(result))
                }
            }
        } catch {
            answer(error)
        }
    }

    private func write(
        _ request: any TokenRequest,
        for sender: WastedRequests.Sender,
        at node: any NodeReports,
        as proxy: HttpSender
    ) {
        guard exchange.server.wastedRequests.withLockedValue({ $0.allows(sender) }) else {
            // Chromium ends its session after a 429.
            let status = route == .refresh ? HttpStatus.serviceUnavailable : .tooManyRequests
            return answer(.later("this session has had too many refusals", status))
        }
        // One read barrier can release hundreds of requests, and each checks a signature.
        call(request.command, at: node, as: proxy, inOwnTurn: true) { result in
            let reply = request.reply(to: result)
            if reply.status == .ok ? route == .revoke : reply.status != .serviceUnavailable {
                exchange.server.wastedRequests.withLockedValue { $0.count(sender) }
            }
            answer(reply)
        }
    }

    private func call(
        _ command: [[UInt8]],
        at node: any NodeReports,
        as proxy: HttpSender,
        inOwnTurn: Bool = false,
        done: @escaping @Sendable (RESPValue) -> Void
    ) {
        let elapsed = Int(MonotonicClock.now().milliseconds(since: start))
        let left = (exchange.request.wait ?? Self.defaultWait) - elapsed
        guard left > 0 else { return answer(.later("no reply in time")) }
        node.client.call(
            command,
            within: .milliseconds(left),
            for: exchange,
            as: proxy,
            inOwnTurn: inOwnTurn
        ) {
            switch $0 {
            case .success(let result): done(result)
            case .failure(let error): answer(.later("\(error)"))
            }
        }
    }

    func answer(_ reply: HttpReply) {
        exchange.server.replies.withLockedValue {
            $0.tokens[route, default: [:]][reply.status, default: 0] += 1
        }
        exchange.answer(reply)
    }
}

extension HttpReply: Error {
    /// Returns a reply after which a client keeps its tokens. It is no JSON: some libraries take
    /// each object with `error` as final, and others each object without it as new tokens.
    static func later(_ reason: String, _ status: HttpStatus = .serviceUnavailable) -> HttpReply {
        HttpReply(status, reason, headers: [("Retry-After", "1")])
    }

    /// The text of an error may name nodes, so only its code leaves the cluster.
    static func later(_ result: RESPValue) -> HttpReply {
        guard let error = result.asError else { return later("a node sent an unexpected reply") }
        return later("try again (\(error.code))")
    }
}
