// Recognizes the nodes that are too old to work with this release, and names the way out.

import Bytes

extension NodeReport {
    /// Whether the node answers, and runs a release before the previous one.
    var runsRetiredRelease: Bool {
        !version.isEmpty && levels.supported < ClusterLevel.floor.rawValue
    }
}

extension ProbeError {
    static let outdated = ProbeError(
        "runs a release before 0.5.0, or 0.5.0 without 'upgrade finalize': stop all nodes and "
            + "start this release on each, or go through 0.5.0 and its 'upgrade finalize'"
    )
}
