// The errors of the HTTP API, as problem details (RFC 9457). Each says whether the request may be
// sent again. None quotes a value of the request: it could be a token.

package import HoldfastWire

package struct Problem: Error, Sendable {
    package enum Code: String, CaseIterable, Sendable {
        case malformedRequest = "malformed-request"
        case malformedBody = "malformed-body"
        case invalidMember = "invalid-member"
        case wrongKindOfToken = "wrong-kind-of-token"
        case loginRequired = "login-required"
        case forbidden
        case browser
        case invalidSession = "invalid-session"
        case noSuchPath = "no-such-path"
        case wrongMethod = "wrong-method"
        case refused
        case conflict
        case limit
        case locked
        case tooLarge = "too-large"
        case wrongContentType = "wrong-content-type"
        case unavailable
        case overloaded
        case full
        case oldLevel = "old-level"
        case outcomeUnknown = "outcome-unknown"

        package var status: Int {
            switch self {
            case .malformedRequest, .malformedBody, .invalidMember, .wrongKindOfToken: 400
            case .loginRequired: 401
            case .forbidden, .browser: 403
            case .invalidSession, .noSuchPath: 404
            case .wrongMethod: 405
            case .refused, .conflict, .limit, .locked: 409
            case .tooLarge: 413
            case .wrongContentType: 415
            case .unavailable, .overloaded, .full, .oldLevel, .outcomeUnknown: 503
            }
        }
    }

    package enum Retry: String, CaseIterable, Sendable {
        /// The same request may succeed, and cannot take effect twice.
        case safe
        /// The request may have taken effect, and a retry would take effect again.
        case unsafe
        /// Nothing was done, and the same request gets the same reply.
        case useless
    }

    package let code: Code
    package let detail: String
    package var retry: Retry
    /// Why the presented id or token gives no access, as the command has replied.
    var session: [RESPPair]?

    package init(_ code: Code, _ detail: String) {
        (self.code, self.detail) = (code, detail)
        retry = code == .locked || code.status == 503 && code != .oldLevel ? .safe : .useless
    }

    /// `isRepeatable` is whether a second execution of the request would be harmless.
    package init(_ error: ErrorReply, isRepeatable: Bool) {
        let code: Code =
            switch error.code {
            case _ where error.effect == .unknown: .outcomeUnknown
            case "ERR": .refused
            case "CONFLICT": .conflict
            case "LIMIT": .limit
            case "OOM": .full
            case "OVERLOADED": .overloaded
            case "OLDLEVEL": .oldLevel
            case "NOPERM": .forbidden
            default: .unavailable
            }
        self.init(code, error.message)
        if code == .outcomeUnknown, !isRepeatable { retry = .unsafe }
    }

    init(session: [RESPPair]) {
        let canRefresh = session.contains { $0.hasKey("refresh") }
        self.init(
            .invalidSession,
            canRefresh
                ? "the id has expired; refresh it"
                : "this gives no access to a session: it has ended, is unknown, or does not match "
                    + "its client"
        )
        self.session = session
    }

    /// Returns the body. For OAuth it also has the members of RFC 6749 5.2.
    package func body(isOAuth: Bool = false) -> [UInt8] {
        var pairs: [RESPPair] = [
            .init("type", .text("urn:holdfast:problem:\(code.rawValue)")),
            .init("title", .text(String(code.rawValue.map { $0 == "-" ? " " : $0 }))),
            .init("status", .number(code.status)), .init("detail", .text(detail)),
            .init("code", .text(code.rawValue)), .init("retry", .text(retry.rawValue)),
        ]
        if let session { pairs.append(.init("session", .map(session))) }
        if isOAuth {
            let error =
                switch code.status {
                case 401: "invalid_client"
                case 403: "unauthorized_client"
                case 503: "temporarily_unavailable"
                default: "invalid_request"
                }
            pairs += [.init("error", .text(error)), .init("error-description", .text(detail))]
        }
        return RESPValue.map(pairs).json
    }
}

extension RESPValue {
    package var json: [UInt8] {
        var output = JSONOutput()
        output.write(self)
        return output.finish()
    }
}
