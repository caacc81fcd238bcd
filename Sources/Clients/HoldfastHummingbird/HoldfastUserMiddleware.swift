// Guards routes: demands a session, and gives handlers the application's own user.
//
// It must never: call the handler without a sufficient session and a user.

public import HoldfastClient
public import Hummingbird

/// A request context with a session and the application's user.
public protocol HoldfastUserContext: HoldfastRequestContext {
    /// The application's type for a user.
    associatedtype User: Sendable
    /// The user that ``HoldfastUserMiddleware`` has found; `nil` on other routes.
    var user: User? { get set }
}

extension HoldfastUserContext {
    /// Returns the user that ``HoldfastUserMiddleware`` has found.
    ///
    /// - Throws: 500 if the route lacks that middleware.
    public func requireUser() throws -> User {
        if let user { return user }
        throw HTTPError(
            .internalServerError,
            message: "this route needs HoldfastUserMiddleware before it"
        )
    }
}

/// A ready request context. Without a type for users, take `String`: the user is then the subject.
public struct HoldfastContext<User: Sendable>: HoldfastUserContext {
    /// Hummingbird's part of the context.
    public var coreContext: CoreRequestContextStorage
    /// The session of the request.
    public var session = RequestSession()
    /// The user that ``HoldfastUserMiddleware`` has found; `nil` on other routes.
    public var user: User?

    /// Creates the context of a request.
    public init(source: ApplicationRequestContextSource) { coreContext = .init(source: source) }
}

/// Replies 401 unless the request has a session and a user. Add it to a group of routes, after
/// ``HoldfastSessionMiddleware``.
public struct HoldfastUserMiddleware<Context: HoldfastUserContext>: RouterMiddleware {
    private let assurance: Int
    private let findUser: @Sendable (ValidSession, Context) async throws -> Context.User?

    /// Creates a middleware that looks up the user for each request.
    ///
    /// - Parameters:
    ///   - assurance: The lowest acceptable level, as for ``RequestSession/require(assurance:)``.
    ///   - findUser: Returns the session's user, or `nil` for a 401, as for a deleted account.
    public init(
        assurance: Int = 1,
        findUser: @escaping @Sendable (ValidSession, Context) async throws -> Context.User?
    ) {
        (self.assurance, self.findUser) = (assurance, findUser)
    }

    /// Creates a middleware whose user is the session's subject.
    ///
    /// - Parameter assurance: The lowest acceptable level, 1 to 3.
    public init(assurance: Int = 1) where Context.User == String {
        self.init(assurance: assurance) { session, _ in session.state.subject }
    }

    /// Handles a request.
    public func handle(
        _ request: Request,
        context: Context,
        next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        let session = context.session
        _ = try session.requireStore()
        guard let user = try await findUser(session.require(assurance: assurance), context) else {
            throw session.challenges ? session.unauthorized("not valid") : HTTPError(.unauthorized)
        }
        var context = context
        context.user = user
        return try await next(request, context)
    }
}
