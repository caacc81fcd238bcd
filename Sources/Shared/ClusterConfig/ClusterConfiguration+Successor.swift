// Rewrites a configuration's text for a backup and for the cluster that is restored from it.

import NodeBasics
package import RaftCore
import TextFiles

extension ClusterConfiguration {
    /// Returns `yaml`, the text of this configuration, for a cluster that continues this one: with
    /// that id and this authority, and without the commands that were skipped in this log.
    package func text(_ yaml: String, as id: ClusterID) -> String {
        var isDropped = false
        let kept = yaml.trimmedLines.filter { line in
            if let first = line.utf8.first, !" -]".utf8.contains(first) {
                isDropped = ["cluster-id", "authority-id", "skip-commands"].contains {
                    line.utf8.starts(with: $0.utf8)
                }
            }
            return !isDropped && !line.isEmpty
        }
        let ids = ["cluster-id: \(id.text)", "authority-id: \(authority.text)", ""]
        return (kept + ids).joined(separator: "\n")
    }
}
