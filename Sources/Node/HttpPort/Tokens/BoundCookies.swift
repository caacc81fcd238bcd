// Translates the registration and the refresh of Device Bound Session Credentials (a W3C draft)
// into commands. The id is the short-lived cookie, and the refresh token a second one, which only
// the refresh gets. That cookie also has the public key, because a refresh's proof lacks it, and
// the cluster stores only its hash.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import Secrets

struct BoundCookies: TokenRequest {
    private static let refreshCookie = "__Secure-holdfast-refresh"
    /// For a refresh that names no registration. Browsers may hold one with this name.
    private static let sharedIdentifier = "holdfast"

    /// The same for all logins at one host, so that each replaces the browser's previous
    /// registration: old ones would use up its few signatures. The hosts of a site share one list.
    private var identifier = sharedIdentifier
    let token: [UInt8]
    let command: [[UInt8]]
    /// In base64url, and so safe in a header.
    private let key: String
    private let gateway: Gateway
    private let url: PublicURL

    init(binding request: HttpRequest, _ gateway: Gateway, _ url: PublicURL) throws(HttpReply) {
        (self.gateway, self.url) = (gateway, url)
        let origin = request.headers["Origin"].first ?? []
        identifier = SystemSecrets().challenge(of: Array("\(url) ".utf8) + origin)
        token = try Self.cookie(gateway.cookie, of: request)
        guard let (proof, text) = try Self.proof(in: request), let point = proof.key,
            proof.answers(SystemSecrets().challenge(of: token))
        else { throw HttpReply(.badRequest, "send a proof with a jwk and the login's challenge") }
        key = Base64URL.encode(point)
        command = .words("SESSION", "BIND") + [token] + Array.words("JWS") + [text]
    }

    init(refreshing request: HttpRequest, _ gateway: Gateway, _ url: PublicURL) throws(HttpReply) {
        (self.gateway, self.url) = (gateway, url)
        if let name = request.headers["Sec-Secure-Session-Id"].first?.unquoted,
            1...64 ~= name.count, let bytes = Base64URL.decode(name)
        {
            identifier = Base64URL.encode(bytes)
        }
        if request.cookies(named: Self.refreshCookie).isEmpty,
            request.headers["Sec-Fetch-Site"].contains(where: {
                $0.equals(ignoringCase: "cross-site")
            })
        {
            throw .later("the browser may have withheld its cookie from another site's request")
        }
        guard
            let (secret, name) = try Self.cookie(Self.refreshCookie, of: request)[...].cut(at: "~"),
            RefreshSecret(parsing: secret) != nil, let point = Base64URL.decode(name),
            point.count == 65
        else { throw HttpReply(.unauthorized, "unknown") }
        (token, key) = (Array(secret), Base64URL.encode(point))
        let challenge = SystemSecrets().challenge(of: token)
        guard let (proof, text) = try Self.proof(in: request), proof.answers(challenge) else {
            let header = Self.header(challenge, identifier)
            throw HttpReply(.forbidden, "sign this challenge", headers: [header])
        }
        let options =
            Array.words("KEY", key, "JWS") + [text] + request.clientOptions(behind: gateway)
        command = .words("SESSION", "REFRESH") + [token] + options
    }

    private static func cookie(_ name: String, of request: HttpRequest) throws(HttpReply) -> [UInt8]
    {
        let values = Set(request.cookies(named: name))
        guard values.count == 1, let value = values.first else {
            throw HttpReply(.unauthorized, "the request needs exactly one cookie \(name)")
        }
        return Array(value)
    }

    private static func proof(in request: HttpRequest) throws(HttpReply) -> (DeviceProof, [UInt8])?
    {
        let texts = request.headers["Secure-Session-Response"].map(\.unquoted)
        guard let text = texts.first else { return nil }
        let proof: DeviceProof
        do { proof = try DeviceProof(parsing: text) } catch {
            throw HttpReply(.badRequest, error.message)
        }
        guard texts.count == 1, proof.kind == .dbsc else {
            throw HttpReply(.badRequest, "send one proof of the type dbsc+jwt")
        }
        return (proof, Array(text))
    }

    private static func header(_ challenge: String, _ identifier: String) -> (String, String) {
        ("Secure-Session-Challenge", #""\#(challenge)";id="\#(identifier)""#)
    }

    func reply(to result: RESPValue) -> HttpReply {
        if let error = result.asError,
            [.forgedProof, .notBindable].contains(error)
        {
            return HttpReply(.badRequest, error.message)
        }
        let fields = ReplyFields(result)
        // The cookies stay: they may be those of a later login in this browser.
        if let status = fields.text("status") { return HttpReply(.unauthorized, status) }
        guard let pair = TokenPair(fields) else { return .later(result) }
        // With any other attribute, Chromium takes the cookies but never refreshes them.
        let scope = attributes(["Domain", "Path", "Secure", "HttpOnly", "SameSite"])
            .joined(separator: "; ")
        let path = url.appending(TokenRoute.refresh.rawValue).path
        let credential: [RESPPair] = [
            .init("type", .text("cookie")), .init("name", .text(gateway.cookie)),
            .init("attributes", .text(scope)),
        ]
        var reply = HttpReply(object: [
            .init("session_identifier", .text(identifier)), .init("refresh_url", .text(path)),
            .init("scope", .map([.init("include_site", .boolean(false))])),
            .init("credentials", .array([.map(credential)])),
            // A link from another site must refresh too. That also takes SameSite=None below.
            .init("allowed_refresh_initiators", .array([.text("*")])),
        ])
        // The login lasts in the browser as long as the application's cookie would have.
        let refresh =
            [
                "\(Self.refreshCookie)=\(pair.token)~\(key)", "Path=\(path)",
                "Secure; HttpOnly; SameSite=None",
            ]
            + attributes(["Max-Age", "Expires"])
        reply.headers = [
            ("Set-Cookie", "\(gateway.cookie)=\(pair.id); \(scope); Max-Age=\(pair.seconds)"),
            ("Set-Cookie", refresh.joined(separator: "; ")),
            Self.header(pair.challenge, identifier),
        ]
        return reply
    }

    private func attributes(_ names: [StaticString]) -> [String] {
        ArraySlice(gateway.cookieAttributes.utf8).split(separator: UInt8(ascii: ";"))
            .filter { names.contains(where: ($0.cut(at: "=")?.before ?? $0).trimmed.equals) }
            .map { String(decoding: $0.trimmed, as: UTF8.self) }
    }
}
