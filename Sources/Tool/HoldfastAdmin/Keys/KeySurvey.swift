// Asks the nodes for their keys, and finds out what a keys file is used for: the data, the
// connections, or both.

package import ClusterConfig
package import ClusterStatus
import LogStore
package import Sealing
import Transport

package struct KeySurvey {
    package let change: KeyChange
    /// Whether clients verify the nodes by an authority that follows from these keys.
    package let isAuthority: Bool

    /// Compares `ring`, the contents of `file`, with the nodes. The file may be a working copy.
    package init(
        _ ring: KeyRing,
        in file: String,
        _ configuration: ClusterConfiguration,
        _ cluster: KnownCluster
    ) async {
        let status = await Self.status(of: cluster)
        let removed = RemovedKeys(of: file).readable().map(\.active)
        let data = KeyChange(file: HeldKeys(ring), removed: removed, status, isAtRest: true)
        let connections = KeyChange(file: data.file, removed: removed, status, isAtRest: false)
        // The two files may have begun as copies of each other, so their paths decide first.
        let isAtRest =
            Self.isSame(file, configuration.atRest.source)
            || data.isRelated && !Self.isSame(file, configuration.transport?.keys)
        change = isAtRest ? data : connections
        isAuthority =
            configuration.transport.map { transport in
                let isShared =
                    transport.keys == nil || transport.keys == configuration.atRest.source
                    || Self.isSame(file, transport.keys)
                return (isShared || !isAtRest) && transport.files == nil
                    && transport.clients != .plain
            } ?? false
    }

    /// Logs in with each key in turn: a node may not have the active one yet.
    private static func status(of cluster: KnownCluster) async -> ClusterStatus {
        let timeout = Duration.seconds(3)
        var nodes = await ClusterStatus.fetch(cluster, timeout: timeout).nodes
        let ring = cluster.encryption.login.ring
        let inactive = (ring?.ids ?? []).map(\.id).filter { $0 != ring?.active }
        for other in inactive.reversed().compactMap({ try? ring?.activating($0) })
        where nodes.contains(where: { $0.problem?.isDenial == true }) {
            cluster.encryption.login.use(other)
            let again = await ClusterStatus.fetch(cluster, timeout: timeout).nodes
            nodes = zip(nodes, again).map { $0.problem == nil ? $0 : $1 }
        }
        return ClusterStatus(nodes: nodes, groupCount: cluster.groupCount)
    }

    private static func isSame(_ file: String, _ source: KeySource?) -> Bool {
        guard case .file(let path) = source, let status = FileStatus(file) else { return false }
        return status == FileStatus(path)
    }
}
