// Derives this node's `AccessPolicy` from the state of group 0.
//
// "The cluster's keys" are the secret keys that all nodes share. Nodes and the operator's tool log
// in by proving that they have them (`Transport/TLS/Login.swift`).

import ClusterConfig
import Logging
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine
import Transport

extension Reactor {
    /// Copies the users and applications from group 0; does nothing for other groups. If they or
    /// the policy have changed, notifies the connections of all reactors.
    func publishUsers(of group: LocalGroup) {
        guard group.id.rawValue == 0 else { return }
        let applications = group.replica.machine.applications
        let haveApplicationsChanged = applications != node.users.applications
        if haveApplicationsChanged { node.users.applications = applications }
        let haveUsersChanged =
            !node.users.isAhead(of: group.replica.applied)
            && node.users.replace(with: group.replica.machine.userList)
        let (old, access) = (node.users.access, currentAccess)
        node.users.access = access
        publishFirstDatabase(of: group, isCurrent: access.stage != .starting)
        guard haveUsersChanged || haveApplicationsChanged || access != old else { return }
        logSecurityWarnings(for: access, after: old)
        reactors.execute { other in
            other.copyAccess()
            for case let group? in other.core.groups { other.core.countQuotas(of: group) }
            for connection in other.connections.values {
                Authentication(connection).usersChanged()
            }
        }
    }

    func copyAccess() {
        view.applications = node.users.applications
        view.access = node.users.access
        view.access.hasApplications = view.hasApplications
    }

    private var currentAccess: AccessPolicy {
        var access = AccessPolicy(node.users.stage(isPlaced: node.board.isPlaced), .users)
        access.hasKeys = node.encryption.login.hasKeys
        if node.users.all.isEmpty {
            access.mode = node.configuration.isInsecure ? .open : .localOnly
        }
        return access
    }

    private func logSecurityWarnings(for access: AccessPolicy, after old: AccessPolicy) {
        if access.mode == .users, !access.hasKeys {
            node.logger.error(
                """
                the cluster has users, but this node has no keys and cannot log in to other nodes: \
                name the cluster's keys file in the configuration
                """
            )
        }
        if (access.stage, access.mode) == (.member, .open),
            (old.stage, old.mode) != (.member, .open), !node.localNode.isOnLoopback
        {
            node.logger.warning(
                "any client that reaches this node may run all commands: run 'holdfast users add'"
            )
        }
    }
}
