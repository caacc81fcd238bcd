// Compares positions in the cluster's event stream, so that a reader can stop at a fixed one,
// and finds the time since which the stream is complete.

import Commands
import Keyspace
package import Sealing
import StateMachine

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

    /// Returns a time since which no event is missing, in a cluster that has dropped some.
    /// `oldestEvents` has the time of each group's oldest event, in milliseconds since 1970. The
    /// result is a host's time, as that of a backup, and the cluster's is `secondsBehind` that.
    package static func completeSince(
        oldestEvents: [Int64],
        secondsBehind: Int = 0,
        now: CreationTime
    ) -> CreationTime {
        guard let latest = oldestEvents.max() else { return now }
        // All events of one group may have expired while another group still keeps older ones.
        // A day is added, because `now` is not the cluster's clock.
        let expiredUntil = now.unixSeconds - Int64(Limits.eventLifetime.count / 1_000) + 86_400
        let dropped = latest / 1_000 + Int64(Int32(clamping: secondsBehind))
        return CreationTime(unixSeconds: max(dropped, expiredUntil) + 1) ?? now
    }
}
