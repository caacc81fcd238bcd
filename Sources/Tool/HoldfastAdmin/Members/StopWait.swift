// Decides when `holdfast can-stop --wait` gives up, because waiting protects nothing any more.

package struct StopWait {
    /// Longer than an election, or a hiccup of the name server.
    private static let outageMax = Duration.seconds(15)

    private var outSince: Duration?

    package init() {}

    /// Records a check that has refused.
    package mutating func isWorthWaiting(isOut: Bool, after elapsed: Duration) -> Bool {
        outSince = isOut ? outSince ?? elapsed : nil
        return elapsed - (outSince ?? elapsed) < Self.outageMax
    }
}
