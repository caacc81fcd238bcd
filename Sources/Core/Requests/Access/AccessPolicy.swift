// Decides who may do what, for every port. The ports only authenticate and word the refusals.
// Tests/RequestsTests/access.txt and Tests/HoldfastServerTests/Http/access.txt list all answers.
//
// In: the node's stage, its login mode, a `Principal` and a `Demand`. Out: a `Denial`, or none.
//
// Only the node that a client is connected to decides; the others trust what it forwards, until it
// is removed. It must never admit a request that no rule names.

import Commands
package import StateMachine

/// How far a node's list of users can be trusted. Only a member's is current.
package enum NodeStage: Sendable {
    /// The node has just started, or is joining.
    case starting
    case member
    /// It was removed from group 0 of a placed cluster, and may still hold other groups.
    case leaving
    case removed

    package var hasLeft: Bool { self == .leaving || self == .removed }
}

/// Which clients the cluster serves, as far as the node knows.
package enum LoginMode: Sendable {
    /// There are no users, and the node runs with `--insecure`.
    case open
    /// There are no users yet, and only clients on the node's host are served.
    case localOnly
    case users
}

package enum Denial: Sendable {
    case usersUnknown, removedNode
    case loginRequired, notLocal, onlyForNodes
    case role, oneGroup, foreignApplication, allApplications

    /// Whether it becomes an audit event at once. Many clients log in only after a refusal.
    package var isAudited: Bool {
        self == .role || self == .oneGroup || self == .foreignApplication
            || self == .allApplications
    }
}

package struct AccessPolicy: Equatable, Sendable {
    package var stage: NodeStage
    package var mode: LoginMode
    /// Whether the node has the secret keys by which nodes recognize each other.
    package var hasKeys = false
    package var hasApplications = false

    package init(_ stage: NodeStage, _ mode: LoginMode) {
        self.stage = stage
        self.mode = mode
    }

    /// Returns `nil` if the request may run.
    package func denial(of demand: Demand, for caller: Principal) -> Denial? {
        var caller = caller
        if demand.servesBackup, caller.proof == .user(.backup) { caller.proof = .user(.operation) }
        var access = caller.port == .gateway && demand.servesGateway ? .checker : demand.access
        if demand.servesSupport, !demand.readsFields, caller.port != .gateway,
            caller.proof == .user(.support)
        {
            access = .user
        }
        switch caller.proof {
        case _ where access == .anyone, .keys: return nil
        case .removedNode: return .removedNode
        case .trustedProxy: return access == .checker ? nil : .loginRequired
        case .anonymous, .nodeName, .user: break
        }
        // A node without keys cannot tell nodes from clients. It still protects the users.
        if access == .node, hasKeys || demand.change == .users { return .onlyForNodes }
        let denial =
            stage == .member
            ? denialByMode(access, caller) : denialWithOutdatedUsers(access, demand.subject, caller)
        if let denial { return denial }
        guard mayChangeOneGroup(demand.change, caller) else { return .oneGroup }
        return demand.scope == .cluster && isConfined(caller) ? .allApplications : nil
    }

    private func denialByMode(_ access: Access, _ caller: Principal) -> Denial? {
        switch (mode, caller.proof) {
        case (.open, _): nil
        case (.localOnly, _): caller.isLocal ? nil : .notLocal
        case (.users, .user(let role)): role.allows(access) ? nil : .role
        case (.users, _): .loginRequired
        }
    }

    /// A node that is no member can be inspected with the users that it has, and serves no data.
    private func denialWithOutdatedUsers(
        _ access: Access,
        _ subject: Demand.Subject,
        _ caller: Principal
    ) -> Denial? {
        let unavailable: Denial = stage == .starting ? .usersUnknown : .removedNode
        guard !caller.port.isHTTP else {
            let isInspection = access == .monitor && (mode == .users || caller.isLocal)
            return isInspection ? denialByMode(access, caller) : unavailable
        }
        if stage == .starting, subject.needsCurrentUsers || access == .admin { return unavailable }
        switch (subject, mode) {
        // A removed node only redirects this. A leaving one may serve it.
        case (.slot, _) where caller.port == .cluster:
            let needsNoLogin = mode != .users && denialByMode(access, caller) == nil
            return stage == .removed || needsNoLogin ? nil : unavailable
        case (_, .open) where subject.isAtNode, (_, .localOnly) where subject.isAtNode:
            // No password can be checked, and `members add --user` reads a joining node's INFO.
            let isSensitive = subject == .report || access == .admin
            return isSensitive && hasKeys && isStranger(caller) ? .loginRequired : nil
        case (_, .users)
        where subject.isAtNode && (stage == .starting || !access.requiresClusterPort):
            return denialByMode(access, caller)
        // The tool then logs in with the cluster's keys.
        default:
            return caller.isAnonymous && access.requiresClusterPort ? .loginRequired : unavailable
        }
    }

    /// Only group 0 records audit events, so a change of another group alone would leave none.
    private func mayChangeOneGroup(_ change: Demand.Change?, _ caller: Principal) -> Bool {
        switch change {
        case nil, .users: true
        case .policy, .rule, .level: caller.proof == .nodeName && !hasKeys
        }
    }

    /// Returns `nil` if the caller may enter the application `chosen`, or learn that it is none.
    package func denial(
        ofEntering chosen: ApplicationID?,
        from own: ApplicationID,
        for caller: Principal
    ) -> Denial? {
        let isTrusted = caller.proof == .trustedProxy
        guard stage != .starting || isTrusted && chosen != nil else { return .usersUnknown }
        if chosen == own || isTrusted || grants(.admin, to: caller) { return nil }
        return stage.hasLeft ? .removedNode : .foreignApplication
    }

    /// Whether a request should wait for the current users, instead of being decided now.
    func delays(_ demand: Demand, for caller: Principal) -> Bool {
        stage == .starting && !caller.hasKeys && !caller.port.isHTTP
            && (demand.subject.needsCurrentUsers || demand.access == .admin)
    }

    // MARK: Logins

    package var requiresLogin: Bool { stage == .member && mode == .users }

    /// Whether a user with the right password may log in. At a starting node a backend should try
    /// another node, unless it `wasAsked`; and an application's databases may have changed.
    package func accepts(_ user: User, wasAsked: Bool) -> Bool {
        stage != .starting || user.role.spansCluster || wasAsked && user.application.isDefault
    }

    /// Whether the caller has not logged in, and the node may require it.
    func isBeforeLogin(_ caller: Principal) -> Bool {
        caller.isAnonymous && !grants(.user, to: caller)
    }

    // MARK: What a reply may show

    /// Whether the caller certainly has these rights, for an option that needs more than its row.
    func grants(_ access: Access, to caller: Principal) -> Bool {
        caller.hasKeys || stage == .member && denialByMode(access, caller) == nil
    }

    /// Whether the caller may learn nothing about other clients.
    func isStranger(_ caller: Principal) -> Bool { isBeforeLogin(caller) && !caller.isLocal }

    /// Whether the caller may learn nothing about other applications.
    func isConfined(_ caller: Principal) -> Bool {
        if case .user(let role) = caller.proof {
            hasApplications && !role.spansCluster
        } else {
            false
        }
    }
}
