// Keeps an app logged in: stores its tokens, adds the id to requests, and refreshes at Holdfast's
// gateway. docs/guides/phones.md explains it, and numbers its rules.
//
// An app and its extensions may share one storage, and may be suspended or killed at any point.
//
// It must never: hold a lock across processes; use a pair that it has not stored; store an older
// pair over a newer one; log the user out because the network, the server or the storage fails.

public import Foundation

#if canImport(FoundationNetworking)
public import FoundationNetworking
#endif

/// One secret value that all processes of the app share, such as an item of the Keychain.
public protocol TokenStorage: Sendable {
    /// Returns the value, never from a cache; `nil` if there is none. Throws if it is locked.
    func read() async throws -> Data?
    /// Stores `new` durably if the value is still `old`, in one atomic step for all processes.
    /// Returns `false` if the value differs.
    func replace(_ old: Data?, with new: Data) async throws -> Bool
}

/// Sends HTTP requests.
public protocol TokenTransport: Sendable {
    /// Returns the reply, whatever its status. Must time out instead of waiting for a network.
    /// Must use no cache, which may hold another user's reply, and follow no redirect, which may
    /// send a token to another host.
    func reply(to request: URLRequest) async throws -> (body: Data, head: HTTPURLResponse)
}

/// The device's P-256 key for DPoP (RFC 9449). All processes must have the same key.
public protocol TokenSigner: Sendable {
    /// 65 bytes, as CryptoKit's `x963Representation`.
    var publicKey: Data { get }
    /// Signs with ECDSA and SHA-256. Returns 64 bytes, as CryptoKit's `rawRepresentation`.
    func sign(_ message: Data) async throws -> Data
}

extension URLSession: TokenTransport {
    /// The default transport. On Linux, only the session's own delegate can refuse a redirect.
    public static let forTokens = URLSession(
        configuration: .ephemeral,
        delegate: NoRedirects(),
        delegateQueue: nil
    )

    /// Sends the request without a cache and without following a redirect.
    public func reply(to request: URLRequest) async throws -> (body: Data, head: HTTPURLResponse) {
        var request = request
        // An ephemeral session has a cache too.
        request.cachePolicy = .reloadIgnoringLocalCacheData
        let (body, head) = try await data(for: request, delegate: NoRedirects())
        guard let head = head as? HTTPURLResponse else { throw URLError(.badServerResponse) }
        return (body, head)
    }
}

private final class NoRedirects: NSObject, URLSessionTaskDelegate {
    func urlSession(
        _ session: URLSession,
        task: URLSessionTask,
        willPerformHTTPRedirection response: HTTPURLResponse,
        newRequest request: URLRequest,
        completionHandler: @escaping @Sendable (URLRequest?) -> Void
    ) { completionHandler(nil) }
}

/// Keeps an app logged in. Create one in each process, such as the app and its widget.
public actor TokenKeeper {
    /// Errors of the storage, the transport and the signer are passed on, and are no logout.
    public enum Failure: Error, Equatable {
        /// Show the login. The reason is the server's, such as `expired`, `revoked`, `evicted` or
        /// `reused`; or `logout` after `logOut()`, or `no-login` if the storage has none.
        case loggedOut(reason: String)
        /// The request needs a stronger login (RFC 9470). The present one stays valid.
        case needsStepUp(challenge: String)
        /// A refused login, an outage or an unexpected reply. The stored tokens are kept.
        case failed(status: Int, body: Data)
        /// Another task or process has changed the login, or kept changing the tokens. Try again.
        case interrupted
        /// The session has a device key, but this keeper has no signer.
        case needsSigner
    }

    private struct Pair: Codable, Equatable {
        var id: String
        var token: String
        /// The server's time. No pair of this session that was issued until then may be stored.
        var issuedAt: Int64
        /// By the device's clock. If that is reset, the cost is one refresh or one 401.
        var expiresAt: Date
        var hasKey: Bool
        var nonce: String?

        var session: Substring { token.prefix(22) }
    }

    private struct Record: Codable, Equatable {
        var pair: Pair?
        /// Why there is no pair.
        var reason = "no-login"
        /// Refresh tokens of earlier logins, whose sessions the server must still end.
        var unrevoked: [String] = []
        /// Changes with each `logOut()`.
        var lastLogout: UUID?

        mutating func revokeLater(_ pair: Pair) {
            unrevoked = (unrevoked + [pair.token]).suffix(unrevokedMax)
        }

        mutating func retirePair() {
            if let pair { revokeLater(pair) }
            (pair, reason) = (nil, "logout")
        }
    }

    private struct Reply {
        var body: Data
        var head: HTTPURLResponse
        var pair: Pair?
        var members: [String: Any]

        var nonce: String? { head.value(forHTTPHeaderField: "DPoP-Nonce") }
        var issuedAt: Int64? { (members["issued_at"] as? NSNumber)?.int64Value }
        var failure: Failure { .failed(status: head.statusCode, body: body) }
    }

    /// A refresh needs at most three requests, unless another process interferes.
    private static let attemptsMax = 8
    /// Keeps the stored value small. The session of a dropped token ends at its idle timeout.
    private static let unrevokedMax = 8

    private let gateway: URL
    private let storage: any TokenStorage
    private let transport: any TokenTransport
    private let signer: (any TokenSigner)?
    /// The running refreshes, by the id that they replace.
    private var refreshes: [String: Task<Pair, any Error>] = [:]

    /// Creates a keeper. `gateway` is the cluster's `gateway.public-url`.
    public init(
        gateway: URL,
        storage: any TokenStorage,
        transport: any TokenTransport = URLSession.forTokens,
        signer: (any TokenSigner)? = nil
    ) {
        (self.gateway, self.storage) = (gateway, storage)
        (self.transport, self.signer) = (transport, signer)
    }

    /// Sends your backend's login request, stores its pair, and then ends the previous session. A
    /// step-up is such a login too. After a `logOut()` meanwhile, ends the new session and throws.
    public func logIn(_ request: URLRequest) async throws {
        let before = decode(try await storage.read())
        let reply = try await requestPair(request, signer: signer, nonce: nil)
        guard let pair = reply.pair else { throw reply.failure }
        func store(in record: inout Record) {
            // A backend may answer a repeated login with the same session. Rule 9.
            guard record.pair?.session != pair.session, record.lastLogout == before.lastLogout,
                record.pair == nil || record.pair?.session == before.pair?.session
            else { return }
            record.retirePair()
            record.pair = pair
        }
        var record = try await update(store)
        if record.pair?.session != pair.session {
            // Rule 11. The refresh removes the stored pair if this login has ended its session.
            _ = try? await accessToken(replacing: accessToken())
            record = try await update { record in
                store(in: &record)
                if record.pair?.session != pair.session { record.revokeLater(pair) }
            }
        }
        await finishLogouts()
        guard let stored = record.pair else { throw Failure.loggedOut(reason: record.reason) }
        guard stored.session == pair.session else { throw Failure.interrupted }
    }

    /// Logs all processes out, also offline. Returns whether the server has ended the session.
    @discardableResult
    public func logOut() async throws -> Bool {
        try await update { record in
            record.retirePair()
            record.lastLogout = UUID()
        }
        return await finishLogouts()
    }

    /// Sends the logouts that have not reached the server, and returns whether all have now. Call
    /// it when the app becomes active.
    @discardableResult
    public func finishLogouts() async -> Bool {
        do {
            for token in decode(try await storage.read()).unrevoked {
                let reply = try await transport.reply(to: post("auth/revoke", "token=\(token)"))
                // Rule 10: a maintenance page may have the status 200 too.
                let members = try JSONDecoder().decode([String: String].self, from: reply.body)
                guard reply.head.statusCode == 200, members.isEmpty else { return false }
                try await update { $0.unrevoked.removeAll { $0 == token } }
            }
            return true
        } catch {
            return false
        }
    }

    /// Sends a request to your backend with the id. After a 401, refreshes and repeats it once.
    public func send(_ request: URLRequest) async throws -> (body: Data, head: HTTPURLResponse) {
        func attempt(_ id: String) async throws -> (body: Data, head: HTTPURLResponse) {
            var request = request
            request.setValue("Bearer \(id)", forHTTPHeaderField: "Authorization")
            let reply = try await transport.reply(to: request)
            let challenge = reply.head.value(forHTTPHeaderField: "WWW-Authenticate") ?? ""
            guard challenge.contains("insufficient_user_authentication") else { return reply }
            throw Failure.needsStepUp(challenge: challenge)
        }
        let id = try await accessToken()
        let first = try await attempt(id)
        guard first.head.statusCode == 401 else { return first }
        let second = try await attempt(accessToken(replacing: id))
        guard second.head.statusCode == 401 else { return second }
        throw Failure.failed(status: 401, body: second.body)
    }

    /// Returns the id, as for a WebSocket. Refreshes first if it has expired, or is `refused`.
    public func accessToken(replacing refused: String? = nil) async throws -> String {
        var pair = try await storedPair()
        let old = pair.id
        if old == refused || pair.expiresAt <= Date() {
            // A task of its own, so that a cancelled caller does not cancel it for the others.
            let task = refreshes[old] ?? Task { try await refresh(replacing: old) }
            refreshes[old] = task
            pair = try await task.value
        }
        // A request of one user must not continue with the login of another.
        guard (refused ?? old).hasPrefix(pair.session) else { throw Failure.interrupted }
        return pair.id
    }

    private func refresh(replacing id: String) async throws -> Pair {
        defer { refreshes[id] = nil }
        var nonces: [String: String] = [:]
        var outdated: String?
        for _ in 0..<Self.attemptsMax {
            let old = try await storedPair()
            if old.id != id, old.expiresAt > Date() { return old }
            if old.hasKey, signer == nil { throw Failure.needsSigner }
            var form = "grant_type=refresh_token&refresh_token=\(old.token)"
            // Rule 3: with `issued_at`, a late request destroys nothing. Rule 6: if an outdated
            // token is still stored, a thief has its successor, and the session must end.
            if old.token != outdated { form += "&issued_at=\(old.issuedAt)" }
            let reply = try await requestPair(
                post("auth/token", form),
                signer: old.hasKey ? signer : nil,
                nonce: nonces[old.token] ?? old.nonce
            )
            switch (reply.head.statusCode, reply.members["error"] as? String) {
            case (200, _):
                guard let new = reply.pair else { throw reply.failure }
                // Rules 2 and 4.
                let record = try await update { record in
                    guard let stored = record.pair, stored.session == new.session else { return }
                    if stored.issuedAt < new.issuedAt { record.pair = new }
                }
                if record.pair == new { return new }
            case (409, "pair_pending"):
                // Rule 5: a suspended process may hold the pair that the next request will end.
                guard let pending = reply.issuedAt else { throw reply.failure }
                try await update { record in
                    guard let stored = record.pair, stored.token == old.token else { return }
                    record.pair?.issuedAt = max(stored.issuedAt, pending)
                }
            case (409, "token_outdated"): outdated = old.token
            case (400, "use_dpop_nonce"): nonces[old.token] = reply.nonce
            case (400, "invalid_grant"):
                // Rule 7. After `mismatch` the session still lives, so it is revoked later.
                try await update { record in
                    guard record.pair?.token == old.token else { return }
                    record.retirePair()
                    record.reason = reply.members["reason"] as? String ?? "unknown"
                }
            default: throw reply.failure
            }
        }
        throw Failure.interrupted
    }

    /// Takes a damaged value for none, so that a login can replace it.
    private func decode(_ data: Data?) -> Record {
        data.flatMap { try? JSONDecoder().decode(Record.self, from: $0) } ?? Record()
    }

    private func storedPair() async throws -> Pair {
        let record = decode(try await storage.read())
        guard let pair = record.pair else { throw Failure.loggedOut(reason: record.reason) }
        return pair
    }

    /// Changes the stored record atomically (rule 1), and returns the result.
    @discardableResult
    private func update(_ change: (inout Record) -> Void) async throws -> Record {
        for _ in 0..<Self.attemptsMax {
            let data = try await storage.read()
            let old = decode(data)
            var new = old
            change(&new)
            if new == old { return new }
            if try await storage.replace(data, with: JSONEncoder().encode(new)) { return new }
        }
        throw Failure.interrupted
    }

    /// Holdfast's tokens need no escaping in a form.
    private func post(_ path: String, _ form: String) -> URLRequest {
        var request = URLRequest(url: gateway.appendingPathComponent(path))
        (request.httpMethod, request.httpBody) = ("POST", Data(form.utf8))
        request.setValue("application/x-www-form-urlencoded", forHTTPHeaderField: "Content-Type")
        return request
    }

    private func requestPair(_ request: URLRequest, signer: (any TokenSigner)?, nonce: String?)
        async throws -> Reply
    {
        var signed = request
        signed.setValue(try await signer?.proof(of: request, nonce), forHTTPHeaderField: "DPoP")
        let sentAt = Date()
        let (body, head) = try await transport.reply(to: signed)
        let members = (try? JSONSerialization.jsonObject(with: body)) as? [String: Any] ?? [:]
        var reply = Reply(body: body, head: head, members: members)
        guard let id = members["access_token"] as? String,
            let token = members["refresh_token"] as? String,
            let seconds = members["expires_in"] as? NSNumber
        else { return reply }
        reply.pair = Pair(
            id: id,
            token: token,
            issuedAt: reply.issuedAt ?? 0,
            expiresAt: sentAt + seconds.doubleValue,
            hasKey: signer != nil,
            nonce: reply.nonce
        )
        return reply
    }
}

extension TokenSigner {
    fileprivate func proof(of request: URLRequest, _ nonce: String?) async throws -> String {
        func base64URL(_ data: Data) -> String {
            data.base64EncodedString().replacingOccurrences(of: "+", with: "-")
                .replacingOccurrences(of: "/", with: "_").filter { $0 != "=" }
        }
        let (x, y) = (publicKey.dropFirst().prefix(32), publicKey.suffix(32))
        let key = ["kty": "EC", "crv": "P-256", "x": base64URL(x), "y": base64URL(y)]
        let header: [String: Any] = ["typ": "dpop+jwt", "alg": "ES256", "jwk": key]
        var claims: [String: Any] = ["jti": UUID().uuidString, "htm": request.httpMethod ?? "GET"]
        claims["htu"] = request.url.map { String($0.absoluteString.prefix { $0 != "?" }) }
        claims["iat"] = Int64(Date().timeIntervalSince1970)
        claims["nonce"] = nonce
        let parts = try [header, claims].map { try JSONSerialization.data(withJSONObject: $0) }
        let text = parts.map(base64URL).joined(separator: ".")
        return try await text + "." + base64URL(sign(Data(text.utf8)))
    }
}
