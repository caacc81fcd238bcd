// Authenticates clients by `AUTH` and `HELLO`, and disconnects them when their login ends.

import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Requests
import StateMachine
import Transport

/// What a connection keeps between the steps of a login.
struct LoginProgress {
    /// With this the client proves that it has the cluster's keys; empty until requested.
    fileprivate var nonce: [UInt8] = []
    /// Whether credentials were accepted without a check, because there were no users.
    fileprivate var isUnchecked = false
    fileprivate var hasEnded = false
    var forwardingNode: NodeID?

    mutating func newNonce() -> [UInt8] {
        nonce = Array("\(UInt64.random(in: 0 ... .max))-\(UInt64.random(in: 0 ... .max))".utf8)
        return nonce
    }
}

extension ClientConnection {
    var hasLoginEnded: Bool { login.hasEnded }
}

struct Authentication {
    private let connection: ClientConnection
    private var reactor: Reactor { connection.reactor }
    private var client: ClientState { connection.state }

    init(_ connection: ClientConnection) { self.connection = connection }

    /// Checks a `HELLO`, with or without `AUTH`, and calls `finish` as `logIn` does.
    func check(_ hello: HelloRequest, _ finish: @escaping (String?) -> Void) {
        // Any client can send a node's client name. If a login is required, only a connection with
        // the cluster's keys keeps a node's reservation (`ConnectionReserve`).
        if reactor.view.access.requiresLogin, client.category == .node, !client.principal.hasKeys {
            client.withdrawReservation()
        }
        if hello.isVersionUnknown {
            // As in Redis, NOPROTO comes before any check of the credentials.
            finish(nil)
        } else if let credentials = hello.credentials {
            logIn(credentials, finish)
        } else {
            finish(
                reactor.view.access.requiresLogin && client.principal.isAnonymous
                    ? Self.helloRefusedError : nil
            )
        }
    }

    /// Closes the connection if its login is no longer valid: the client reconnects and logs in
    /// again. Running requests are answered first, because one of them may have made the change.
    func usersChanged() {
        guard reactor.view.applications[client.application] != nil else { return endLogin() }
        if let user = client.user, !reactor.node.users.isCurrent(user) {
            client.logIn(as: nil)
            endLogin()
        } else if client.principal.isAnonymous, connection.login.isUnchecked,
            reactor.view.access.requiresLogin
        {
            connection.closeAfterRunningRequests()
        } else {
            // A request may have been waiting for the list of users.
            connection.serveLater()
        }
    }

    /// Stops trusting a removed node. It may not know of its removal, and has outdated users.
    func membersChanged() {
        guard let id = connection.login.forwardingNode, client.principal.hasKeys else { return }
        client.logInWithKeys(isRemovedNode: reactor.node.members.hasLeft(id))
    }

    private func endLogin() {
        connection.login.hasEnded = true
        connection.closeAfterRunningRequests()
    }

    /// Logs the client in. Calls `completion` with the error reply, or with `nil` on success: at
    /// once, or after a slow password check. No other request of the connection starts before that.
    func logIn(
        _ credentials: Credentials,
        _ completion: @escaping (String?) -> Void
    ) {
        if credentials.isClusterLogin {
            let isProven = reactor.node.encryption.login.isValidProof(
                connection.login.nonce,
                credentials.password
            )
            // Each nonce is valid for one attempt.
            connection.login.nonce = []
            guard isProven else { return refuseLogin(Self.wrongPasswordError, completion) }
            client.logInWithKeys()
            membersChanged()
            return finishLogin(completion)
        }
        let (users, access) = (reactor.node.users, reactor.node.users.access)
        let isStarting = access.stage == .starting
        guard access.mode == .users else {
            if isStarting { return completion(ErrorReply.usersUnknown.text) }
            // While there are no users, any name and password are accepted, so that clients can be
            // configured in advance. A password without a name gets the error of Redis.
            if credentials.user == nil { return completion(Self.noPasswordError) }
            connection.login.isUnchecked = true
            return completion(nil)
        }
        let name = credentials.user ?? Array("default".utf8)
        func checked(_ user: User?) {
            guard let user else {
                // No WRONGPASS at a starting node: the password may be newer than its users.
                let doubt =
                    ErrorReply.usersUnknown.text + ". The name or the password may also be wrong"
                let hint =
                    credentials.user == nil ? " No name was sent, which means 'default'." : ""
                return refuseLogin(isStarting ? doubt : Self.wrongPasswordError + hint, completion)
            }
            guard access.accepts(user, wasAsked: client.hasMissedLogin) else {
                return completion(ErrorReply.usersUnknown.text)
            }
            client.logIn(as: user)
            finishLogin(completion)
        }
        switch users.check(name, credentials.password, on: reactor.loop) {
        case .checked(let user): checked(user)
        case .tooMany: completion(Self.tooManyLoginsError)
        case .later(let answer): answer.assumeIsolated().whenSuccess(checked)
        }
    }

    private func refuseLogin(_ error: String, _ completion: (String?) -> Void) {
        reactor.node.recordDenial(.loginRefused, from: client.origin.address)
        completion(error)
    }

    private func finishLogin(_ completion: (String?) -> Void) {
        // The reactor may not have heard of the user's application yet.
        reactor.copyAccess()
        connection.activity.account = nil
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
