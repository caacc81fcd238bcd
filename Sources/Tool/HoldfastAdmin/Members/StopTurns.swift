// Paces `holdfast can-stop --wait`. If several nodes wait, they must not all find at once that they
// may stop. So each checks only in its turn, by the time of day. A turn is long enough for a node
// that has passed to report that it stops.

package struct StopTurns {
    private static let turnMilliseconds: Int64 = 2_000
    /// Longer than an election, or a hiccup of the name server.
    private static let outageMax = Duration.seconds(15)

    private let start: Int64
    private let period: Int64
    private var outSince: Duration?

    package init(rank: Int, of count: Int) {
        start = Int64(rank) * Self.turnMilliseconds
        period = Int64(max(count, rank + 1)) * Self.turnMilliseconds
    }

    /// Returns the time until the node's next turn.
    package func pause(atMilliseconds now: Int64) -> Duration {
        .milliseconds(period - (now + period - start) % period)
    }

    /// Records a check that has refused. Returns `false` if the wait protects nothing any more.
    package mutating func isWorthWaiting(isOut: Bool, after elapsed: Duration) -> Bool {
        outSince = isOut ? outSince ?? elapsed : nil
        return elapsed - (outSince ?? elapsed) < Self.outageMax
    }
}
