// Sends a session's tokens in the form that OAuth libraries read. They must never be cached.

import HTTPTypes
public import HoldfastClient
public import Hummingbird

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The token reply of OAuth (RFC 6749, section 5.1), for a login or a refresh.
public struct HoldfastTokenResponse: Encodable, ResponseGenerator, Sendable {
    private enum Member: String, CodingKey {
        case token = "access_token"
        case refreshToken = "refresh_token"
        case type = "token_type"
        case seconds = "expires_in"
    }

    private let session: Session
    private let now: Timestamp

    /// Creates the reply.
    ///
    /// - Parameters:
    ///   - session: The result of a login or a refresh.
    ///   - now: The time from which `expires_in` counts; `nil` for this host's clock.
    public init(_ session: Session, at now: Timestamp? = nil) {
        self.session = session
        self.now =
            now ?? Timestamp(millisecondsSince1970: Int64(Date().timeIntervalSince1970 * 1_000))
    }

    /// Encodes the members, so that a reply of your own can include them.
    public func encode(to encoder: any Encoder) throws {
        let life = (session.tokenExpiresAt ?? session.state.expiresAt).duration(since: now)
        var members = encoder.container(keyedBy: Member.self)
        try members.encode(session.token.rawValue, forKey: .token)
        try members.encodeIfPresent(session.refreshToken?.rawValue, forKey: .refreshToken)
        try members.encode("Bearer", forKey: .type)
        try members.encode(max(0, life.components.seconds), forKey: .seconds)
    }

    /// Returns JSON with `Cache-Control: no-store`, whichever encoder the context has.
    public func response(from request: Request, context: some RequestContext) throws -> Response {
        var response = try JSONEncoder().encode(self, from: request, context: context)
        response.headers[.cacheControl] = "no-store"
        if let pragma = HTTPField.Name("Pragma") { response.headers[pragma] = "no-cache" }
        return response
    }
}
