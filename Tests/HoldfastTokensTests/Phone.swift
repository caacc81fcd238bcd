// The surroundings of `TokenKeeper`: a storage, and a model of the gateway and of a backend.
// scripts/prove phones runs the keeper against real ones.

import Foundation
import HoldfastTokens

#if canImport(FoundationNetworking)
import FoundationNetworking
#endif

/// An id is "handle.id.N" and a refresh token "handle.token.N", where N is their `issued_at`.
actor Phone: TokenStorage, TokenTransport {
    typealias Reply = (body: Data, head: HTTPURLResponse)

    /// Where a process can be suspended.
    enum Point { case read, replace, request, reply }

    private struct Session {
        var current = 0
        var previous = -1
        var isUsed = false
        var isInGrace = false
        var end: String?
    }

    static let url = URL(string: "https://app.example.test")!

    private(set) var value: Data?
    private(set) var requests: [URLRequest] = []
    private var sessions: [String: Session] = [:]
    private var pauses: [Point: @Sendable () async throws -> Void] = [:]
    private var fixedReplies: [String: Reply] = [:]
    private var canReplace = true
    private var idLife = 900

    var refreshCount: Int { requests.count { $0.url?.path == "/auth/token" } }
    /// The state of each session, oldest first.
    var states: [String] { sessions.sorted { $0.key < $1.key }.map { $0.value.end ?? "live" } }

    nonisolated func process(signer: (any TokenSigner)? = nil) -> TokenKeeper {
        TokenKeeper(gateway: Self.url, storage: self, transport: self, signer: signer)
    }

    /// Suspends the next process that reaches `point` while `body` runs. It gets the body's error.
    func at(_ point: Point, _ body: @escaping @Sendable () async throws -> Void) {
        pauses[point] = body
    }

    func answer(_ path: String, with reply: Reply?) { fixedReplies[path] = reply }
    func overwrite(_ data: Data?) { value = data }
    func setIDLife(_ seconds: Int) { idLife = seconds }
    func refuseReplacements() { canReplace = false }
    func endGrace() { for handle in sessions.keys { sessions[handle]?.isInGrace = false } }

    func read() async throws -> Data? {
        try await pauses.removeValue(forKey: .read)?()
        return value
    }

    func replace(_ old: Data?, with new: Data) async throws -> Bool {
        try await pauses.removeValue(forKey: .replace)?()
        guard value == old, canReplace else { return false }
        value = new
        return true
    }

    func reply(to request: URLRequest) async throws -> Reply {
        try await pauses.removeValue(forKey: .request)?()
        requests.append(request)
        let reply = fixedReplies[request.url!.path] ?? serve(request)
        try await pauses.removeValue(forKey: .reply)?()
        try Task.checkCancellation()
        return reply
    }

    static func reply(_ status: Int, _ body: String, _ fields: [String: String] = [:]) -> Reply {
        (
            Data(body.utf8),
            HTTPURLResponse(url: url, statusCode: status, httpVersion: nil, headerFields: fields)!
        )
    }

    static func pair(_ handle: String, _ number: Int, seconds: Int = 900) -> Reply {
        let body = """
            {"access_token": "\(handle).id.\(number)", "expires_in": \(seconds),
            "refresh_token": "\(handle).token.\(number)", "issued_at": \(number)}
            """
        return reply(200, body, ["DPoP-Nonce": "nonce \(number)"])
    }

    private func serve(_ request: URLRequest) -> Reply {
        let form = String(decoding: request.httpBody ?? Data(), as: UTF8.self)
        let text = form + (request.value(forHTTPHeaderField: "Authorization") ?? "")
        guard let secret = text.firstMatch(of: /(\d{22})\.\w+\.(\d+)/) else {
            let handle = String(repeating: "\(sessions.count)", count: 22)
            // As with a `DEVICE-ID`.
            for (other, session) in sessions where session.current == 0 && !session.isUsed {
                sessions[other]?.end = "revoked"
            }
            sessions[handle] = Session()
            return Self.pair(handle, 0, seconds: idLife)
        }
        let (handle, number) = (String(secret.1), Int(secret.2)!)
        var session = sessions[handle]!
        defer { sessions[handle] = session }
        switch request.url!.path {
        case "/auth/revoke": session.end = session.end ?? "revoked"
        case "/auth/token":
            let issuedAt = form.firstMatch(of: /issued_at=(\d+)/).flatMap { Int($0.1) }
            return refresh(&session, number, issuedAt)
                ?? Self.pair(handle, session.current, seconds: idLife)
        default:
            guard session.end == nil, number == session.current else { return Self.reply(401, "") }
            session.isUsed = true
        }
        return Self.reply(200, "{}")
    }

    /// Returns the refusal; `nil` if the reply is the current pair.
    private func refresh(_ session: inout Session, _ token: Int, _ issuedAt: Int?) -> Reply? {
        if session.end == nil, token != session.current {
            if token == session.previous, session.isInGrace { return nil }
            if token != session.previous || session.isUsed {
                if issuedAt != nil { return Self.reply(409, #"{"error": "token_outdated"}"#) }
                session.end = "reused"
            } else if let issuedAt, issuedAt != session.current {
                return Self.reply(409, #"{"error":"pair_pending","issued_at":\#(session.current)}"#)
            }
        }
        if let end = session.end {
            return Self.reply(400, #"{"error": "invalid_grant", "reason": "\#(end)"}"#)
        }
        session = Session(current: session.current + 1, previous: token, isInGrace: true)
        return nil
    }
}

extension TokenKeeper {
    func logIn() async throws { try await logIn(URLRequest(url: Phone.url.appending(path: "in"))) }
    func use() async throws { _ = try await send(URLRequest(url: Phone.url.appending(path: "me"))) }

    @discardableResult
    func renew() async throws -> String { try await accessToken(replacing: accessToken()) }
}
