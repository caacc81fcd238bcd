// The settings and results of a load test.

package struct LoadPlan: Sendable {
    /// Connections, distributed over the nodes.
    package var clients = 50
    /// Requests that a client sends without waiting for replies.
    package var pipeline = 1
    package var duration = Duration.seconds(10)
    /// Total requests per second across all clients; `nil` for as many as possible.
    package var rate: Double?
    /// Percentage of writes.
    package var writes = 50
    package var valueBytes = 256
    package var keyCount = 10_000
    /// Whether to use the standalone port, at which each node serves all keys.
    package var isStandalone = false

    package init() {}
}

package struct LoadResult: Sendable {
    /// Latencies of successful requests.
    package var reads = Latencies()
    package var writes = Latencies()
    /// Counts of error replies, by their first word.
    package var errors: [String: Int] = [:]
    /// Requests that were redirected, because the leader of the group had changed.
    package var redirected = 0
    /// Connections that were closed during the test.
    package var lost = 0
    /// Requests without a reply a few seconds after the end of the test.
    package var unanswered = 0
    /// Time until all clients were connected and had their first reply.
    package var connecting = Duration.zero
    /// How long the load ran, without connecting and writing the initial values.
    package var running = Duration.zero

    mutating func add(_ other: LoadResult) {
        reads.add(other.reads)
        writes.add(other.writes)
        errors.merge(other.errors, uniquingKeysWith: +)
        redirected += other.redirected
        lost += other.lost
        unanswered += other.unanswered
    }
}
