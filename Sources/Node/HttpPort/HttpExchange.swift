// Answers HTTP requests by path.
//
//     path                             required access, if the cluster has users
//     /auth/...                        checker; none for a trusted proxy
//     /v1/...                          that of the command; see `ApiRoutes`
//     all others                       see `Page`
//
// `/apps/NAME` before `/auth/`, `/v1/` or `/sessions/` chooses an application. Trusted proxies and
// operators need that; other users are in their own.

import ClusterConfig
import Commands
import NIOConcurrencyHelpers
package import NIOCore
import Requests

/// A request that waits for its reply. Any thread may work on it.
package final class HttpExchange: Sendable {
    package let request: HttpRequest
    let server: HttpServer
    package let loop: any EventLoop
    private let deliver: @Sendable (HttpReply) -> Void

    /// `deliver` gets the reply once, on `loop`.
    init(
        _ request: HttpRequest,
        at server: HttpServer,
        on loop: any EventLoop,
        deliver: @escaping @Sendable (HttpReply) -> Void
    ) {
        self.request = request
        self.server = server
        self.loop = loop
        self.deliver = deliver
    }

    func start() { LargeWork.run(if: request.isLarge) { self.route() } }

    func answer(_ reply: HttpReply) {
        if loop.inEventLoop { deliver(reply) } else { loop.execute { self.deliver(reply) } }
    }

    func answerCheck(_ reply: HttpReply) {
        server.replies.withLockedValue { $0.checks[reply.status, default: 0] += 1 }
        answer(reply)
    }

    private func route() {
        // A check or a call of the API precedes every page, so neither starts a task.
        if ApiRoutes.serves(request.path) { return ApiRoutes(exchange: self).start() }
        if Self.isCheck(request.path) { return checkSession() }
        if let route = TokenRoute(rawValue: request.path) {
            let routes = TokenRoutes(route: route, exchange: self)
            return admitProxy(routes.run) { routes.answer(.later($0)) }
        }
        Task { answer(await DashboardRoutes(server: server).reply(to: request)) }
    }

    static let checks = ["/auth/nginx", "/auth/forward", "/auth/envoy"]

    private static func isCheck(_ path: String) -> Bool {
        // Envoy appends the original request's path.
        checks.contains(path) || path.utf8.starts(with: "/auth/envoy/".utf8)
    }

    private func checkSession() {
        admitProxy { [self] in
            GatewayCheck($0, $1, $2, self).run()
        } else: { [self] in
            answerCheck(GatewayCheck.unavailable($0))
        }
    }

    /// Serves a proxy that is trusted or logs in. `refuse` must reply 503: with 401 or 403 the
    /// proxy would send its users to the login page, although the proxy is at fault.
    @inline(__always)
    private func admitProxy(
        _ serve: @escaping @Sendable (any NodeReports, Gateway, HttpSender) -> Void,
        else refuse: @escaping @Sendable (String) -> Void
    ) {
        guard let (observed, gateway) = server.nodeAndGateway else { return refuse("starting") }
        if gateway.trusts(ArraySlice(request.address.utf8)) {
            return switch HttpLogin(observed.client).check(trusted: request) {
            case .accepted(let sender): serve(observed, gateway, sender)
            case .refused(let refusal): refuse(refusal.line)
            }
        }
        HttpLogin(observed.client).check(request, .checker, at: .gateway, on: loop) {
            [self] decision in
            switch decision {
            case .accepted(let sender):
                LargeWork.run(if: request.mustLeaveLoop) { serve(observed, gateway, sender) }
            case .refused(let refusal):
                let reason = refusal.line
                guard refusal.status != .serviceUnavailable else { return refuse(reason) }
                refuse("this proxy is not in gateway.trusted-proxies, and was refused: \(reason)")
            }
        }
    }
}

extension HttpRequest {
    /// Returns a 405 reply unless the request uses one of `methods`.
    func refusal(unless methods: [String]) -> HttpReply? {
        guard !methods.contains(method) else { return nil }
        let allowed = ("Allow", methods.joined(separator: ", "))
        return HttpReply(.methodNotAllowed, "method not allowed", headers: [allowed])
    }
}
