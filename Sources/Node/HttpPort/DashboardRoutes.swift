// Answers the HTTP requests of the dashboard, of monitors and of health checks.
//
// - `/livez` fails only if an event loop is stuck. A node that waits for other nodes counts as
//   alive, because a restart would not help.
// - `/readyz` fails, with the reason, while this node would not serve clients.
// - `/auth/ready` fails while a proxy should ask another node about sessions.

import Bytes
import ClusterStatus
import Commands
package import HoldfastWire
import StateMachine

enum Page: String, CaseIterable {
    case liveness = "/livez"
    case readiness = "/readyz"
    case proxyReadiness = "/auth/ready"
    case script = "/dashboard.js"
    case style = "/dashboard.css"
    case dashboard = "/"
    case metrics = "/metrics"
    case status = "/status"
    case cluster = "/cluster"
    case viewer = "/dashboard/viewer"
    case history = "/dashboard/history"
    case policies = "/dashboard/policies"
    case applications = "/dashboard/apps"
    case rules = "/dashboard/rules"
    case events = "/dashboard/events"
    case listSessions = "/sessions/list"
    case sessionHistory = "/sessions/history"
    case endSession = "/sessions/end"
    case endSessions = "/sessions/end-all"

    /// Events and sessions name subjects and addresses.
    fileprivate var access: Access {
        switch self {
        case .dashboard, .metrics, .status, .cluster, .viewer, .history, .policies, .applications,
            .rules:
            .monitor
        default: .admin
        }
    }

    fileprivate var servesSupport: Bool { hasBody || self == .dashboard || self == .viewer }

    /// Whether it takes a POST, whose body is a subject or a handle.
    fileprivate var hasBody: Bool { rawValue.hasPrefix("/sessions/") }
}

struct DashboardRoutes {
    private static let notFound = HttpReply(.notFound, "no such page")

    let server: HttpServer

    func reply(to request: HttpRequest) async -> HttpReply {
        guard let page = Page(rawValue: request.path) else { return Self.notFound }
        if let refusal = request.refusal(unless: page.hasBody ? ["POST"] : ["GET", "HEAD"]) {
            return refusal
        }
        if let reply = await replyWithoutLogin(for: page) { return reply }
        // Prevents cross-site request forgery: no page of another origin can send this header.
        if page.hasBody,
            request.headers["X-Holdfast"].first?.elementsEqual("dashboard".utf8) != true
        {
            return HttpReply(.forbidden, "the header 'X-Holdfast: dashboard' is missing")
        }
        guard let observed = server.node else {
            return page == .metrics
                ? HttpReply(MetricsOutput.starting, type: MetricsOutput.type)
                : HttpReply(.serviceUnavailable, "starting: the node reads its data")
        }
        guard let body = page.hasBody ? String(validating: request.body, as: UTF8.self) : "" else {
            return HttpReply(.badRequest, "the body is not UTF-8")
        }
        let cursor = request.parameters("before").first
        let before = cursor.map { ["BEFORE", String(decoding: $0, as: UTF8.self)] } ?? []
        let login = HttpLogin(observed.client, servesSupport: page.servesSupport)
        return switch await login.check(request, page.access) {
        case .refused(let reply): reply
        case .accepted(let sender): await serve(page, body, before, at: observed, to: sender)
        }
    }

    private func replyWithoutLogin(for page: Page) async -> HttpReply? {
        switch page {
        case .liveness: liveness
        case .readiness: await readiness { await $0.notReadyReason() }
        case .proxyReadiness: await readiness { await $0.cannotCheckReason() }
        // These files are part of the published source.
        case .script: Dashboard.script
        case .style: Dashboard.style
        default: nil
        }
    }

    private var liveness: HttpReply {
        guard case .running(let observed) = server.stage else { return HttpReply("alive\n") }
        let stuck = observed.stuckLoops
        guard !stuck.isEmpty else { return HttpReply("alive\n") }
        let numbers = stuck.map { "\($0)" }.joined(separator: ", ")
        return HttpReply(.serviceUnavailable, "event loops do not run: \(numbers)")
    }

    private func readiness(_ reason: (any NodeReports) async -> String?) async -> HttpReply {
        let problem =
            switch server.stage {
            case .starting: "starting: the node reads its data"
            case .stopping: "stopping"
            case .running(let observed): await reason(observed)
            }
        guard let problem else { return HttpReply("ready\n") }
        return HttpReply(.serviceUnavailable, "not ready: \(problem)")
    }

    private func serve(
        _ page: Page,
        _ body: String,
        _ before: [String],
        at observed: any NodeReports,
        to sender: HttpSender
    ) async -> HttpReply {
        func read(_ arguments: [String]) async -> HttpReply {
            await run(arguments, at: observed, as: sender, isWrite: false)
        }
        let isSupport = sender.user?.role == .support
        func end(by command: String, _ more: String...) async -> HttpReply {
            let name = sender.name.map { String(decoding: $0, as: UTF8.self) } ?? "dashboard"
            let reason = isSupport ? "ended by support" : "ended by an operator"
            let arguments = ["SESSION", command, body, "REASON", reason, "BY", name] + more
            return await run(arguments, at: observed, as: sender, isWrite: true)
        }
        return switch page {
        case .liveness, .readiness, .proxyReadiness, .script, .style: Self.notFound
        case .dashboard: Dashboard.page
        case .metrics: HttpReply(observed.metrics(with: server), type: MetricsOutput.type)
        case .status: json(observed.statusJSON())
        case .cluster: json(await observed.clusterJSON())
        case .viewer:
            json(
                observed.viewerJSON(isOperator: sender.user?.role.allows(.admin) != false) + [
                    "supports": isSupport
                        ? .text(observed.client.users.applications.name(of: sender.application))
                        : .null
                ]
            )
        case .history: json(await observed.historyJSON())
        case .policies: await read(["HOLDFAST", "POLICY", "LIST"])
        case .applications: await read(["HOLDFAST", "APPS", "LIST"])
        case .rules: await read(["HOLDFAST", "SESSION-KEYS", "LIST"])
        case .events: HttpReply(await observed.recentEvents(), type: "application/json")
        case .listSessions: await read(["SESSION", "LIST", body])
        case .sessionHistory:
            await read(["SESSION", "HISTORY", body, "COUNT", "1000"] + before)
        case .endSession: await end(by: "REVOKE", "HANDLE")
        case .endSessions: await end(by: "REVOKEALL")
        }
    }

    private func json(_ value: JSON) -> HttpReply {
        HttpReply(value.encoded + "\n", type: "application/json")
    }

    /// Runs a command, and returns its reply as JSON.
    private func run(
        _ arguments: [String],
        at observed: any NodeReports,
        as sender: HttpSender,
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
            return HttpReply(status, text)
        } catch {
            // A write that was sent may still take effect.
            let text = isWrite ? ErrorReply.unknown("\(error)").message : "\(error)"
            return HttpReply(.serviceUnavailable, text)
        }
    }

    /// Whether an error reply means that the request is invalid, so that a retry cannot help.
    static func blamesRequest(_ error: String) -> Bool { ErrorReply(error).code == "ERR" }
}

extension JSON {
    package init(_ value: RESPValue) {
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
        case .null, .nullArray, .status, .error, .boolean, .set, .push:
            self = .null
        }
    }
}
