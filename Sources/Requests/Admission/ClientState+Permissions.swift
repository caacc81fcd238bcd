// Checks whether a client may run a request, by its identity and the node's `LoginRule`. Only the
// node that a client is connected to checks permissions; other nodes trust the requests that it
// forwards, until it is removed.
//
// "The cluster's keys" are the secret keys that all nodes share. A client that has proven that it
// has them, such as a node or the operator's tool, passes all checks here.

import Bytes
package import Commands
package import HoldfastWire
import RaftCore
package import StateMachine

extension ClientState {
    /// Returns `nil` if the request may run.
    func authorize(_ request: ClientRequest) -> RefusalReason? {
        if request.access == .anyone { return nil }
        if hasClusterKeys { return isFromRemovedNode ? .removedNode : authorizeByScope(request) }
        let error =
            requiresClusterKeys(request)
            ? .onlyForNodes(isLoggedIn: !isAnonymous)
            : authorizeByLoginRule(request) ?? authorizeForOneGroup(request)
        // Nodes and operators may connect beyond the client limit (`ConnectionReserve`). A refused
        // request forfeits that reservation.
        if error != nil { withdrawReservation() }
        return error ?? authorizeByScope(request)
    }

    /// Keeps a client within its application. The client's node has done that for a forwarded one.
    @inline(__always)
    private func authorizeByScope(_ request: ClientRequest) -> RefusalReason? {
        guard node.hasApplications || !application.isDefault, !isFromNode else { return nil }
        switch request.scope {
        case .database: return authorize(database: database)
        case .cluster where isConfined:
            host.recordRefusedCommand(by: userName, from: origin.address)
            return .sharedByApplications(command: CommandTable.names[request.command])
        case .connection, .sessions, .application, .shared, .cluster: return nil
        }
    }

    func authorize(database: UInt8) -> RefusalReason? {
        let own = reader.application.databases
        guard !own.contains(database) else { return nil }
        host.recordRefusedCommand(by: userName, from: origin.address)
        return .foreignDatabase(application: node.applications.name(of: application), own.numbers)
    }

    /// Whether the client may learn nothing about other applications.
    package var isConfined: Bool {
        guard node.hasApplications else { return false }
        return if case .user(let user) = identity { !user.role.spansCluster } else { false }
    }

    /// Whether the client has the rights of `access`, for an option that needs more than its row.
    package func has(_ access: Access) -> Bool {
        switch (node.loginRule, identity) {
        case (_, .cluster), (.notNeeded, _): true
        case (.neededUnlessLocal, _): origin.isLocal
        case (.needed, .user(let user)): user.role.allows(access)
        case (.needed, .anonymous), (.removed, _), (.unknown, _): false
        }
    }

    /// Enters the application that HELLO names.
    package func choose(_ name: String) throws(ErrorReply) {
        guard node.loginRule != .unknown else { throw RefusalReason.usersUnknown.error }
        guard node.applications.id(named: name.utf8) != application else { return }
        guard has(.admin) else {
            host.recordRefusedCommand(by: userName, from: origin.address)
            throw ErrorReply("NOPERM only an operator may choose an application")
        }
        enter(try node.applications.require(name))
    }

    /// Whether the request needs the cluster's keys, because only nodes may send it. A node without
    /// keys cannot tell nodes from clients, so it applies the login rule instead. It still refuses
    /// such a request if it changes the users.
    private func requiresClusterKeys(_ request: ClientRequest) -> Bool {
        request.access == .node && (host.hasClusterKeys || request.changesUsers)
    }

    private func authorizeByLoginRule(_ request: ClientRequest) -> RefusalReason? {
        switch node.loginRule {
        case .notNeeded: return nil
        case .neededUnlessLocal:
            if origin.isLocal { return nil }
            hasMissedLogin = true
            return .noUsersYet
        case .needed: return authorizeByRole(request)
        case .removed: return authorizeOnRemovedNode(request)
        case .unknown where request.needsUsers: return .usersUnknown
        case .unknown:
            return host.hasUsers ? authorizeByRole(request) : authorizeWithoutUsers(request)
        }
    }

    /// Checks a request to a node that has no users, although its cluster may. No password can be
    /// checked, and `members add --user` must read a joining node's INFO.
    private func authorizeWithoutUsers(_ request: ClientRequest) -> RefusalReason? {
        guard case .local(.report) = request.operation, host.hasClusterKeys, isStranger
        else { return nil }
        return authorizeByRole(request)
    }

    /// Whether the client has not logged in, and the node may require it.
    package var isBeforeLogin: Bool {
        guard isAnonymous else { return false }
        switch node.loginRule {
        case .notNeeded: return false
        case .neededUnlessLocal: return !origin.isLocal
        case .needed, .removed, .unknown: return true
        }
    }

    /// Whether the client may learn nothing about other clients, even if its request is admitted.
    package var isStranger: Bool { isBeforeLogin && !origin.isLocal }

    /// Returns the error for an unread request of a client that has not logged in.
    package func refuseBeforeLogin() -> RefusalReason {
        switch node.loginRule {
        case .unknown: return .usersUnknown
        case .removed: return .removedNode
        case .notNeeded, .neededUnlessLocal, .needed:
            hasMissedLogin = true
            return node.loginRule == .needed ? .loginRequired : .noUsersYet
        }
    }

    private func authorizeByRole(_ request: ClientRequest) -> RefusalReason? {
        guard case .user(let user) = identity else {
            hasMissedLogin = true
            return .loginRequired
        }
        if user.role.allows(request.access) { return nil }
        host.recordRefusedCommand(by: userName, from: origin.address)
        let name = String(decoding: user.name, as: UTF8.self)
        return .role(user: name, command: CommandTable.names[request.command])
    }

    /// Refuses a client's change of one group's copy of a policy or of the cluster level. Only
    /// group 0 records audit events, so a change of another group alone would leave none.
    private func authorizeForOneGroup(_ request: ClientRequest) -> RefusalReason? {
        guard request.rule.isWrite, case .keyed(let keyed) = request.operation,
            case .write(let change, _) = keyed.action
        else { return nil }
        let object: String
        switch change {
        case .setPolicy, .endPolicy:
            // Nodes of the first release forward these without a login or a name. While the cluster
            // is at their level, it records no administrative events.
            if isAnonymous, !host.level(of: GroupID(0)).has(.auditEvents) { return nil }
            object = "a policy"
        case .sessionKeys: object = "a rule"
        case .raiseLevel: object = "the cluster level"
        default: return nil
        }
        // Without keys, a node can recognize another only by its client name.
        let isNamedAsNode = name.elementsEqual(NodeNames.forwarder.utf8)
        if isAnonymous, isNamedAsNode, !host.hasClusterKeys { return nil }
        host.recordRefusedCommand(by: userName, from: origin.address)
        return .changesOneGroup(object: object)
    }

    /// Checks a request to a removed node, whose list of users may be outdated. Allows only:
    ///
    /// - requests for one group on the cluster port, which the node just redirects;
    /// - commands that the node answers itself; with users by role, and none for operators.
    private func authorizeOnRemovedNode(_ request: ClientRequest) -> RefusalReason? {
        let isForOperators = request.access.requiresClusterPort
        switch request.operation {
        case .keyed(let keyed) where origin.port == .cluster && !keyed.isPinned:
            // A node that has left only group 0 would serve the request without a login.
            return node.isPlaced && host.hasUsers ? .removedNode : nil
        case .local where request.usesData: return .removedNode
        case .local where !host.hasUsers: return authorizeWithoutUsers(request)
        case .local where !isForOperators: return authorizeByRole(request)
        case .keyed, .local, .multiGroup, nil:
            return isAnonymous && isForOperators ? .loginRequired : .removedNode
        }
    }

    /// Whether a request has to wait, given that this node's list of users may be outdated. It
    /// waits at most as long as a request waits for a leader (`parkingTicks`).
    func mustWaitForUsers(_ request: ClientRequest) -> Bool {
        if hasClusterKeys { return false }
        // The tool logs in only when told to, and must get a status during an outage.
        if hasMissedLogin, case .local(.authenticate) = request.operation { return false }
        return request.needsUsers && !node.isOverdue(since: request.tick)
    }

    /// Whether a starting node accepts the login, for commands such as INFO. A backend should try
    /// another node, and an application's databases may have changed.
    package func mayInspect(as user: User) -> Bool {
        user.role.spansCluster || (hasMissedLogin && user.application.isDefault)
    }
}

extension ClientRequest {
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
    /// the node answers itself, such as PING and INFO, are served by the stored users meanwhile.
    fileprivate var needsUsers: Bool {
        switch operation {
        case .local(.authenticate(let credentials)): !credentials.isClusterLogin
        case .local(.hello(let hello)):
            hello.application != nil || hello.credentials?.isClusterLogin == false
        case .local(.users): true
        case .local: access == .admin || usesData
        case .keyed, .multiGroup, nil: true
        }
    }
}

extension Credentials {
    /// Whether the credentials claim possession of the cluster's keys instead of naming a user.
    package var isClusterLogin: Bool { user == Array(NodeNames.user.utf8) }
}
