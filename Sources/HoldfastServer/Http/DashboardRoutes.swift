// Answers the HTTP requests of the dashboard and of monitors.
//
//     path                             required access, if the cluster has users
//     /dashboard.js, /dashboard.css    none
//     /, /status, /cluster, /metrics   monitor; during startup anybody gets a minimal /metrics
//     /dashboard/events                admin: events name subjects and addresses
//     /dashboard/...                   monitor
//     /sessions/...                    admin

import Bytes
import ClusterStatus
import Commands
import HoldfastWire
import StateMachine

struct DashboardRoutes {
    private static let notFound = HttpReply(.notFound, "no such page\n")

    private let server: HttpServer

    init(_ server: HttpServer) { self.server = server }

    func reply(to request: HttpRequest) async -> HttpReply {
        switch request.path {
        case "/metrics", "/status", "/cluster", "/", "/dashboard.js", "/dashboard.css",
            "/dashboard/viewer", "/dashboard/history", "/dashboard/policies", "/dashboard/events",
            "/dashboard/apps":
            if let refusal = request.refusal(unless: ["GET", "HEAD"]) { return refusal }
            return await serveMonitoring(request)
        case "/sessions/list", "/sessions/history", "/sessions/end", "/sessions/end-all":
            if let refusal = request.refusal(unless: ["POST"]) { return refusal }
            return await manageSessions(request)
        default: return Self.notFound
        }
    }

    private func serveMonitoring(_ request: HttpRequest) async -> HttpReply {
        switch request.path {
        // These files need no login: they are part of the published source.
        case "/dashboard.js": return Dashboard.script
        case "/dashboard.css": return Dashboard.style
        default: break
        }
        guard let observed = server.node else {
            return request.path == "/metrics"
                ? HttpReply(Metrics.starting, type: Metrics.type)
                : HttpReply(.serviceUnavailable, "starting: the node reads its data\n")
        }
        let node = observed.context
        let access: Access = request.path == "/dashboard/events" ? .admin : .monitor
        let isOperator: Bool
        switch await HttpLogin(node).check(request, access) {
        case .refused(let reply): return reply
        case .accepted(let sender): isOperator = sender.isUnrestricted
        }
        switch request.path {
        case "/metrics": return HttpReply(Metrics(of: node, server).text, type: Metrics.type)
        case "/status": return json(node.report().json)
        case "/cluster": return json(await observed.cluster.value().json)
        case "/": return Dashboard.page
        case "/dashboard/viewer": return json(node.viewerJSON(isOperator: isOperator))
        case "/dashboard/history": return json(await node.historyJSON())
        case "/dashboard/events":
            return HttpReply(await observed.events.value(), type: "application/json")
        case "/dashboard/apps":
            return await run(["HOLDFAST", "APPS", "LIST"], at: observed, isWrite: false)
        case "/dashboard/policies":
            return await run(["HOLDFAST", "POLICY", "LIST"], at: observed, isWrite: false)
        default: return Self.notFound
        }
    }

    private func json(_ value: JSON) -> HttpReply {
        HttpReply(value.encoded + "\n", type: "application/json")
    }

    // MARK: Sessions

    /// Lists or ends sessions, or returns their history. The body is a subject or a handle.
    private func manageSessions(_ request: HttpRequest) async -> HttpReply {
        // Prevents cross-site request forgery: no page of another origin can send this header.
        guard request.headers["X-Holdfast"].first?.elementsEqual("dashboard".utf8) == true else {
            return HttpReply(.forbidden, "the header 'X-Holdfast: dashboard' is missing\n")
        }
        guard let observed = server.node else {
            return HttpReply(.serviceUnavailable, "starting\n")
        }
        guard let text = String(validating: request.body, as: UTF8.self) else {
            return HttpReply(.badRequest, "the body is not UTF-8\n")
        }
        let sender: HttpSender
        switch await HttpLogin(observed.context).check(request, .admin) {
        case .refused(let reply): return reply
        case .accepted(let accepted): sender = accepted
        }
        let name = sender.name.map { String(decoding: $0, as: UTF8.self) } ?? "dashboard"
        let auditArguments = ["REASON", "ended by an operator", "BY", name]
        let arguments: [String]
        switch request.path {
        case "/sessions/list":
            return await run(["SESSION", "LIST", text], at: observed, as: sender, isWrite: false)
        case "/sessions/history":
            return await run(
                ["SESSION", "HISTORY", text],
                at: observed,
                as: sender,
                isWrite: false
            )
        case "/sessions/end": arguments = ["SESSION", "REVOKE", text] + auditArguments
        case "/sessions/end-all": arguments = ["SESSION", "REVOKEALL", text] + auditArguments
        default: return Self.notFound
        }
        return await run(arguments, at: observed, as: sender, isWrite: true)
    }

    /// Runs a command, and returns its reply as JSON.
    private func run(
        _ arguments: [String],
        at observed: ObservedNode,
        as sender: HttpSender = HttpSender(),
        isWrite: Bool
    ) async
        -> HttpReply
    {
        let timeout = isWrite ? Limits.revokeTimeout : Limits.probeTimeout
        do {
            let reply = try await observed.client.send(arguments, within: timeout, as: sender)
            guard case .error(let text) = reply else { return json(JSON(reply)) }
            let status: HttpStatus =
                Self.blamesRequest(text) ? .badRequest : .serviceUnavailable
            return HttpReply(status, text + "\n")
        } catch {
            // A write that was sent may still take effect.
            let text = isWrite ? ErrorReply.unknown("\(error)").message : "\(error)"
            return HttpReply(.serviceUnavailable, text + "\n")
        }
    }

    /// Whether an error reply means that the request is invalid, so that a retry cannot help.
    static func blamesRequest(_ error: String) -> Bool { ErrorReply(error).code == "ERR" }
}

extension JSON {
    init(_ value: RESPValue) {
        switch value {
        case .integer(let number): self = .integer(number)
        case .bulk(let bytes): self = .text(String(decoding: bytes, as: UTF8.self))
        case .array(let items): self = .list(items.map(JSON.init))
        case .map(let pairs):
            self = .object(
                pairs.map { pair in
                    guard case .bulk(let key) = pair.key else { return ("?", .null) }
                    return (String(decoding: key, as: UTF8.self), JSON(pair.value))
                }
            )
        case .null, .nullArray, .status, .error, .boolean, .double, .bigNumber, .verbatim, .set,
            .push:
            self = .null
        }
    }
}
