// Answers HTTP requests by path.
//
//     path                             required access, if the cluster has users
//     /livez, /readyz                  none
//     /dashboard.js, /dashboard.css    none
//     /, /status, /cluster, /metrics   monitor; during startup anybody gets a minimal /metrics
//     /auth/...                        checker; none for a trusted proxy
//     /sessions/...                    admin

import Bytes
import Commands
import HoldfastWire
import Links
import NIOCore
import NIOHTTP1

struct HttpRoutes {
    private static let notFound = HttpReply(.notFound, "no such page\n")

    private let server: HttpServer

    init(_ server: HttpServer) { self.server = server }

    func reply(to request: HttpRequest) async -> HttpReply {
        switch request.path {
        case "/livez":
            return requireMethod([.GET, .HEAD], request) ?? Health(server.stage).liveness
        case "/readyz":
            if let refusal = requireMethod([.GET, .HEAD], request) { return refusal }
            return await Health(server.stage).readiness()
        case "/metrics", "/status", "/cluster", "/", "/dashboard.js", "/dashboard.css":
            if let refusal = requireMethod([.GET, .HEAD], request) { return refusal }
            return await serveMonitoring(request)
        case "/sessions/list", "/sessions/end", "/sessions/end-all":
            if let refusal = requireMethod([.POST], request) { return refusal }
            return await manageSessions(request)
        case "/auth/nginx", "/auth/forward", "/auth/envoy": return await checkSession(request)
        default:
            // Envoy appends the original request's path to `/auth/envoy`.
            if request.path.hasPrefix("/auth/envoy/") { return await checkSession(request) }
            return Self.notFound
        }
    }

    /// Returns a 405 reply unless the request uses one of `methods`.
    private func requireMethod(_ methods: [HTTPMethod], _ request: HttpRequest) -> HttpReply? {
        guard !methods.contains(request.method) else { return nil }
        var reply = HttpReply(.methodNotAllowed, "method not allowed\n")
        reply.headers = [("Allow", methods.map(\.rawValue).joined(separator: ", "))]
        return reply
    }

    /// The running node; `nil` during startup.
    private var runningNode: ObservedNode? {
        switch server.stage {
        case .starting: nil
        case .running(let observed), .stopping(let observed): observed
        }
    }

    private func serveMonitoring(_ request: HttpRequest) async -> HttpReply {
        switch request.path {
        // These files need no login: they are part of the published source.
        case "/dashboard.js": return Dashboard.script
        case "/dashboard.css": return Dashboard.style
        default: break
        }
        guard let observed = runningNode else {
            return request.path == "/metrics"
                ? HttpReply(Metrics.starting, type: Metrics.type)
                : HttpReply(.serviceUnavailable, "starting: the node reads its data\n")
        }
        let node = observed.context
        if case .refused(let reply) = await HttpLogin(node).check(request, .monitor) {
            return reply
        }
        switch request.path {
        case "/metrics": return HttpReply(Metrics(of: node).text, type: Metrics.type)
        case "/status": return json(node.report().json)
        case "/cluster": return json(await observed.cluster.value().json)
        case "/": return Dashboard.page
        default: return Self.notFound
        }
    }

    private func json(_ value: JSON) -> HttpReply {
        HttpReply(value.encoded + "\n", type: "application/json")
    }

    private func checkSession(_ request: HttpRequest) async -> HttpReply {
        guard let observed = runningNode else {
            return GatewayCheck.unavailable("starting")
        }
        let check = GatewayCheck(observed)
        if !check.isTrusted(request),
            case .refused(let refusal) = await HttpLogin(observed.context).check(request, .checker)
        {
            // Reply 503: with 401 or 403 the proxy would send its users to the login page, although
            // the proxy is at fault.
            let reason = String(buffer: refusal.body).prefix { $0 != "\n" }
            return GatewayCheck.unavailable(
                "this proxy is not in gateway.trusted-proxies, and was refused: \(reason)"
            )
        }
        return await check.reply(to: request)
    }

    // MARK: Sessions

    /// Lists or ends sessions for the dashboard. The body is a subject or a handle.
    private func manageSessions(_ request: HttpRequest) async -> HttpReply {
        // Prevents cross-site request forgery: no page of another origin can send this header.
        guard request.headers.first(name: "X-Holdfast") == "dashboard" else {
            return HttpReply(.forbidden, "the header 'X-Holdfast: dashboard' is missing\n")
        }
        guard let observed = runningNode else {
            return HttpReply(.serviceUnavailable, "starting\n")
        }
        guard let text = String(validating: request.body, as: UTF8.self) else {
            return HttpReply(.badRequest, "the body is not UTF-8\n")
        }
        let name: String
        switch await HttpLogin(observed.context).check(request, .admin) {
        case .refused(let reply): return reply
        case .accepted(let user): name = user ?? "dashboard"
        }
        let auditArguments = ["REASON", "ended by an operator", "BY", name]
        let arguments: [String]
        switch request.path {
        case "/sessions/list": arguments = ["SESSION", "LIST", text]
        case "/sessions/end": arguments = ["SESSION", "REVOKE", text] + auditArguments
        case "/sessions/end-all": arguments = ["SESSION", "REVOKEALL", text] + auditArguments
        default: return Self.notFound
        }
        let isWrite = request.path != "/sessions/list"
        let timeout = isWrite ? Limits.revokeTimeout : Limits.probeTimeout
        do {
            let reply = try await observed.client.send(arguments, within: timeout)
            guard case .error(let text) = reply else { return json(JSON(reply)) }
            let status: HTTPResponseStatus =
                Self.blamesRequest(text) ? .badRequest : .serviceUnavailable
            return HttpReply(status, text + "\n")
        } catch {
            // A write that was sent may still take effect.
            let effect = isWrite ? "; the outcome is unknown" : ""
            return HttpReply(.serviceUnavailable, "\(error)\(effect)\n")
        }
    }

    /// Whether an error reply means that the request is invalid, so that a retry cannot help.
    static func blamesRequest(_ error: String) -> Bool {
        error.hasPrefix("ERR ") && !error.hasPrefix("ERR max number of clients")
    }
}

extension JSON {
    /// Converts a reply in RESP2, where a map is an array. An array that starts with a bulk string
    /// is treated as a map.
    fileprivate init(_ value: RESPValue) {
        switch value {
        case .integer(let number): self = .integer(number)
        case .bulk(let bytes): self = .text(String(decoding: bytes, as: UTF8.self))
        case .array(let items):
            guard case .bulk? = items.first else {
                self = .list(items.map(JSON.init))
                return
            }
            self = .object(
                stride(from: 0, to: items.count - 1, by: 2).map { index in
                    guard case .bulk(let key) = items[index] else { return ("?", .null) }
                    return (String(decoding: key, as: UTF8.self), JSON(items[index + 1]))
                }
            )
        case .null, .status, .error, .boolean, .double, .bigNumber, .verbatim, .map, .set, .push:
            self = .null
        }
    }
}
