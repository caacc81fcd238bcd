// Authenticates clients by `AUTH` and `HELLO`, and disconnects them when their login ends.

import Commands
import HoldfastWire
import NIOCore
import StateMachine
import Transport

/// The identity that a client has proven.
enum Identity {
    case anonymous
    /// The user, with only the password of this login.
    case user(User)
    /// Another node, or the operator's tool: it has the secret keys that all nodes share.
    case cluster
}

extension ClientConnection {
    var isAnonymous: Bool { if case .anonymous = identity { true } else { false } }

    var hasClusterKeys: Bool { if case .cluster = identity { true } else { false } }

    /// Answers `AUTH`.
    func logIn(_ credentials: Credentials) {
        let target = target(of: pipeline.front)
        authenticate(credentials) { self.complete(target, with: $0.map(RESPValue.error) ?? .ok) }
    }

    /// Answers `HELLO`, with or without `AUTH`.
    func handleHello(_ hello: HelloRequest) {
        // Any client can send a node's client name. If a login is required, only a connection with
        // the cluster's keys keeps a node's reservation (`ConnectionReserve`).
        if reactor.loginRule == .needed, category == .node, !hasClusterKeys {
            withdrawReservation()
        }
        let finish = { (error: String?) in
            self.answerFront(error.map(RESPValue.error) ?? self.reply(to: hello))
        }
        if hello.isVersionUnknown {
            // As in Redis, NOPROTO comes before any check of the credentials.
            finish(nil)
        } else if let credentials = hello.credentials {
            authenticate(credentials, finish)
        } else {
            finish(reactor.loginRule == .needed && isAnonymous ? Self.helloRefusedError : nil)
        }
    }

    /// Closes the connection if its login is no longer valid: the client reconnects and logs in
    /// again. Running requests are answered first, because one of them may have made the change.
    func usersChanged() {
        switch identity {
        case .cluster: break
        case .anonymous where hasUncheckedLogin && reactor.loginRule == .needed:
            closeAfterRunningRequests()
        case .anonymous:
            // A request may have been waiting for the list of users.
            serveLater()
        case .user(let user):
            if reactor.node.users.isCurrent(user) { return }
            identity = .anonymous
            closeAfterRunningRequests()
        }
    }

    /// Logs the client in. Calls `completion` with the error reply, or with `nil` on success: at
    /// once, or after a slow password check. No other request of the connection starts before that.
    private func authenticate(
        _ credentials: Credentials,
        _ completion: @escaping (String?) -> Void
    ) {
        if credentials.isClusterLogin {
            let isProven = reactor.node.encryption.login.isValidProof(nonce, credentials.password)
            // Each nonce is valid for one attempt.
            nonce = []
            return finishLogin(isProven ? .cluster : nil, completion)
        }
        if reactor.loginRule == .unknown { return completion(Self.usersUnknownError) }
        let users = reactor.node.users
        guard users.isLoginRequired else {
            // While there are no users, any name and password are accepted, so that clients can be
            // configured in advance. A password without a name gets the error of Redis.
            if credentials.user == nil { return completion(Self.noPasswordError) }
            hasUncheckedLogin = true
            return completion(nil)
        }
        let name = credentials.user ?? Array("default".utf8)
        switch users.check(name, credentials.password, on: reactor.loop) {
        case .checked(let user): finishLogin(user.map { .user($0) }, completion)
        case .tooMany: completion(Self.tooManyLoginsError)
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

    private static let helloRefusedError = """
        NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
        <proto> AUTH <user> <pass> option can be used to authenticate the client and select the \
        RESP protocol version at the same time
        """

    private static let wrongPasswordError =
        "WRONGPASS invalid username-password pair or user is disabled."

    private static let noPasswordError = """
        ERR AUTH <password> called without any password configured for the default user. Are you \
        sure your configuration is correct?
        """

    private static let tooManyLoginsError =
        ErrorReply.notDone("OVERLOADED too many logins wait", advice: ", try later").text
}

extension Credentials {
    /// Whether the credentials claim possession of the cluster's keys instead of naming a user.
    var isClusterLogin: Bool { user == Array(Login.clusterUser.utf8) }
}
