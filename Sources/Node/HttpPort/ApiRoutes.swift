// Answers the HTTP requests below /v1. `SessionAPI` turns a request into a command and its reply
// into JSON; this file checks who asks, and runs the command.
//
// The API is for backends. A browser on the node's network, or one that remembers the dashboard's
// password, must not be able to use it for a foreign page. So every operation is a POST, to which
// browsers always add `Origin`, and a request with that header is refused.

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import Secrets
import SessionAPI

struct ApiRoutes {
    private static let document = HttpReply(
        OpenAPI.document(release: Release.version),
        type: "application/json"
    )

    /// As bytes, which compare several times faster than the UTF-8 of a `String`.
    private static let prefix = Array("/v1/".utf8)

    let exchange: HttpExchange

    private var request: HttpRequest { exchange.request }

    /// The parser has percent-encoded all bytes of `path` other than ASCII.
    static func serves(_ path: String) -> Bool {
        var path = path
        return path.withUTF8 { $0.starts(with: prefix) } || path == "/v1"
    }

    func start() {
        do throws(Problem) {
            if let endpoint = Endpoint.byPath[request.path] { return try call(endpoint) }
            if let endpoint = OAuthEndpoint(rawValue: request.path) { return try call(endpoint) }
            guard request.path == OpenAPI.path else {
                throw Problem(.noSuchPath, "the API has no such path; see \(OpenAPI.path)")
            }
            guard request.method == "GET" || request.method == "HEAD" else {
                throw Problem(.wrongMethod, "use GET")
            }
            answer(Self.document)
        } catch {
            refuse(error)
        }
    }

    private func call(_ endpoint: Endpoint) throws(Problem) {
        let node = try check(type: "application/json")
        let keys = request.headers["Idempotency-Key"].filter { !$0.isEmpty }
        guard keys.count <= 1 else {
            throw Problem(.malformedRequest, "the request has two Idempotency-Keys")
        }
        // The body is read only after the login.
        run(at: node, endpoint.access, .basic, endpoint) { () throws(Problem) in
            try endpoint.arguments(body: request.body, key: keys.first, secrets: SystemSecrets())
        } body: { reply throws(Problem) in
            try endpoint.body(for: reply, hasKey: !keys.isEmpty)
        }
    }

    private func call(_ endpoint: OAuthEndpoint) throws(Problem) {
        let node = try check(type: "application/x-www-form-urlencoded")
        let form = try Form(request.body)
        var source = HttpLogin.Source.formEncodedBasic
        if let name = try form.value("client_id"), let password = try form.value("client_secret") {
            source = .given((name, password))
        }
        run(at: node, endpoint.access, source) { () throws(Problem) in
            try endpoint.arguments(form)
        } body: { reply throws(Problem) in
            try endpoint.body(
                for: reply,
                now: node.agreedMilliseconds,
                cacheTime: exchange.server.nodeAndGateway?.gateway.introspectionCache
            )
        }
    }

    /// Checks what all operations share, and returns the node.
    private func check(type: StaticString) throws(Problem) -> any NodeReports {
        let headers = request.headers
        guard headers["Origin"].isEmpty,
            headers["Sec-Fetch-Site"].allSatisfy({ $0.equals(ignoringCase: "none") })
        else {
            throw Problem(
                .browser,
                "this API is for backends, and refuses requests with Origin or Sec-Fetch-Site"
            )
        }
        guard request.method == "POST" else { throw Problem(.wrongMethod, "use POST") }
        guard request.query.isEmpty else {
            throw Problem(.malformedRequest, "send everything in the body: URLs get into logs")
        }
        guard request.hasBody(ofType: type) else {
            throw Problem(
                .wrongContentType,
                "send 'Content-Type: \(type)', in UTF-8 and not compressed"
            )
        }
        guard let node = exchange.server.node else {
            throw Problem(.unavailable, "the node is starting; nothing was done")
        }
        return node
    }

    private func run(
        at node: any NodeReports,
        _ access: Access,
        _ source: HttpLogin.Source,
        _ endpoint: Endpoint? = nil,
        arguments: @escaping @Sendable () throws(Problem) -> [[UInt8]],
        body: @escaping @Sendable (RESPValue) throws(Problem) -> [UInt8]
    ) {
        let login = HttpLogin(node.client, servesSupport: endpoint?.servesSupport == true)
        login.check(request, access, from: source, on: exchange.loop) { decision in
            let sender: HttpSender
            switch decision {
            case .refused(let refusal): return refuse(Problem(refusal))
            case .accepted(let accepted): sender = accepted
            }
            LargeWork.run(if: request.mustLeaveLoop) {
                do throws(Problem) {
                    let command = try arguments()
                    // Only the body shows whether an option needs another role.
                    if let stricter = endpoint?.stricterAccess(for: command) {
                        return run(at: node, stricter, source, arguments: { command }, body: body)
                    }
                    node.client.call(command, within: Limits.apiTimeout, for: exchange, as: sender)
                    {
                        reply(for: $0, at: node.client, body)
                    }
                } catch {
                    refuse(error)
                }
            }
        }
    }

    private func reply(
        for result: CallOutcome,
        at node: any NodeCalls,
        _ body: @escaping @Sendable (RESPValue) throws(Problem) -> [UInt8]
    ) {
        let value =
            switch result {
            case .success(let reply): reply
            case .failure(let error): RESPValue(.unknown("\(error)"))
            }
        // Its JSON takes about as much again.
        let reservation = value.isLarge ? ReplyReservation(bytes: 2 * value.size, at: node) : nil
        LargeWork.run(if: reservation != nil) {
            do throws(Problem) {
                var reply = HttpReply(json: try body(value))
                reservation?.resize(to: reply.body.capacity)
                reply.reservation = reservation
                answer(reply)
            } catch {
                refuse(error)
            }
        }
    }

    private func refuse(_ problem: Problem) { answer(HttpReply(problem, at: request.path)) }

    private func answer(_ reply: HttpReply) {
        exchange.server.replies.withLockedValue { $0.api[reply.status, default: 0] += 1 }
        exchange.answer(reply)
    }
}

extension Problem {
    /// Restates a refusal that the other routes send as text.
    init(_ refusal: HttpReply) {
        let code: Code =
            switch refusal.status {
            case .unauthorized: .loginRequired
            case .forbidden: .forbidden
            case .payloadTooLarge: .tooLarge
            case .serviceUnavailable: .unavailable
            default: .malformedRequest
            }
        self.init(code, refusal.line)
    }
}

extension HttpReply {
    init(json: [UInt8]) { self.init(bytes: json, type: "application/json") }

    init(_ problem: Problem, at path: String) {
        let isOAuth = OAuthEndpoint(rawValue: path) != nil
        self.init(
            bytes: problem.body(isOAuth: isOAuth),
            type: isOAuth ? "application/json" : "application/problem+json"
        )
        status = HttpStatus(rawValue: problem.code.status) ?? .badRequest
        switch status {
        case .unauthorized: headers = [HttpLogin.challengeHeader]
        case .methodNotAllowed: headers = [("Allow", path == OpenAPI.path ? "GET, HEAD" : "POST")]
        case .serviceUnavailable where problem.retry == .safe: headers = [("Retry-After", "1")]
        default: break
        }
    }
}

extension HttpRequest {
    /// Whether the body has this media type, without compression. A `charset` is ignored: JSON and
    /// forms are UTF-8.
    func hasBody(ofType type: StaticString) -> Bool {
        let types = headers["Content-Type"]
        return types.count == 1
            && headers["Content-Encoding"].allSatisfy { $0.equals(ignoringCase: "identity") }
            && types[0].prefix { $0 != UInt8(ascii: ";") }.trimmed.equals(ignoringCase: type)
    }
}
