// Authenticates and authorizes clients. Only the node that a client is connected to checks
// permissions; other nodes trust the requests that it forwards.

import ClusterConfig
import Commands
import HoldfastWire
import Links
import Logging
import NIOCore
import NIOPosix
import RaftCore
import Replica
import Secrets
import SessionMachine

/// The identity that a client has proven.
enum Identity {
    case anonymous
    case user(User)
    /// Another node, or the operator's tool: it has the cluster's keys.
    case cluster
}

extension ClientConnection {
    // MARK: Rights

    /// Returns why a request may not run; `nil` if it may.
    func refusal(of request: Received) -> String? {
        if request.access == .anyone { return nil }
        if hasClusterKeys { return nil }
        let text = request.isNodeOnly ? refusalOfNodeRequest(request) : refusalByRule(request)
        // The connection was reserved for its first request, which it had no right to send.
        if text != nil { withdrawReservation() }
        return text
    }

    /// Checks a request that only nodes may send. Without keys, nodes look like any client; such a
    /// cluster has no users.
    private func refusalOfNodeRequest(_ request: Received) -> String? {
        var changesUsers = false
        if case .keyed(let operation) = request.operation,
            case .write(.audited(.user, by: _), _) = operation.action
        {
            changesUsers = true
        }
        guard changesUsers || reactor.node.encryption.login.hasKeys else {
            return refusalByRule(request)
        }
        // A node logs in only after a reply with NOAUTH.
        let isAnonymous = if case .anonymous = identity { true } else { false }
        return (isAnonymous ? "NOAUTH" : "NOPERM")
            + " only nodes with the cluster's keys may send this"
    }

    private func refusalByRule(_ request: Received) -> String? {
        switch reactor.loginRule {
        case .notNeeded: return nil
        case .neededUnlessLocal:
            guard !isLocal else { return nil }
            refusedAddress = address
            return Self.noUsersError
        case .unknown:
            return request.needsUsers ? Self.usersUnknownError : nil
        case .removed: return refusalByRemovedNode(request)
        case .needed: break
        }
        switch identity {
        case .cluster: return nil
        case .anonymous:
            refusedAddress = address
            return "NOAUTH Authentication required."
        case .user(let user):
            guard !user.role.allows(request.access) else { return nil }
            reactor.node.recordDenial(.commandRefused, by: user.name, from: address)
            let name = String(decoding: user.name, as: UTF8.self)
            let command = request.frame.string(0).prefix(128).lowercased()
            return "NOPERM User \(name) has no permissions to run the '\(command)' command"
        }
    }

    /// Checks a request to a removed node, whose list of users is no longer updated. The node only
    /// redirects to other nodes, and shows its state to operators with the cluster's keys.
    private func refusalByRemovedNode(_ request: Received) -> String? {
        let requiresClusterPort = request.access.requiresClusterPort
        switch request.operation {
        case .keyed where port == .cluster: return nil
        case .local where !requiresClusterPort || !reactor.node.users.isLoginRequired: return nil
        case .keyed, .local, .multiGroup: break
        }
        if case .anonymous = identity, requiresClusterPort {
            return "NOAUTH Authentication required."
        }
        return Reactor.removedError
    }

    private var hasClusterKeys: Bool { if case .cluster = identity { true } else { false } }

    private static let usersUnknownError =
        "UNAVAILABLE this node does not know the cluster's users yet; nothing was done"

    private static let noUsersError = """
        NOAUTH the cluster has no users yet, so each node serves only clients on its own machine; \
        add users with 'holdfast users add'
        """

    /// Whether a request has to wait until this node knows the users. It waits at most as long as a
    /// request waits for a leader.
    func mustWaitForUsers(_ request: Received) -> Bool {
        if hasClusterKeys { return false }
        return request.needsUsers
            && reactor.ticks - request.tick <= reactor.node.configuration.timing.parkingTicks
    }

    /// Reports a client that was refused and never logged in. Called at the end of the connection:
    /// many clients, nodes among them, log in only after a reply with NOAUTH.
    func reportMissingLogin() {
        guard let refusedAddress, case .anonymous = identity else { return }
        reactor.node.reports.record(.commandRefused, from: refusedAddress.utf8)
    }

    /// Closes the connection if its login is no longer valid: the client reconnects and logs in
    /// again. Running requests are answered first, because one of them may have made the change.
    func usersChanged() {
        switch identity {
        case .cluster: return
        case .anonymous:
            guard hasUncheckedLogin, reactor.loginRule == .needed else { return serveLater() }
        case .user(let user):
            guard reactor.node.users.user(named: Array(user.name)) != user else { return }
            identity = .anonymous
        }
        closeAfterRunningRequests()
    }

    // MARK: Logging in

    /// Answers `AUTH`.
    func logIn(_ credentials: Credentials) {
        let target = target(of: pipeline.front)
        check(credentials) { error in
            self.complete(target) { writer in
                if let error { writer.error(error) } else { writer.status("OK") }
            }
        }
    }

    /// Answers `HELLO`, with or without `AUTH`.
    func handleHello(_ hello: HelloRequest) {
        // The connection was reserved because of its client name, which proves nothing.
        if reactor.loginRule == .needed, category == .node, !hasClusterKeys {
            withdrawReservation()
        }
        guard let credentials = hello.credentials, !hello.isVersionUnknown else {
            if reactor.loginRule == .needed, case .anonymous = identity, !hello.isVersionUnknown {
                writer.error(Self.helloRefusedError)
            } else {
                answer(hello)
            }
            return finishFront()
        }
        let target = target(of: pipeline.front)
        check(credentials) { error in
            if let error { return _ = self.complete(target) { $0.error(error) } }
            self.answer(hello)
            self.finishFront()
        }
    }

    private static let helloRefusedError = """
        NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
        <proto> AUTH <user> <pass> option can be used to authenticate the client and select the \
        RESP protocol version at the same time
        """

    private static let wrongPasswordError =
        "WRONGPASS invalid username-password pair or user is disabled."

    /// Calls `completion` with the error, or with `nil` if the client is logged in: at once, or
    /// after a slow password check. No other request of the connection starts before that.
    private func check(_ credentials: Credentials, _ completion: @escaping (String?) -> Void) {
        let name = credentials.user ?? Array("default".utf8)
        let users = reactor.node.users
        if credentials.isClusterLogin {
            let isProven = reactor.node.encryption.login.isValidProof(nonce, credentials.password)
            // Each nonce is valid for one attempt.
            nonce = []
            return finishLogin(isProven ? .cluster : nil, completion)
        }
        if reactor.loginRule == .unknown { return completion(Self.usersUnknownError) }
        guard users.isLoginRequired else {
            let refusal = Self.refusalWithoutUsers(credentials)
            if refusal == nil { hasUncheckedLogin = true }
            return completion(refusal)
        }
        switch users.check(name, credentials.password, on: reactor.loop) {
        case .checked(let user): finishLogin(user.map { .user($0) }, completion)
        case .tooMany: completion("OVERLOADED too many logins wait; nothing was done, try later")
        case .later(let answer):
            isLoggingIn = true
            answer.assumeIsolated().whenSuccess { user in
                self.isLoggingIn = false
                self.finishLogin(user.map { .user($0) }, completion)
                self.serveLater()
            }
        }
    }

    /// Sets the identity that the client has proven, or reports the refused login if it is `nil`.
    private func finishLogin(_ identity: Identity?, _ completion: (String?) -> Void) {
        guard let identity else {
            reactor.node.recordDenial(.loginRefused, from: address)
            return completion(Self.wrongPasswordError)
        }
        self.identity = identity
        completion(nil)
    }

    /// Without users, any name and password are accepted: clients can be configured with
    /// credentials before the first user is added. Without a name, the reply is that of Redis.
    private static func refusalWithoutUsers(_ credentials: Credentials) -> String? {
        guard credentials.user == nil else { return nil }
        return "ERR AUTH <password> called without any password configured for the default "
            + "user. Are you sure your configuration is correct?"
    }
}

extension ClientConnection.Received {
    fileprivate var isNodeOnly: Bool { if case .node = access { true } else { false } }

    /// Whether the reply depends on the client's rights. Most local commands are public.
    fileprivate var needsUsers: Bool {
        switch operation {
        case .local(.authenticate(let credentials)): !credentials.isClusterLogin
        case .local(.hello(let hello)): hello.credentials.map { !$0.isClusterLogin } ?? false
        case .local(.users): true
        case .local: access == .admin
        case .keyed, .multiGroup: true
        }
    }
}

extension Credentials {
    /// Whether the credentials claim possession of the cluster's keys instead of naming a user.
    fileprivate var isClusterLogin: Bool { user == Array(Login.clusterUser.utf8) }
}

/// Whether clients must log in.
enum LoginRule {
    case notNeeded
    /// There are no users yet: clients on this host need not log in.
    case neededUnlessLocal
    case needed
    /// The node was removed from the cluster, so its list of users is no longer updated.
    case removed
    /// The node has just started, or is joining: it may not have the latest users.
    case unknown
}

extension Reactor {
    /// Publishes the first group's users, which may have changed. Called often.
    func publishUsers(of group: LocalGroup) {
        guard group.id.rawValue == 0 else { return }
        let isNew = node.users.replace(with: group.replica.machine.userList)
        let rule = rule(isClosed: group.replica.isClosed)
        node.users.rule = rule
        guard isNew || rule != loginRule else { return }
        report(rule)
        for other in reactors {
            other.loop.execute {
                other.loginRule = rule
                for connection in other.connections.values { connection.usersChanged() }
            }
        }
    }

    private func rule(isClosed: Bool) -> LoginRule {
        if node.users.isNodeRemoved { return .removed }
        if !node.users.areKnown { return .unknown }
        if node.users.isLoginRequired { return .needed }
        // Without keys, other nodes look like any client.
        return isClosed && node.encryption.login.hasKeys ? .neededUnlessLocal : .notNeeded
    }

    private func report(_ rule: LoginRule) {
        if node.users.isLoginRequired, !node.encryption.login.hasKeys {
            node.logger.error(
                """
                the cluster has users, and this node has no keys to log in with at other nodes: \
                name the cluster's keys file in the configuration
                """
            )
        }
        guard rule == .notNeeded, rule != loginRule, !HostName.isLoopback(node.localNode.host)
        else {
            return
        }
        node.logger.warning(
            "any client that reaches this node may run all commands: run 'holdfast users add'"
        )
    }
}
