// Ends a command at once if waiting cannot help: the nodes refuse its login, or belong to another
// cluster. This only gives the clear error. `KnownCluster.identify` and the client library keep
// each request away from other clusters.

import ClusterStatus
import NodeBasics

extension KnownCluster {

    /// Returns the status of the nodes. Ends the process if none accepts this command and any
    /// refuses it. A single node may refuse: it may lack a new user, or its machine may serve
    /// another cluster by now.
    @discardableResult
    func requireAccess() async -> ClusterStatus {
        let status = await ClusterStatus.fetch(self)
        let errors = status.nodes.compactMap { node in
            node.problem.map { (name: node.name, error: $0) }
        }
        guard errors.count == status.nodes.count else { return status }
        if let other = errors.first(where: { $0.error.cause == .otherCluster }) {
            let advice = "nothing was done: use the cluster's own configuration"
            fail(.configuration("\(other.name) \(other.error); \(advice)"))
        }
        if let denial = errors.first(where: \.error.isDenial) { failForDenial(denial.error) }
        if let advice = status.accessAdvice { reportError(advice) }
        return status
    }
}

extension ClusterStatus {
    /// What to check if nodes run, but the login or TLS fails.
    var accessAdvice: String? {
        if nodes.allSatisfy({ $0.problem?.isDenial == true }) {
            return "every node refuses the login: check --user and the password, or that the "
                + "nodes have the active key of this keys file"
        }
        guard nodes.contains(where: { $0.problem?.isLockedOut == true }) else { return nil }
        guard nodes.allSatisfy({ $0.problem?.cause == .distrust }) else {
            return "some nodes run, but the login or TLS fails, so this view is incomplete: check "
                + "their addresses; after a change of keys, see 'holdfast keys status'; a node "
                + "with a new disk needs 'holdfast members replace'"
        }
        return "TLS fails with every node: check --ca, or the keys and 'cluster-id' of the "
            + "configuration"
    }
}

/// Reports that the cluster refused the login or the command, and ends with exit code 1.
func failForDenial(_ error: ProbeError) -> Never {
    let isForRole = error.cause == .role
    let advice =
        isForRole
        ? "The user's role does not allow this; give a --user with the role operator"
        : "Check --user and the password, or the keys and 'cluster-id' of the configuration"
    let refused = isForRole ? "command" : "login"
    CommandFailure("the cluster refused the \(refused); nothing was done (\(error)). \(advice)")
        .exit()
}
