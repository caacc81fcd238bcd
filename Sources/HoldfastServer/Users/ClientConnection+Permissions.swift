// Checks whether a client may run a request, by its identity and the node's `LoginRule`. Only the
// node that a client is connected to checks permissions; other nodes trust the requests that it
// forwards.
//
// "The cluster's keys" are the secret keys that all nodes share. A client that has proven that it
// has them, such as a node or the operator's tool, passes all checks here.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import RaftCore
import StateMachine
import Transport

extension ClientConnection {
    /// Returns the error reply if the request may not run, otherwise `nil`.
    func authorize(_ request: Received) -> String? {
        if request.access == .anyone || hasClusterKeys { return nil }
        let error =
            requiresClusterKeys(request)
            ? nodesOnlyError : authorizeByLoginRule(request) ?? authorizeForOneGroup(request)
        // Nodes and operators may connect beyond the client limit (`ConnectionReserve`). A refused
        // request forfeits that reservation.
        if error != nil { withdrawReservation() }
        return error
    }

    /// Whether the request needs the cluster's keys, because only nodes may send it. A node without
    /// keys cannot tell nodes from clients, so it applies the login rule instead. It still refuses
    /// such a request if it changes the users.
    private func requiresClusterKeys(_ request: Received) -> Bool {
        request.access == .node && (reactor.node.encryption.login.hasKeys || request.changesUsers)
    }

    private var nodesOnlyError: String {
        // NOAUTH prompts a node to log in and to repeat the request.
        (isAnonymous ? "NOAUTH" : "NOPERM") + " only nodes with the cluster's keys may send this"
    }

    private func authorizeByLoginRule(_ request: Received) -> String? {
        switch reactor.loginRule {
        case .notNeeded: return nil
        case .neededUnlessLocal:
            if isLocal { return nil }
            refusedAddress = address
            return Self.noUsersError
        case .needed: return authorizeByRole(request)
        case .removed: return authorizeOnRemovedNode(request)
        case .unknown: return request.needsUsers ? Self.usersUnknownError : nil
        }
    }

    /// Whether the client may get the messages that it has subscribed to.
    var mayListen: Bool {
        switch (reactor.loginRule, identity) {
        case (_, .cluster), (.notNeeded, _): true
        case (.neededUnlessLocal, _): isLocal
        case (.needed, .user(let user)): user.role.allows(.app)
        case (.needed, .anonymous), (.removed, _), (.unknown, _): false
        }
    }

    /// Returns the error for an unread request of a client that has not logged in.
    func refuseBeforeLogin() -> String {
        switch reactor.loginRule {
        case .unknown: return Self.usersUnknownError
        case .removed: return ErrorReply.removed.text
        case .notNeeded, .neededUnlessLocal, .needed:
            refusedAddress = address
            return reactor.loginRule == .needed ? Self.loginRequiredError : Self.noUsersError
        }
    }

    private func authorizeByRole(_ request: Received) -> String? {
        guard case .user(let user) = identity else {
            refusedAddress = address
            return Self.loginRequiredError
        }
        if user.role.allows(request.access) { return nil }
        reactor.node.recordDenial(.commandRefused, by: user.name, from: address)
        let name = String(decoding: user.name, as: UTF8.self)
        let command = CommandTable.names[request.command]
        return "NOPERM User \(name) has no permissions to run the '\(command)' command"
    }

    /// Refuses a client's change of one group's copy of a policy or of the cluster level. Only
    /// group 0 records audit events, so a change of another group alone would leave none.
    private func authorizeForOneGroup(_ request: Received) -> String? {
        guard case .keyed(let keyed) = request.operation, case .write(let change, _) = keyed.action
        else { return nil }
        let object: String
        switch change {
        case .setPolicy, .endPolicy:
            // Nodes of the first release forward these without a login or a name. While the cluster
            // is at their level, it records no administrative events.
            if isAnonymous, reactor.node.board.snapshot()[0].level == .first { return nil }
            object = "a policy"
        case .raiseLevel: object = "the cluster level"
        default: return nil
        }
        // Without keys, a node can recognize another only by its client name.
        let isNamedAsNode = name.elementsEqual(Forwarder.clientName.utf8)
        if isAnonymous, isNamedAsNode, !reactor.node.encryption.login.hasKeys { return nil }
        reactor.node.recordDenial(.commandRefused, by: requester().user, from: address)
        return "NOPERM only nodes may change \(object) in one group; leave SLOT out"
    }

    /// Checks a request to a removed node, whose list of users may be outdated. Allows only:
    ///
    /// - requests for one group on the cluster port, which the node just redirects;
    /// - commands that the node answers itself, except those for operators if there are users.
    private func authorizeOnRemovedNode(_ request: Received) -> String? {
        let isForOperators = request.access.requiresClusterPort
        switch request.operation {
        case .keyed(let keyed) where port == .cluster && !keyed.isPinned: return nil
        case .local where request.usesData: return ErrorReply.removed.text
        case .local where !(isForOperators && reactor.node.users.isLoginRequired): return nil
        case .keyed, .local, .multiGroup:
            return isAnonymous && isForOperators ? Self.loginRequiredError : ErrorReply.removed.text
        }
    }

    /// Whether a request has to wait, given that this node's list of users may be outdated. It
    /// waits at most as long as a request waits for a leader (`parkingTicks`).
    func mustWaitForUsers(_ request: Received) -> Bool {
        if hasClusterKeys { return false }
        return request.needsUsers
            && reactor.ticks - request.tick <= reactor.node.configuration.timing.parkingTicks
    }

    /// Reports a client that was refused and never logged in. Called at the end of the connection:
    /// many clients, nodes among them, log in only after a reply with NOAUTH.
    func reportMissingLogin() {
        guard let refusedAddress, isAnonymous else { return }
        reactor.node.reports.record(.commandRefused, from: refusedAddress.utf8)
    }

    private static let loginRequiredError = "NOAUTH Authentication required."

    static let usersUnknownError =
        ErrorReply.notDone("UNAVAILABLE this node does not know the cluster's users yet").text

    private static let noUsersError = """
        NOAUTH the cluster has no users yet, so each node serves only clients on its own machine; \
        add users with 'holdfast users add'
        """
}

extension ClientConnection.Received {
    fileprivate var changesUsers: Bool {
        guard case .keyed(let keyed) = operation else { return false }
        return if case .write(.audited(.user, by: _), _) = keyed.action { true } else { false }
    }

    /// Whether a command that the node starts itself goes on to keys or their events.
    fileprivate var usesData: Bool {
        switch operation {
        case .local(.transaction), .local(.script), .local(.subscription): true
        default: false
        }
    }

    /// Whether the request must wait while the list of users may be outdated. Most commands that
    /// the node answers itself, such as PING and INFO, are served meanwhile.
    fileprivate var needsUsers: Bool {
        switch operation {
        case .local(.authenticate(let credentials)): !credentials.isClusterLogin
        case .local(.hello(let hello)): hello.credentials.map { !$0.isClusterLogin } ?? false
        case .local(.users): true
        case .local: access == .admin || usesData
        case .keyed, .multiGroup: true
        }
    }
}
