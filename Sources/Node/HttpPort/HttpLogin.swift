// Authenticates HTTP requests by basic authentication, and words the denials of `AccessPolicy`.

import ClusterConfig
import Commands
import FoundationEssentials
import NIOCore
import NIOPosix
import Requests
import SessionAPI
package import StateMachine

package struct HttpLogin: Sendable {
    enum Decision {
        case accepted(HttpSender)
        case refused(HttpReply)
    }

    /// The result of checking a request's credentials.
    package enum Outcome: Equatable, Sendable {
        case accepted(User)
        case refused
        /// Too many other checks wait.
        case tooMany
    }

    /// One way to split credentials into a name and a password.
    package typealias Reading = (name: [UInt8], password: [UInt8])

    /// Where a request has its credentials.
    enum Source {
        case basic
        /// OAuth clients encode both parts as in a form first (RFC 6749 2.3.1), though not all do.
        case formEncodedBasic
        case given(Reading)
    }

    package static let usersUnknown = "this node does not know the users yet; try later"
    static let challengeHeader = ("WWW-Authenticate", "Basic realm=\"Holdfast\", charset=\"UTF-8\"")

    private let node: any NodeCalls
    private let servesSupport: Bool

    init(_ node: any NodeCalls, servesSupport: Bool = false) {
        (self.node, self.servesSupport) = (node, servesSupport)
    }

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
        at port: ClientPort = .http,
        from source: Source = .basic,
        on loop: any EventLoop,
        done: @escaping @Sendable (Decision) -> Void
    ) {
        let anonymous = Principal(.anonymous, at: port, isLocal: request.isLocal)
        let policy = node.users.access
        let denial = policy.denial(of: Demand(access), for: anonymous)
        // Prevents DNS rebinding: a foreign page can make its own name resolve to this host, and
        // then send the dashboard's requests.
        if access == .admin, denial == nil || denial == .notLocal, !isForThisNode(request) {
            return done(refusal(.forbidden, "open the page by the node's address"))
        }
        let target: Target = (access, request.application, request.address)
        guard denial == .loginRequired else {
            return done(admit(HttpSender(anonymous), to: target, by: policy))
        }
        let readings = Self.readings(of: request, from: source, node.users)
        guard !readings.isEmpty else { return done(challenge) }
        node.users.logIn(readings, on: loop) { outcome in
            switch outcome {
            case .accepted(let user):
                done(admit(HttpSender(anonymous, user), to: target, by: policy))
            case .refused:
                node.recordDenial(.loginRefused, by: [], from: target.address)
                done(challenge)
            case .tooMany:
                done(refusal(.serviceUnavailable, "too many logins wait; try later"))
            }
        }
    }

    /// Decides about a proxy of `gateway.trusted-proxies`.
    func check(trusted request: HttpRequest) -> Decision {
        if request.application == nil, let problem = ambiguity(ofTrusted: request) {
            return refusal(.serviceUnavailable, problem)
        }
        let proxy = HttpSender(Principal(.trustedProxy, at: .gateway, isLocal: request.isLocal))
        let target: Target = (.checker, request.application, request.address)
        return admit(proxy, to: target, by: node.users.access)
    }

    /// What a request asks for, and its client's address.
    private typealias Target = (access: Access, application: String?, address: String)

    private func admit(_ sender: HttpSender, to target: Target, by policy: AccessPolicy) -> Decision
    {
        let (access, application, address) = target
        var sender = sender
        let demand = Demand(access, servesSupport: servesSupport)
        var denial = policy.denial(of: demand, for: sender.principal)
        if denial == nil, let name = application {
            let id = node.users.applications.id(named: name.utf8)
            denial = policy.denial(ofEntering: id, from: sender.application, for: sender.principal)
            guard id != nil || denial != nil else {
                return refusal(
                    .forbidden,
                    "there is no application '\(name)'; see 'holdfast apps list'"
                )
            }
            sender.application = id ?? .default
        }
        guard let denial else { return .accepted(sender) }
        if denial.isAudited {
            node.recordDenial(.commandRefused, by: sender.name ?? [], from: address)
        }
        let text =
            switch denial {
            case .usersUnknown: Self.usersUnknown
            case .removedNode: "this node was removed from the cluster; connect to another one"
            case .notLocal:
                "without users, only the node's own machine is served: 'holdfast users add'"
            case .foreignApplication:
                "the user does not belong to the application '\(application ?? "")'"
            default: "the role '\(sender.user?.role.name ?? "")' does not allow this"
            }
        return refusal(
            denial == .usersUnknown || denial == .removedNode ? .serviceUnavailable : .forbidden,
            text
        )
    }

    private func refusal(_ status: HttpStatus, _ text: String) -> Decision {
        .refused(HttpReply(status, text))
    }

    /// Returns the problem if a trusted proxy names an application's user instead of a path. Its
    /// check must not run in `default`. Nor may the login choose: it may be the browser's header.
    private func ambiguity(ofTrusted request: HttpRequest) -> String? {
        guard request.headers["Authorization"].first != nil else { return nil }
        let isStarting = node.users.access.stage == .starting
        guard isStarting || !node.users.applications.isSingle else { return nil }
        let readings = Self.readings(of: request, from: .basic, node.users)
        if isStarting, !readings.isEmpty { return Self.usersUnknown }
        let users = readings.compactMap { node.users.user(named: $0.name) }
        guard users.contains(where: { $0.application != .default }) else { return nil }
        return "a trusted proxy cannot choose its application by a login; use /apps/NAME/auth/..."
    }

    static func readings(of request: HttpRequest, from source: Source, _ users: any NodeUsers)
        -> [Reading]
    {
        if case .given(let reading) = source { return [reading] }
        let readings = credentials(request.headers) { users.user(named: $0) != nil }
        guard case .formEncodedBasic = source, let raw = readings.first else { return readings }
        let decoded = (Form.decode(raw.name[...]), Form.decode(raw.password[...]))
        return decoded == raw ? readings : [decoded] + readings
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
        let doubt =
            node.users.access.stage == .starting ? "; this node may not know the newest yet" : ""
        let text = "log in as a user of the cluster\(doubt)"
        return .refused(HttpReply(.unauthorized, text, headers: [Self.challengeHeader]))
    }

    /// Returns the possible names and passwords in `Authorization: Basic`. A colon separates them,
    /// but both may contain colons too: each one counts before which `isUser` finds a name.
    static func credentials(_ headers: HttpHeaders, isUser: ([UInt8]) -> Bool) -> [Reading] {
        guard let (scheme, encoded) = headers["Authorization"].first?.cut(at: " "),
            scheme.equals(ignoringCase: "Basic"),
            let bytes = Data(base64Encoded: Data(encoded.trimmed)),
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
