// Tracks the remaining time of a call that consists of several requests.

struct TimeLeft {
    private let deadline: Duration
    private let start = ContinuousClock.now

    init(_ deadline: Duration) { self.deadline = deadline }

    /// Returns the deadline for the next request.
    func left() throws(HoldfastError) -> Duration {
        // Pass an invalid deadline through: `HoldfastClient.command` rejects it.
        guard deadline > .zero else { return deadline }
        let left = deadline - start.duration(to: .now)
        guard left > .zero else {
            throw HoldfastError(
                .deadlineExceeded,
                outcome: .notDone,
                message: "the deadline passed between two requests of the call"
            )
        }
        return left
    }
}
