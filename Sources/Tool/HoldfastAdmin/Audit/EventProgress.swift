// Compares positions in the cluster's event stream, so that a reader can stop at a fixed one.

import Commands

package enum EventProgress {
    /// Returns whether `cursor` is at or after `end` in every group. Returns `false` unless both
    /// are cursors that the same cluster returned.
    package static func hasReached(_ end: String, at cursor: String) -> Bool {
        guard case .after(let endIDs, let endCluster)? = EventCursor(end),
            case .after(let ids, let cluster)? = EventCursor(cursor),
            cluster == endCluster, ids.count == endIDs.count
        else { return false }
        return zip(ids, endIDs).allSatisfy { $0 >= $1 }
    }
}
