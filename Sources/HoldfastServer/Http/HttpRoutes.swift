// Answers HTTP requests by path.
//
//     path                             required access, if the cluster has users
//     /livez, /readyz, /auth/ready     none
//     /auth/...                        checker; none for a trusted proxy
//     /v1/...                          that of the command; see `ApiRoutes`
//     all others                       see `DashboardRoutes`

import Commands
import NIOCore

struct HttpRoutes {
    private let server: HttpServer

    init(_ server: HttpServer) { self.server = server }

    /// Returns the reply; the future never fails.
    func reply(to request: HttpRequest, on loop: any EventLoop) -> EventLoopFuture<HttpReply> {
        LargeWork.run(if: request.isLarge, for: loop) { route(request, on: loop) }
    }

    private func route(
        _ request: HttpRequest,
        on loop: any EventLoop
    ) -> EventLoopFuture<HttpReply> {
        // A check or a call of the API precedes every page, so neither starts a task.
        if ApiRoutes.serves(request.path) {
            return ApiRoutes(server, request, on: loop).reply().map { reply in
                server.countApiReply(reply.status)
                return reply
            }
        }
        guard Self.isCheck(request.path) else {
            return loop.makeFutureWithTask { await reply(to: request) }
        }
        return checkSession(request, on: loop).map { reply in
            server.countCheck(reply.status)
            return reply
        }
    }

    private static func isCheck(_ path: String) -> Bool {
        switch path {
        case "/auth/nginx", "/auth/forward", "/auth/envoy": true
        // Envoy appends the original request's path.
        default: path.utf8.starts(with: "/auth/envoy/".utf8)
        }
    }

    private func reply(to request: HttpRequest) async -> HttpReply {
        guard ["/livez", "/readyz", "/auth/ready"].contains(request.path) else {
            return await DashboardRoutes(server).reply(to: request)
        }
        if let refusal = request.refusal(unless: ["GET", "HEAD"]) { return refusal }
        let health = Health(server.stage)
        return switch request.path {
        case "/livez": health.liveness
        case "/readyz": await health.readiness { await $0.notReadyReason.value() }
        default: await health.readiness { await $0.cannotCheckReason.value() }
        }
    }

    private func checkSession(
        _ request: HttpRequest,
        on loop: any EventLoop
    ) -> EventLoopFuture<HttpReply> {
        guard let (observed, gateway) = server.nodeAndGateway else {
            return loop.makeSucceededFuture(GatewayCheck.unavailable("starting"))
        }
        let check = GatewayCheck(observed, gateway, request, on: loop)
        if check.isFromTrustedProxy { return check.reply() }
        return HttpLogin(observed.context).check(request, .checker, on: loop).flatMap { decision in
            guard case .refused(let refusal) = decision else {
                return LargeWork.run(if: request.mustLeaveLoop, for: loop) { check.reply() }
            }
            // Reply 503: with 401 or 403 the proxy would send its users to the login page, although
            // the proxy is at fault.
            let reason = String(buffer: refusal.body).dropLast()
            return loop.makeSucceededFuture(
                GatewayCheck.unavailable(
                    "this proxy is not in gateway.trusted-proxies, and was refused: \(reason)"
                )
            )
        }
    }
}

extension HttpRequest {
    /// Returns a 405 reply unless the request uses one of `methods`.
    func refusal(unless methods: [String]) -> HttpReply? {
        guard !methods.contains(method) else { return nil }
        var reply = HttpReply(.methodNotAllowed, "method not allowed\n")
        reply.headers = [("Allow", methods.joined(separator: ", "))]
        return reply
    }
}
