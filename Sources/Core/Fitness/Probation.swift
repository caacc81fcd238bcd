// Keeps a node out of the lead for a while after each sign of a fault. A node that leads nothing
// can look cured, so each relapse doubles the wait.

/// All times are milliseconds of a monotonic clock.
struct Probation: Sendable {
    private static let firstWait = 30_000
    private static let longestWait = 240_000
    /// After so long without a fault, the next one counts as the first.
    static let memory = 300_000

    private var end: Int?
    private var wait = firstWait

    func isRunning(at now: Int) -> Bool { end.map { now < $0 } == true }

    mutating func restart(at now: Int) {
        if let end, now >= end {
            wait = now - end < Self.memory ? min(2 * wait, Self.longestWait) : Self.firstWait
        }
        end = now + wait
    }
}
