// Chooses the requests of one client of the session workload, and checks their replies.
//
// In:  random numbers, the time, and the replies in the order of their requests.
// Out: the arguments of each request, and the kind of request that each reply completes.
//
// A validation waits for the log only if the last logged use is older than a sixteenth of the
// idle timeout (`TouchRule`). To keep the share of such validations independent of the rate, the
// client orders its sessions by their last use. Most validations take the newest, some the oldest.
//
// It must never have two requests in flight for one session, whose replies would depend on their
// order.

import HoldfastWire
import NIOCore

struct SessionWorkload {
    /// Percentage of the requests for each of logins, refreshes and logouts.
    private static let changePercent = 2
    /// Percentage of the requests that validate the longest unused session. Like a user who sends
    /// about ten requests a minute, with one logged use each minute.
    private static let touchPercent = 10
    /// One in this many initial sessions has a refresh token.
    private static let refreshableOneIn = 10
    /// Short, so that a use is due after `touchInterval`, and sessions end soon after the test.
    private static let idleSeconds: Int64 = 16
    static let touchInterval = Duration.seconds(idleSeconds) / 16
    /// Also bounds how long the cluster remembers a session after its logout.
    private static let lifetimeSeconds: Int64 = 600
    /// How long before its timeout a session no longer counts as live, because clocks differ.
    private static let margin = TimeAmount.seconds(2)

    private struct Session {
        /// The id, or the refresh token if the session has one.
        var secret: [UInt8]
        /// A touch moves it by at least `touchInterval`, and a batch of uses by less.
        var idleExpiresAt: Int64 = 0
        var createdAt: NIODeadline
        var usedAt: NIODeadline

        func isLive(at now: NIODeadline) -> Bool {
            now + margin
                < min(usedAt + .seconds(idleSeconds), createdAt + .seconds(lifetimeSeconds))
        }
    }

    private struct Request {
        var kind: LoadRequestKind
        var sentAt: NIODeadline
        /// `nil` for a login.
        var session: Session?
    }

    private let loginOptions: [[UInt8]]
    /// Sessions without a refresh token, longest unused first.
    private var browsers = CircularBuffer<Session>()
    /// Sessions with a refresh token, oldest refresh first.
    private var phones = CircularBuffer<Session>()
    private var inFlight = CircularBuffer<Request>()

    /// Creates a workload whose sessions have one field with `value`.
    init(value: [UInt8]) {
        let timeouts = ["IDLE", "\(Self.idleSeconds)", "TTL", "\(Self.lifetimeSeconds)"]
        let client = ["IP", "203.0.113.7", "AGENT", "holdfast-bench"]
        loginOptions = (timeouts + client + ["SET", "data"]).map { Array($0.utf8) } + [value]
    }

    // MARK: Requests

    private static let create = words("SESSION CREATE")
    private static let validate = words("SESSION VALIDATE")
    private static let refresh = words("SESSION REFRESH")
    private static let revoke = words("SESSION REVOKE")
    private static let withFields = words("GETALL")
    private static let withToken = words("REFRESH")

    mutating func initialLogin(_ number: Int, of subject: [UInt8], now: NIODeadline) -> [[UInt8]] {
        login(subject, isRefreshable: number % Self.refreshableOneIn == 0, now: now)
    }

    /// Returns the request for a random number below 100; a login of `subject` if that request
    /// needs a live session and the client has none.
    mutating func request(_ random: Int, subject: [UInt8], now: NIODeadline) -> [[UInt8]] {
        let changes = 3 * Self.changePercent
        let kind: LoadRequestKind =
            random < changes ? [.logins, .refreshes, .logouts][random % 3] : .validations
        let session: Session? =
            switch kind {
            case .logins: nil
            case .refreshes: Self.take(from: &phones, isOldest: true, now: now)
            default:
                Self.take(from: &browsers, isOldest: random < changes + Self.touchPercent, now: now)
            }
        guard let session else {
            return login(subject, isRefreshable: kind == .refreshes, now: now)
        }
        inFlight.append(Request(kind: kind, sentAt: now, session: session))
        return switch kind {
        case .refreshes: Self.refresh + [session.secret]
        case .logouts: Self.revoke + [session.secret]
        default: Self.validate + [session.secret] + Self.withFields
        }
    }

    private mutating func login(
        _ subject: [UInt8],
        isRefreshable: Bool,
        now: NIODeadline
    ) -> [[UInt8]] {
        inFlight.append(Request(kind: .logins, sentAt: now))
        return Self.create + [subject] + (isRefreshable ? Self.withToken : []) + loginOptions
    }

    /// Removes and returns a live session. Drops sessions that may have expired.
    private static func take(
        from sessions: inout CircularBuffer<Session>,
        isOldest: Bool,
        now: NIODeadline
    ) -> Session? {
        while let session = isOldest ? sessions.popFirst() : sessions.popLast() {
            if session.isLive(at: now) { return session }
        }
        return nil
    }

    // MARK: Replies

    /// Handles an error reply to the oldest request in flight. Keeps the session only after a
    /// validation at the right node: any other request may have changed it.
    mutating func handleError(isRedirect: Bool) {
        guard let request = inFlight.popFirst(), let session = request.session else { return }
        if request.kind == .validations, !isRedirect { browsers.append(session) }
    }

    /// Handles the reply to the oldest request in flight. Returns the request's kind, or `nil` if
    /// the reply is wrong.
    mutating func handle(_ reply: RESPValue, now: NIODeadline) -> LoadRequestKind? {
        guard let request = inFlight.popFirst() else { return nil }
        var session =
            request.session
            ?? Session(secret: [], createdAt: request.sentAt, usedAt: request.sentAt)
        // The session may have expired while the request was delayed.
        let ended = request.session?.isLive(at: now) == false ? request.kind : nil
        let earlierExpiry = session.idleExpiresAt
        if case .integer(let time) = Self.entry("idle-expires-at", of: reply) {
            session.idleExpiresAt = time
        }
        session.usedAt = request.sentAt
        switch request.kind {
        case .logouts: return reply == .integer(1) ? .logouts : ended
        case .validations:
            guard Self.entry("status", of: reply) == .text("valid") else { return ended }
            browsers.append(session)
            let moved = Duration.milliseconds(session.idleExpiresAt &- earlierExpiry)
            return moved < Self.touchInterval ? .validations : .touches
        default:
            if case .bulk(let token) = Self.entry("refresh-token", of: reply) {
                session.secret = Array(token)
                phones.append(session)
            } else if request.kind == .logins, case .bulk(let id) = Self.entry("id", of: reply) {
                session.secret = Array(id)
                browsers.append(session)
            } else {
                return ended
            }
            return request.kind
        }
    }

    /// Returns a value of a map, which RESP2 sends as an array of names and values.
    private static func entry(_ name: String, of reply: RESPValue) -> RESPValue? {
        guard case .array(let items) = reply else { return nil }
        for index in stride(from: 0, to: items.count - 1, by: 2) {
            if case .bulk(let key) = items[index], key.elementsEqual(name.utf8) {
                return items[index + 1]
            }
        }
        return nil
    }
}
