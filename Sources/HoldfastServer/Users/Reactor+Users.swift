// Decides whether the clients of this node must log in, from the users that group 0 stores.
//
// "The cluster's keys" are the secret keys that all nodes share. Nodes and the operator's tool log
// in by proving that they have them (`Transport/TLS/Login.swift`).

import ClusterConfig
import Logging
import NIOCore
import RaftCore
import Replica
import Requests
import StateMachine
import Transport

extension Reactor {
    /// Copies the users and applications from group 0; does nothing for other groups. If they or
    /// the login rule have changed, notifies the connections of all reactors.
    func publishUsers(of group: LocalGroup) {
        guard group.id.rawValue == 0 else { return }
        let applications = group.replica.machine.applications
        let haveApplicationsChanged = applications != node.users.applications
        if haveApplicationsChanged { node.users.applications = applications }
        let haveUsersChanged =
            !node.users.isAhead(of: group.replica.applied)
            && node.users.replace(with: group.replica.machine.userList)
        let rule = currentRule(isProtected: group.replica.isClosed)
        node.users.rule = rule
        publishFirstDatabase(of: group, isCurrent: rule != .unknown)
        guard haveUsersChanged || haveApplicationsChanged || rule != view.loginRule else { return }
        logSecurityWarnings(for: rule)
        for other in reactors {
            other.loop.execute {
                other.view.loginRule = rule
                other.view.applications = other.node.users.applications
                for case let group? in other.groups { other.countQuotas(of: group) }
                for connection in other.connections.values {
                    Authentication(connection).usersChanged()
                }
            }
        }
    }

    /// `isProtected` means that the cluster refuses remote clients until it has a user.
    private func currentRule(isProtected: Bool) -> LoginRule {
        if node.users.isNodeRemoved(isPlaced: node.board.isPlaced) { return .removed }
        if !node.users.areKnown { return .unknown }
        if node.users.isLoginRequired { return .needed }
        // Without the cluster's keys, refusing remote clients would also lock out the other nodes.
        return isProtected && node.encryption.login.hasKeys ? .neededUnlessLocal : .notNeeded
    }

    private func logSecurityWarnings(for rule: LoginRule) {
        if node.users.isLoginRequired, !node.encryption.login.hasKeys {
            node.logger.error(
                """
                the cluster has users, but this node has no keys and cannot log in to other nodes: \
                name the cluster's keys file in the configuration
                """
            )
        }
        if rule == .notNeeded, rule != view.loginRule, !HostName.isLoopback(node.localNode.host) {
            node.logger.warning(
                "any client that reaches this node may run all commands: run 'holdfast users add'"
            )
        }
    }
}
