// Authorizes HTTP requests: the users of the cluster log in by basic authentication. A node without
// a quorum uses the users that it knows, so that it can still be inspected.
//
//     the cluster has   accepted
//     users             a user whose role allows the access
//     no users          every client; in protected mode, only clients on the node's own host
//
// Just after startup, or after its removal, a node's list of users may be outdated. It then serves
// only monitoring. If the list is empty, it also refuses remote clients: users may have been added
// since.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import NIOPosix
import Requests
import SessionAPI
import StateMachine

struct HttpLogin {
    enum Decision {
        case accepted(HttpSender)
        case refused(HttpReply)
    }

    /// The result of checking a request's credentials.
    enum Outcome: Equatable {
        case accepted(User)
        case refused
        /// Too many other checks wait.
        case tooMany
    }

    /// One way to split credentials into a name and a password.
    typealias Reading = (name: [UInt8], password: [UInt8])

    /// Where a request has its credentials.
    enum Source {
        case basic
        /// OAuth clients encode both parts as in a form first (RFC 6749 2.3.1), though not all do.
        case formEncodedBasic
        case given(Reading)
    }

    static let usersUnknown = "this node does not know the users yet; try later"
    static let challengeHeader = ("WWW-Authenticate", "Basic realm=\"Holdfast\", charset=\"UTF-8\"")

    private let node: NodeContext

    init(_ node: NodeContext) { self.node = node }

    /// Decides whether the sender of `request` has `access`.
    func check(_ request: HttpRequest, _ access: Access) async -> Decision {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        return await withCheckedContinuation { result in
            check(request, access, on: loop) { result.resume(returning: $0) }
        }
    }

    /// Does the same, and calls `done` at once, or on `loop` after a slow password check.
    func check(
        _ request: HttpRequest,
        _ access: Access,
        from source: Source = .basic,
        on loop: any EventLoop,
        done: @escaping @Sendable (Decision) -> Void
    ) {
        let (rule, hasUsers) = (node.users.rule, node.users.isLoginRequired)
        let error = Self.outdatedUsersError(
            rule: rule,
            access: access,
            isRemoteWithoutUsers: !hasUsers && !request.isLocal
        )
        if let error { return done(.refused(HttpReply(.serviceUnavailable, error + "\n"))) }
        guard hasUsers else {
            return done(checkWithoutUsers(request, access, rule))
        }
        let readings = Self.readings(of: request, from: source, node.users)
        guard !readings.isEmpty else { return done(challenge) }
        Self.logIn(readings, node.users, on: loop) {
            [address = request.address, application = request.application] outcome in
            switch outcome {
            case .accepted(let user):
                done(refusal(of: user, address, access) ?? admit(HttpSender(user), to: application))
            case .refused:
                node.recordDenial(.loginRefused, from: address)
                done(challenge)
            case .tooMany:
                done(.refused(HttpReply(.serviceUnavailable, "too many logins wait; try later\n")))
            }
        }
    }

    private func admit(_ sender: HttpSender, to application: String?) -> Decision {
        var sender = sender
        if let application, let problem = sender.choose(application, at: node) {
            return .refused(HttpReply(.forbidden, problem + "\n"))
        }
        return .accepted(sender)
    }

    /// Returns the problem if a trusted proxy names an application's user instead of a path. Its
    /// check must not run in `default`. Nor may the login choose: it may be the browser's header.
    func ambiguity(ofTrusted request: HttpRequest) -> String? {
        guard request.headers["Authorization"].first != nil else { return nil }
        let isStarting = node.users.rule == .unknown
        guard isStarting || !node.users.applications.isSingle else { return nil }
        let readings = Self.readings(of: request, from: .basic, node.users)
        if isStarting, !readings.isEmpty { return Self.usersUnknown }
        let users = readings.compactMap { node.users.user(named: $0.name) }
        guard users.contains(where: { $0.application != .default }) else { return nil }
        return "a trusted proxy cannot choose its application by a login; use /apps/NAME/auth/..."
    }

    static func readings(of request: HttpRequest, from source: Source, _ users: UserDirectory)
        -> [Reading]
    {
        if case .given(let reading) = source { return [reading] }
        let readings = credentials(request.headers) { users.user(named: $0) != nil }
        guard case .formEncodedBasic = source, let raw = readings.first else { return readings }
        let decoded = (Form.decode(raw.name[...]), Form.decode(raw.password[...]))
        return decoded == raw ? readings : [decoded] + readings
    }

    /// Finds the user of any of the readings.
    static func logIn(
        _ readings: [Reading],
        _ users: UserDirectory,
        on loop: any EventLoop,
        done: @escaping @Sendable (Outcome) -> Void
    ) {
        // A wrong reading is refused slowly, and must not delay the right one at each request.
        for (name, password) in readings {
            if let user = users.recognize(name, password) { return done(.accepted(user)) }
        }
        checkInTurn(readings[...], users, on: loop, done)
    }

    /// Returns the error if the request needs a current list of users and the node has none.
    static func outdatedUsersError(
        rule: LoginRule,
        access: Access,
        isRemoteWithoutUsers: Bool
    ) -> String? {
        guard access != .monitor || isRemoteWithoutUsers else { return nil }
        switch rule {
        case .notNeeded, .neededUnlessLocal, .needed: return nil
        case .unknown: return usersUnknown
        case .removed: return "this node was removed from the cluster; connect to another one"
        }
    }

    private func checkWithoutUsers(_ request: HttpRequest, _ access: Access, _ rule: LoginRule)
        -> Decision
    {
        // Prevents DNS rebinding: a foreign page can make its own name resolve to this host, and
        // then send the dashboard's requests.
        guard access != .admin || isForThisNode(request) else {
            return .refused(HttpReply(.forbidden, "open the page by the node's address\n"))
        }
        if request.isLocal || rule == .notNeeded {
            return admit(HttpSender(), to: request.application)
        }
        return .refused(
            HttpReply(
                .forbidden,
                "without users, only the node's own machine is served: 'holdfast users add'\n"
            )
        )
    }

    /// Tries one reading of the credentials after the other.
    private static func checkInTurn(
        _ readings: ArraySlice<Reading>,
        _ users: UserDirectory,
        on loop: any EventLoop,
        _ done: @escaping @Sendable (Outcome) -> Void
    ) {
        guard let (name, password) = readings.first else { return done(.refused) }
        @Sendable func checked(_ user: User?) {
            guard let user else { return checkInTurn(readings.dropFirst(), users, on: loop, done) }
            done(.accepted(user))
        }
        switch users.check(name, password, on: loop) {
        case .checked(let user): checked(user)
        case .later(let user): user.whenComplete { checked(try? $0.get()) }
        case .tooMany: done(.tooMany)
        }
    }

    private func refusal(of user: User, _ address: String, _ access: Access) -> Decision? {
        guard !user.role.allows(access) else { return nil }
        node.recordDenial(.commandRefused, by: user.name, from: address)
        return .refused(HttpReply(.forbidden, "the role '\(user.role.name)' does not allow this\n"))
    }

    /// Whether the browser opened the page by an IP address or by one of the node's names.
    private func isForThisNode(_ request: HttpRequest) -> Bool {
        let host = HttpRequest.host(request.headers["Host"].first ?? [])
        let bare = host.percentEncoded { $0 >= 0x80 }
        return HostName.isAddress(bare) || HostName.isLoopback(bare)
            || [node.localNode.host, node.localNode.listen].contains {
                $0?.lowercased() == bare.lowercased()
            }
    }

    /// Also 401 at a starting node: after a 503 a browser would not ask for the password again.
    private var challenge: Decision {
        let doubt = node.users.rule == .unknown ? "; this node may not know the newest yet" : ""
        var reply = HttpReply(.unauthorized, "log in as a user of the cluster\(doubt)\n")
        reply.headers = [Self.challengeHeader]
        return .refused(reply)
    }

    /// Returns the possible names and passwords in `Authorization: Basic`. A colon separates them,
    /// but both may contain colons too: each one counts before which `isUser` finds a name.
    static func credentials(_ headers: HttpHeaders, isUser: ([UInt8]) -> Bool) -> [Reading] {
        guard let (scheme, encoded) = headers["Authorization"].first?.cut(at: " "),
            scheme.equals(ignoringCase: "Basic"),
            let bytes = Base64URL.decodeStandard(encoded.trimmed),
            let first = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return [] }
        let known = bytes.indices.prefix(RequestBounds.userNameBytesMax + 1).filter {
            bytes[$0] == UInt8(ascii: ":") && isUser(Array(bytes[..<$0]))
        }
        // An unknown name is checked too, so that the time does not reveal which names exist.
        return (known.isEmpty ? [first] : known).map {
            (Array(bytes[..<$0]), Array(bytes[($0 + 1)...]))
        }
    }
}
