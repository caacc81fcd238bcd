// Finds the members for a proxy, and with them a wrong address, certificate or password.

package import ClusterConfig
package import ClusterStatus
import Commands
import NodeBasics
import RaftCore

package enum ProxyStart {
    /// Returns the members and the cluster's id: those of `configuration`, or else those that any
    /// port of the first seed reports. `checksPorts` also demands a standalone port that answers.
    /// It waits up to `timeout` for a node, which may be starting too.
    package static func find(
        seeds: [(host: String, port: Int)],
        configuration: ClusterConfiguration? = nil,
        _ access: ProxyAccess,
        checksPorts: Bool = true,
        within timeout: Duration = .seconds(10)
    ) async throws(ProbeError) -> (nodes: [NodeConfiguration], cluster: String?) {
        let end = ContinuousClock.now + timeout
        while true {
            do throws(ProbeError) {
                var found = (configuration?.nodes ?? [], configuration?.cluster.text)
                if configuration == nil {
                    let ports = seeds.map {
                        NodeConfiguration(Pulse.Member(id: 0, host: $0, port: $1))
                    }
                    let pulse = try await firstPulse(of: ports, access) { !$0.members.isEmpty }
                    found = (pulse.members.map { NodeConfiguration($0) }, pulse.cluster)
                }
                if checksPorts { try await check(found.0, of: found.1, access) }
                return found
            } catch {
                guard error.cause == nil, .now < end else { throw error }
            }
            // A closed port fails at once. The task is never cancelled.
            try? await Task.sleep(for: .milliseconds(250))
        }
    }

    /// Throws unless a standalone port answers for this cluster, and accepts the login.
    private static func check(
        _ nodes: [NodeConfiguration],
        of cluster: String?,
        _ access: ProxyAccess
    )
        async throws(ProbeError)
    {
        let ports = nodes.map { NodeConfiguration($0.member, like: $0) }
        let pulse = try await firstPulse(of: ports, access) { _ in true }
        guard let cluster, pulse.cluster != cluster, pulse.restoredFrom != cluster else { return }
        throw ProbeError(
            "the nodes belong to cluster \(pulse.cluster), not to \(cluster): "
                + "check their addresses",
            cause: .otherCluster
        )
    }

    private static func firstPulse(
        of nodes: [NodeConfiguration],
        _ access: ProxyAccess,
        where isUseful: (Pulse) -> Bool
    ) async throws(ProbeError) -> Pulse {
        var problems: [ProbeError] = []
        for node in nodes {
            let connection = RESPConnection(
                to: node,
                using: access.encryption,
                timeout: .seconds(2)
            )
            defer { connection.close() }
            do throws(ProbeError) {
                if let (name, password) = access.login {
                    try await connection.ask("AUTH", name, password)
                }
                let pulse = Pulse(try await connection.ask("HOLDFAST", "PULSE"))
                guard let pulse, isUseful(pulse) else { throw ProbeError("is no member yet") }
                return pulse
            } catch {
                let (address, text) = ("\(node.host):\(node.clusterPort)", "\(error)")
                let named = text.hasPrefix(address) ? text : "\(address): \(text)"
                problems.append(ProbeError(named, cause: error.cause))
            }
        }
        throw problems.first { $0.cause != nil }
            ?? ProbeError(problems.map(\.description).joined(separator: "; "))
    }
}
