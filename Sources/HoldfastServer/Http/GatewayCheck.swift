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

import Bytes
import ClusterConfig
import HoldfastWire
import Links
import NIOHTTP1
import RaftCore

struct GatewayCheck {
    private let observed: ObservedNode
    private let settings: Gateway

    init(_ observed: ObservedNode) {
        self.observed = observed
        settings = observed.context.configuration.gateway
    }

    /// Whether the request comes from a proxy that need not log in.
    func isTrusted(_ request: HttpRequest) -> Bool {
        settings.trusts(request.address)
    }

    /// Answers a trusted or authenticated proxy, relying on its headers for the browser's address.
    func reply(to request: HttpRequest) async -> HttpReply {
        let ids = request.headers["Cookie"].flatMap { Self.values(of: settings.cookie, in: $0) }
        // With duplicate cookies, there is no way to tell which is the application's.
        guard let id = ids.first, ids.count == 1 else {
            return Self.reply(.unauthorized, ids.isEmpty ? "no session" : "several sessions")
        }
        let start = MonotonicClock.now()
        let arguments = ["SESSION", "VALIDATE", id] + clientArguments(request)
        let answer: ReplyFields
        do {
            let value = try await observed.client.send(arguments, within: Limits.gatewayTimeout)
            if case .error(let text) = value { return Self.unavailable(text) }
            answer = ReplyFields(value)
        } catch {
            return Self.unavailable("\(error)")
        }
        guard answer.text("status") == "valid" else {
            return Self.reply(.unauthorized, answer.text("status") ?? "unknown")
        }
        let level = answer.number("aal") ?? 0
        // Envoy sends the page's own query, which must not choose the level.
        let query = request.path.hasPrefix("/auth/envoy") ? "" : request.query
        guard level >= Self.requiredLevel(query) else {
            return Self.reply(.forbidden, "another login is needed", answer)
        }
        var reply = Self.reply(.ok, "valid", answer)
        let elapsed = MonotonicClock.now().milliseconds(since: start)
        // The field `rotate` means that the session is due for a new id. Rotate only if at least
        // half of the time for the check is left. Otherwise a later request does it.
        if settings.rotates, answer["rotate"] != nil, elapsed < Limits.gatewayMilliseconds / 2 {
            let remaining = Duration.milliseconds(Limits.gatewayMilliseconds - elapsed)
            if let newID = await rotate(id, within: remaining) {
                let attributes = "Path=/; Secure; HttpOnly; SameSite=Lax"
                reply.headers.append(("Set-Cookie", "\(settings.cookie)=\(newID); \(attributes)"))
            }
        }
        return reply
    }

    /// Rotates the session id. If the reply is lost, the browser keeps its old id: that stays valid
    /// for ten minutes, and the next request gets the same new one.
    private func rotate(_ id: String, within limit: Duration) async -> String? {
        let arguments = ["SESSION", "ROTATE", id, "GRACE", "600"]
        let value = try? await observed.client.send(arguments, within: limit)
        return value.flatMap { ReplyFields($0).text("id") }
    }

    /// The browser's address and user agent: a policy may bind sessions to them.
    private func clientArguments(_ request: HttpRequest) -> [String] {
        var arguments: [String] = []
        let forwarded = request.headers["X-Forwarded-For"]
        if let address = settings.clientAddress(forwarded: forwarded) {
            arguments += ["IP", address]
        }
        if let agent = request.headers.first(name: "User-Agent"), !agent.isEmpty {
            arguments += ["AGENT", agent]
        }
        return arguments
    }

    // MARK: Text

    /// Returns the values of a cookie in one header.
    static func values(of name: String, in header: String) -> [String] {
        header.split(separator: ";").compactMap { part in
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard pair.count == 2, pair[0].trimmed == name else { return nil }
            let value = pair[1].trimmed
            return value.count > 1 && value.hasPrefix("\"") && value.hasSuffix("\"")
                ? String(value.dropFirst().dropLast()) : value
        }
    }

    /// Returns the authentication level that the page requires, such as 2 for `aal=2` in the query.
    static func requiredLevel(_ query: String) -> UInt64 {
        let pairs = query.split(separator: "&").map { $0.split(separator: "=", maxSplits: 1) }
        guard let pair = pairs.first(where: { $0.first == "aal" }) else { return 0 }
        // An invalid or empty number, as from a proxy's unset variable, requires a level that no
        // session has.
        guard pair.count == 2 else { return .max }
        return UInt64(pair[1]) ?? .max
    }

    /// Returns the reply for a session that cannot be checked now.
    static func unavailable(_ reason: String) -> HttpReply { reply(.serviceUnavailable, reason) }

    private static func reply(
        _ status: HTTPResponseStatus,
        _ reason: String,
        _ session: ReplyFields? = nil
    ) -> HttpReply {
        var reply = HttpReply(status, reason + "\n")
        let isValid = status == .ok
        reply.headers = [
            ("X-Session-Subject", isValid ? encoded(session?["subject"]) : "-"),
            ("X-Session-Handle", isValid ? encoded(session?["handle"]) : "-"),
            ("X-Session-Level", isValid ? "\(session?.number("aal") ?? 0)" : "-"),
        ]
        return reply
    }

    /// Percent-encodes `%` and all bytes other than visible ASCII. A missing value becomes `-`, so
    /// a literal `-` is encoded too.
    static func encoded(_ value: RESPValue?) -> String {
        guard case .bulk(let bytes)? = value, !bytes.isEmpty else { return "-" }
        guard bytes != [UInt8(ascii: "-")] else { return "%2D" }
        return bytes.map { byte in
            (0x21...0x7e).contains(byte) && byte != UInt8(ascii: "%")
                ? String(UnicodeScalar(byte))
                : "%" + String(decoding: Hex.digits([byte]), as: UTF8.self).uppercased()
        }.joined()
    }
}

extension Gateway {
    func trusts(_ address: String) -> Bool {
        guard let address = NetworkAddress(Array(address.utf8)[...]) else { return false }
        return trustedProxies.contains { $0.contains(address) }
    }

    /// Returns the browser's address: the rightmost entry of `X-Forwarded-For` that is not a
    /// trusted proxy. A browser can forge the entries to its left. Returns `nil` if there is no
    /// such entry, or it is not an address.
    func clientAddress(forwarded: [String]) -> String? {
        let hops = forwarded.flatMap { $0.split(separator: ",") }.map(\.trimmed)
        guard let address = hops.last(where: { !trusts($0) }),
            NetworkAddress(Array(address.utf8)[...]) != nil
        else { return nil }
        return address
    }
}

extension Substring {
    fileprivate var trimmed: String {
        String(
            drop { $0 == " " || $0 == "\t" }.reversed().drop { $0 == " " || $0 == "\t" }.reversed()
        )
    }
}
