// Adds login sessions to Hummingbird: reads the session cookie of a request, gives handlers the
// session, and sets the cookie of the response.
//
// It must never: accept a token that the store does not know; treat a request as not logged in if
// the store cannot be reached (that is a 503); leave the old token valid after a login; expose the
// token to scripts or, unless `isSecure` is turned off, to unencrypted connections.

import HTTPTypes
public import HoldfastClient
public import Hummingbird
import Logging
import NIOConcurrencyHelpers

/// A request context with a session. Initialize it with `RequestSession()`; the middleware sets it.
public protocol HoldfastRequestContext: RequestContext {
    /// The session of the request.
    var session: RequestSession { get set }
}

/// Loads the session of each request.
///
/// If the store cannot be reached, the request fails with 503. The cause, such as a wrong password,
/// is logged as a warning with the label `holdfast`, at most once in ten seconds.
///
/// ```swift
/// router.add(middleware: HoldfastSessionMiddleware(client: client))
/// router.post("login") { request, context in
///     try await context.session.logIn(as: try await checkPassword(request))
///     return HTTPResponse.Status.ok
/// }
/// ```
public struct HoldfastSessionMiddleware<Context: HoldfastRequestContext>: RouterMiddleware {
    /// Settings of the cookie, the deadline and the origin.
    public struct Configuration: Sendable {
        /// The cookie's name. The prefix `__Host-` makes browsers reject the cookie unless it is
        /// `Secure`, has no domain, and is valid for all paths.
        public var cookieName = "__Host-session"
        /// Whether the cookie is `Secure`. Set this to `false` only for tests over plain HTTP;
        /// the names of the cookies must then not begin with `__Host-`.
        public var isSecure = true
        /// Whether a request may present its token as `Authorization: Bearer`, as apps do. Such a
        /// token takes precedence over the cookie, and a 401 then has the challenge of RFC 6750.
        public var acceptsBearerTokens = false
        /// How long the browser keeps the cookie; `nil` means until the browser is closed. The
        /// store determines how long the session lives.
        public var cookieLife: Duration?
        /// The name of a long-lived cookie, such as `__Host-device`, that a login sets and uses as
        /// its device id; `nil` for none. See ``RequestSession/deviceRecognition``.
        public var deviceCookieName: String?
        /// How long each call to the store may take before the request fails with 503. Above zero;
        /// default 3 s, which is longer than most elections. The client's own deadline applies too.
        /// After a call has timed out, further calls wait at most half a second, until the store
        /// answers again or ten seconds pass without a timeout.
        public var deadline: Duration = .seconds(3)
        /// Returns a request's origin, for device lists and for policies that bind sessions or
        /// track places. The default supplies only the user agent, because your proxy determines
        /// which headers can be trusted for the address and the place.
        public var origin: @Sendable (Request, Context) -> Origin = { request, _ in
            Origin(agent: request.headers[.userAgent])
        }
        /// Whether an uncaught refusal becomes an `HTTPError` with the reason: 409 for the
        /// session limit or a conflict, 503 for a full store, otherwise 500. If `false`,
        /// outer middlewares get the `HoldfastError`. It is logged in either case. The default is
        /// `true` for a ``HoldfastUserContext``, such as ``HoldfastContext``.
        public var explainsRefusals = Context.self is any HoldfastUserContext.Type

        /// Creates the default configuration.
        public init() {}
    }

    private let store: StoreAccess
    private let configuration: Configuration

    /// Creates a middleware. You must run the client yourself.
    public init(client: HoldfastClient, configuration: Configuration = Configuration()) {
        let names = [configuration.cookieName, configuration.deviceCookieName ?? ""]
        precondition(
            configuration.isSecure || !names.contains { $0.hasPrefix("__Host-") },
            "browsers refuse a __Host- cookie that is not Secure"
        )
        store = StoreAccess(client, deadline: configuration.deadline)
        self.configuration = configuration
    }

    /// Handles a request.
    public func handle(
        _ request: Request,
        context: Context,
        next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        var context = context
        let origin = configuration.origin(request, context)
        let session = RequestSession(
            store,
            from: origin,
            challenges: configuration.acceptsBearerTokens,
            deviceCookie: configuration.deviceCookieName.map {
                request.cookieValue(named: $0) ?? ""
            }
        )
        let cookieValue = request.cookieValue(named: configuration.cookieName)
        context.session = session
        do {
            // An application may use bearer tokens of its own beside the cookie.
            if configuration.acceptsBearerTokens, let value = request.bearerToken,
                cookieValue == nil || SessionToken(rawValue: value) != nil
            {
                try await session.load(value, isBearer: true)
            } else if let cookieValue {
                try await session.load(cookieValue, isBearer: false)
            }
            var response = try await next(request, context)
            await session.rotateIfDue(context.logger)
            if let change = session.takeCookie() {
                response.setSessionCookies(cookies(change, of: session))
            } else if session.issuedTokens.withLockedValue({ $0 })
                || session.current != nil && response.headers[.cacheControl] == nil
            {
                // Content for a logged-in user must not be cached.
                response.headers[.cacheControl] = "no-store"
            }
            return response
        } catch {
            let error = report(error, to: context.logger)
            await session.rotateIfDue(context.logger)
            guard let change = session.takeCookie() else { throw error }
            // The token was replaced or revoked: the error response must still update the cookie.
            throw ErrorWithCookie(error: error, cookies: cookies(change, of: session))
        }
    }

    /// Logs an uncaught `HoldfastError`, which Hummingbird does only at the level `debug`. Returns
    /// the error to throw.
    private func report(_ error: any Error, to logger: Logger) -> any Error {
        // The application may have given `HoldfastError` a response of its own.
        guard !(error is any HTTPResponseError), let failure = error as? HoldfastError,
            failure.code != .cancelled
        else { return error }
        logger.warning(
            "the handler did not catch an error of the session store",
            metadata: ["error": "\(failure)"]
        )
        guard configuration.explainsRefusals, let refusal = failure.refusal else { return error }
        let (status, reason): (HTTPResponse.Status, String) =
            switch refusal {
            case .limit, .conflict: (.conflict, failure.message)
            case .error: (.internalServerError, failure.message)
            case .full: (.serviceUnavailable, "it is full")
            // Other messages can name the cluster's users and nodes.
            default: (.internalServerError, refusal.rawValue)
            }
        return HTTPError(status, message: "the session store refused the call: \(reason)")
    }

    private func cookies(
        _ change: RequestSession.CookieChange,
        of session: RequestSession
    ) -> [Cookie] {
        let lifetimeSeconds = configuration.cookieLife.map { Int($0.components.seconds) }
        let (value, maxAge): (String, Int?) =
            switch change {
            case .set(let token): (token.rawValue, lifetimeSeconds)
            case .delete: ("", 0)
            }
        var cookies = [cookie(configuration.cookieName, value, maxAge: maxAge)]
        if let name = configuration.deviceCookieName,
            let id = session.issuedDeviceID.withLockedValue({ $0 })
        {
            cookies.append(cookie(name, id, maxAge: DeviceCookie.lifetimeSeconds))
        }
        return cookies
    }

    private func cookie(_ name: String, _ value: String, maxAge: Int?) -> Cookie {
        Cookie(
            name: name,
            value: value,
            maxAge: maxAge,
            path: "/",
            secure: configuration.isSecure,
            httpOnly: true,
            sameSite: .lax
        )
    }
}

extension Request {
    fileprivate var bearerToken: String? {
        guard let value = headers[.authorization]?.utf8 else { return nil }
        func token(after scheme: String) -> String? {
            guard value.lazy.map({ $0 | 0x20 }).starts(with: scheme.utf8) else { return nil }
            let rest = value.dropFirst(scheme.utf8.count).drop { $0 == UInt8(ascii: " ") }
            return String(decoding: rest, as: UTF8.self)
        }
        // A library with a DPoP key may use that scheme, although the id is a bearer token.
        return token(after: "bearer ")
            ?? token(after: "dpop ").flatMap { SessionToken(rawValue: $0)?.rawValue }
    }

    /// Returns the value of the first cookie with exactly this name. `cookies` compares characters:
    /// it takes U+037E for `;` and skips Unicode spaces before a name, so a sibling domain could
    /// plant a `__Host-` cookie.
    fileprivate func cookieValue(named name: String) -> String? {
        let start = Array("\(name)=".utf8)
        for field in headers[fields: .cookie] {
            for pair in field.withUnsafeBytesOfValue({ Array($0) }).split(
                separator: UInt8(ascii: ";")
            ) {
                let cookie = pair.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
                guard cookie.starts(with: start) else { continue }
                return String(decoding: cookie.dropFirst(start.count), as: UTF8.self)
            }
        }
        return nil
    }
}

extension Response {
    /// Sets the cookies and overrides the handler's `Cache-Control`: a response that contains a
    /// session token must not be cached.
    fileprivate mutating func setSessionCookies(_ cookies: [Cookie]) {
        for cookie in cookies { setCookie(cookie) }
        headers[.cacheControl] = "no-store"
    }
}

private struct ErrorWithCookie: HTTPResponseError {
    let error: any Error
    let cookies: [Cookie]

    var status: HTTPResponse.Status {
        (error as? any HTTPResponseError)?.status ?? .internalServerError
    }

    func response(from request: Request, context: some RequestContext) throws -> Response {
        var response = Response(status: .internalServerError)
        if let error = error as? any HTTPResponseError {
            response = try error.response(from: request, context: context)
        } else {
            context.logger.error("handler failed", metadata: ["error": "\(error)"])
        }
        response.setSessionCookies(cookies)
        return response
    }
}
