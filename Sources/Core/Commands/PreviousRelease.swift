// What a rolling upgrade from 0.5.0 needs. Delete this file when the floor rises.

package import Bytes
import HoldfastWire

extension ClusterLevel {
    /// Whether all nodes understand `SeenMarks`.
    package var hasSeenMarks: Bool { self > .floor }
    /// Whether a script may build on a `Draft`.
    package var hasDrafts: Bool { self > .floor }
}

extension ErrorReply {
    /// Whether a group has refused a step of `SubjectPlan` because it is still at the floor.
    var meansNoAttachedKeys: Bool {
        failure == .oldLevel || text.utf8.starts(with: "ERR unknown subcommand 'AT'".utf8)
    }
}
