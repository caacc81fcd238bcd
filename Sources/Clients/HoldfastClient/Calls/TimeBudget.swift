// Tracks the remaining time of a call that consists of several requests.

struct TimeBudget {
    private let total: Duration
    private let start = ContinuousClock.now

    init(_ total: Duration) { self.total = total }

    /// Returns the time available for the next request. Throws `deadlineExceeded` if none remains.
    func remaining() throws(HoldfastError) -> Duration {
        // Pass an invalid deadline through: `HoldfastClient.command` rejects it.
        guard total > .zero else { return total }
        let remaining = total - start.duration(to: .now)
        guard remaining > .zero else {
            throw HoldfastError(
                .deadlineExceeded,
                outcome: .notDone,
                message: "the deadline passed between two requests of the call"
            )
        }
        return remaining
    }
}
