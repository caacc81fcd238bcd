// Translates OAuth's refresh grant (RFC 6749 6) with DPoP (RFC 9449), and revocation (RFC 7009),
// into commands. Every client is public: its token is its only credential.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import Secrets
import SessionAPI
import StateMachine

struct RefreshGrant: TokenRequest {
    let token: [UInt8]
    private(set) var command: [[UInt8]]
    private let hasProof: Bool
    private let wantsTime: Bool

    init(_ request: HttpRequest, _ gateway: Gateway, _ url: PublicURL) throws(HttpReply) {
        let form = try OAuthForm(request)
        guard try form.require("grant_type").elementsEqual("refresh_token".utf8) else {
            throw .oauth("unsupported_grant_type", "the only grant is refresh_token")
        }
        token = try form.require("refresh_token")
        guard RefreshSecret(parsing: token) != nil else {
            throw Self.invalidGrant("unknown", "this is not a refresh token")
        }
        command = .words("SESSION", "REFRESH") + [token] + request.clientOptions(behind: gateway)
        let issued = try form.value("issued_at")
        wantsTime = !gateway.isOAuthStandard || issued != nil
        if let text = issued {
            guard let time = text[...].number() else {
                throw .oauth("invalid_request", "issued_at must be that of the stored pair")
            }
            command += Array.words("ISSUED", "\(time)")
        }
        let proofs = request.headers["DPoP"]
        hasProof = !proofs.isEmpty
        guard hasProof else { return }
        guard proofs.count == 1 else { throw Self.invalidProof("the request has two proofs") }
        try check(proofs[0], url)
        command += Array.words("JWS") + [Array(proofs[0])]
    }

    private func check(_ text: ArraySlice<UInt8>, _ url: PublicURL) throws(HttpReply) {
        let proof: DeviceProof
        do { proof = try DeviceProof(parsing: text) } catch {
            throw Self.invalidProof(error.message)
        }
        guard proof.kind == .dpop, proof.key != nil, proof.claims.text("jti") != nil,
            case .number? = proof.claims["iat"], proof.claims.has("htm", "POST")
        else { throw Self.invalidProof("the proof needs typ dpop+jwt, jwk, jti, iat and htm POST") }
        let expected = url.appending(TokenRoute.token.rawValue)
        let target = proof.claims.text("htu")?.prefix { !"?#".utf8.contains($0) }
        guard target.flatMap({ PublicURL(String(decoding: $0, as: UTF8.self)) }) == expected else {
            throw Self.invalidProof("the proof's htu must be \(expected)")
        }
        let challenge = SystemSecrets().challenge(of: token)
        guard !proof.answers(challenge) else { return }
        var reply = HttpReply.oauth("use_dpop_nonce", "repeat this with the nonce of DPoP-Nonce")
        reply.headers = [("DPoP-Nonce", challenge)]
        throw reply
    }

    func reply(to result: RESPValue) -> HttpReply {
        if let error = result.asError, error == .forgedProof {
            return Self.invalidProof(error.message)
        }
        let fields = ReplyFields(result)
        if let status = fields.text("status") { return Self.refusal(status, fields) }
        guard let pair = TokenPair(fields) else { return .later(result) }
        var members: [RESPPair] = [
            .init("access_token", .text(pair.id)), .init("token_type", .text("Bearer")),
            .init("expires_in", .number(pair.seconds)), .init("refresh_token", .text(pair.token)),
        ]
        if wantsTime { members.append(.init("issued_at", fields["issued-at"] ?? .null)) }
        var reply = HttpReply(object: members)
        reply.headers = [("Pragma", "no-cache")]
        if hasProof { reply.headers.append(("DPoP-Nonce", pair.challenge)) }
        return reply
    }

    private static func refusal(_ status: String, _ fields: ReplyFields) -> HttpReply {
        switch status {
        case "pending":
            let time = RESPPair("issued_at", fields["issued-at"] ?? .null)
            return .oauth("pair_pending", "a newer pair is still unused", [time], .conflict)
        case "outdated": return .oauth("token_outdated", "read the storage again", [], .conflict)
        case "reused": return invalidGrant(status, "this token was replaced before")
        case "mismatch":
            let names = fields.text("mismatch") ?? ""
            return invalidGrant(status, "the request differs from the login in: \(names)")
        default:
            // Other reasons are an operator's notes, and stay inside.
            let reason = RevocationReason(text: fields.text("reason"))?.rawValue ?? status
            return invalidGrant(reason, "the session is \(status)")
        }
    }

    private static func invalidGrant(_ reason: String, _ text: String) -> HttpReply {
        .oauth("invalid_grant", text, [.init("reason", .text(reason))])
    }

    private static func invalidProof(_ text: String) -> HttpReply {
        .oauth("invalid_dpop_proof", text)
    }
}

struct Revocation: TokenRequest {
    let token: [UInt8]

    var command: [[UInt8]] { .words("SESSION", "REVOKE") + [token] }

    init(_ request: HttpRequest) throws(HttpReply) {
        let text = try OAuthForm(request).require("token")
        token = RefreshSecret(parsingCookie: text)?.ascii ?? text
    }

    func reply(to result: RESPValue) -> HttpReply {
        result.asError == nil ? HttpReply(object: []) : .later(result)
    }
}

/// The reply to a refresh or a binding.
struct TokenPair {
    let id: String
    let token: String
    /// The time that the id has left.
    let seconds: UInt64

    var challenge: String { SystemSecrets().challenge(of: token.utf8) }

    init?(_ fields: ReplyFields) {
        guard let id = fields.text("id"), let token = fields.text("refresh-token"),
            let seconds = fields.number("expires-in")
        else { return nil }
        (self.id, self.token, self.seconds) = (id, token, seconds)
    }
}

/// A `Form` whose faults are `invalid_request`.
private struct OAuthForm {
    private let form: Form

    init(_ request: HttpRequest) throws(HttpReply) {
        guard request.hasBody(ofType: "application/x-www-form-urlencoded") else {
            throw .oauth("invalid_request", "send application/x-www-form-urlencoded, in UTF-8")
        }
        do { form = try Form(request.body) } catch { throw .oauth("invalid_request", error.detail) }
    }

    func value(_ name: String) throws(HttpReply) -> [UInt8]? {
        do { return try form.value(name) } catch { throw .oauth("invalid_request", error.detail) }
    }

    func require(_ name: String) throws(HttpReply) -> [UInt8] {
        guard let value = try value(name) else {
            throw .oauth("invalid_request", "the form lacks '\(name)'")
        }
        return value
    }
}

extension HttpReply {
    init(object: [RESPPair]) { self.init(json: RESPValue.map(object).json) }

    fileprivate static func oauth(
        _ error: String,
        _ text: String,
        _ more: [RESPPair] = [],
        _ status: HttpStatus = .badRequest
    ) -> HttpReply {
        var reply = HttpReply(
            object: [.init("error", .text(error)), .init("error_description", .text(text))] + more
        )
        reply.status = status
        return reply
    }
}
