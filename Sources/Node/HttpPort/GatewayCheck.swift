// Reports to a reverse proxy whether a request has a valid session:
//
//     status  meaning
//     200     the session is valid
//     401     the user must log in
//     403     the session's authentication assurance level (`aal`) is too low for the page
//     503     the session cannot be checked now
//
// A proxy passes the reply's `X-Session-*` headers to the application. Every reply created here
// sets all of them, so that they overwrite any that a browser has forged. Their values are
// percent-encoded.
//
// The id is a cookie or a bearer token. A refusal has the challenge of RFC 6750, with an error only
// if a bearer token was checked.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import NodeBasics
import RaftCore

final class GatewayCheck: Sendable {
    /// The field by which an application says that the cookie outlasts the browser.
    private static let rememberField = "remember-me"

    private let observed: any NodeReports
    private let exchange: HttpExchange
    private let start = MonotonicClock.now()
    private let settings: Gateway
    private let sender: HttpSender

    init(
        _ observed: any NodeReports,
        _ settings: Gateway,
        _ sender: HttpSender,
        _ exchange: HttpExchange
    ) {
        self.sender = sender
        self.observed = observed
        self.settings = settings
        self.exchange = exchange
    }

    private var request: HttpRequest { exchange.request }

    /// Answers a trusted or authenticated proxy, relying on its headers for the browser's address.
    func run() {
        let cookies = request.cookies(named: settings.cookie)
        // An application may use bearer tokens of its own beside the cookie.
        let bearers = request.bearerTokens.filter {
            cookies.isEmpty || SessionID(parsing: $0) != nil
        }
        let isBearer = !bearers.isEmpty
        let ids = isBearer ? bearers : cookies
        if ids.isEmpty, let skippedRefresh { return exchange.answerCheck(skippedRefresh) }
        // With different cookies of one name, there is no way to tell which is the application's.
        guard let id = ids.first, ids.allSatisfy({ $0 == id }) else {
            let reason = ids.isEmpty ? "no session" : "several sessions"
            return exchange.answerCheck(
                Self.refusal(.unauthorized, reason, isBearer ? "invalid_request" : nil)
            )
        }
        if isBearer, RefreshSecret(parsing: id) != nil {
            let reason = "this is a refresh token; present the id"
            return exchange.answerCheck(Self.refusal(.unauthorized, reason, "invalid_token"))
        }
        let wait = request.wait ?? (request.isFromEnvoy ? settings.envoyWait : settings.wait)
        let level = request.requiredLevel
        var arguments = [Array("SESSION".utf8), Array("VALIDATE".utf8), Array(id)]
        arguments += request.clientOptions(behind: settings)
        if !request.isUse { arguments += Array.words("NOTOUCH") }
        // A rotation is a use. Only a cookie can be replaced from here.
        let mayRotate = settings.rotates && !isBearer && request.isUse
        if mayRotate { arguments += Array.words("GET", Self.rememberField) }
        observed.client.call(arguments, within: .milliseconds(wait), for: exchange, as: sender) {
            [self] result in
            let (reply, session) = judge(result, requiring: level, isBearer: isBearer)
            let elapsed = Int(MonotonicClock.now().milliseconds(since: start))
            // Rotate only if at least half of the time for the check is left. Otherwise a later
            // request does it.
            guard mayRotate, let session, session["rotate"] != nil, elapsed < wait / 2 else {
                return exchange.answerCheck(reply)
            }
            rotate(id, of: session, in: reply, within: .milliseconds(wait - elapsed))
        }
    }

    /// Returns the reply for the result of a validation, and the session if it is admitted.
    private func judge(
        _ result: Result<RESPValue, ProbeError>,
        requiring level: UInt64,
        isBearer: Bool
    ) -> (HttpReply, ReplyFields?) {
        let session: ReplyFields
        switch result {
        case .failure(let error): return (Self.unavailable("\(error)"), nil)
        case .success(.error(let text)): return (Self.unavailable(text), nil)
        case .success(let value): session = ReplyFields(value)
        }
        let status = session.text("status") ?? "unknown"
        guard status == "valid" else {
            if session["refresh"] != nil, let skippedRefresh { return (skippedRefresh, nil) }
            let reason = isBearer && session["refresh"] != nil ? "expired; refresh it" : status
            return (Self.refusal(.unauthorized, reason, isBearer ? "invalid_token" : nil), nil)
        }
        guard session.number("aal") ?? 0 >= level else {
            return (stepUp(to: level, isBearer: isBearer), nil)
        }
        return (Self.reply(.ok, status, session), session)
    }

    private func stepUp(to level: UInt64, isBearer: Bool) -> HttpReply {
        let reason = "another login is needed"
        // No login helps if the proxy has sent an invalid level.
        guard isBearer, request.wantsStepUpChallenge, level != .max else {
            return Self.refusal(.forbidden, reason, isBearer ? "insufficient_scope" : nil)
        }
        let error = "insufficient_user_authentication"
        return Self.refusal(.unauthorized, reason, error, #", acr_values="\#(level)""#)
    }

    /// The reply if a browser could not refresh its bound cookie. Its session may well be alive.
    private var skippedRefresh: HttpReply? {
        guard settings.bindsCookies, !request.headers["Secure-Session-Skipped"].isEmpty else {
            return nil
        }
        return Self.unavailable("the browser could not refresh its cookie")
    }

    /// `reason` must be one of our own texts, because it is quoted in the challenge.
    private static func refusal(
        _ status: HttpStatus,
        _ reason: String,
        _ error: String?,
        _ more: String = ""
    )
        -> HttpReply
    {
        var reply = reply(status, reason)
        guard error != nil || status == .unauthorized else { return reply }
        let details = error.map { #", error="\#($0)", error_description="\#(reason)"\#(more)"# }
        reply.headers.append(("WWW-Authenticate", #"Bearer realm="session""# + (details ?? "")))
        return reply
    }

    /// Sends `reply` with a new id as cookie. If that is lost, the browser keeps its old id: that
    /// stays valid until the new one is used, and the next request gets the same new one.
    private func rotate(
        _ id: ArraySlice<UInt8>,
        of session: ReplyFields,
        in reply: HttpReply,
        within limit: Duration
    ) {
        let end = Int64(clamping: session.number("expires-at") ?? 0)
        let attributes = settings.cookieAttributes(
            isRemembered: ReplyFields(session["fields"] ?? .null).text(Self.rememberField) == "1",
            secondsLeft: Int((end - observed.agreedMilliseconds) / 1_000) + 1
        )
        let arguments =
            Array.words("SESSION", "ROTATE") + [Array(id)] + Array.words("GRACE", "UNTIL-USED")
        observed.client.call(arguments, within: limit, for: exchange, as: sender) { [self] result in
            var reply = reply
            if case .success(let value) = result, let newID = ReplyFields(value).text("id") {
                reply.headers.append(("Set-Cookie", "\(settings.cookie)=\(newID); \(attributes)"))
            }
            exchange.answerCheck(reply)
        }
    }

    /// Returns the reply for a session that cannot be checked now.
    static func unavailable(_ reason: String) -> HttpReply { reply(.serviceUnavailable, reason) }

    private static func reply(
        _ status: HttpStatus,
        _ reason: String,
        _ session: ReplyFields? = nil
    ) -> HttpReply {
        let headers = [
            ("X-Session-Subject", encoded(session?["subject"])),
            ("X-Session-Handle", encoded(session?["handle"])),
            ("X-Session-Level", session.map { String($0.number("aal") ?? 0) } ?? "-"),
            ("X-Session-Places", encoded(session?["places"])),
        ]
        return HttpReply(status, reason, headers: headers)
    }

    /// Percent-encodes `%` and all bytes other than visible ASCII. A missing value becomes `-`, so
    /// a literal `-` is encoded too.
    static func encoded(_ value: RESPValue?) -> String {
        guard case .bulk(let bytes)? = value, !bytes.isEmpty else { return "-" }
        guard bytes != [UInt8(ascii: "-")] else { return "%2D" }
        return bytes[...].percentEncoded { !(0x21...0x7e ~= $0) || $0 == UInt8(ascii: "%") }
    }
}
