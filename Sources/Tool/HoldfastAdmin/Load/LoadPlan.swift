// The settings and results of a load test.

package import ClusterStatus

package enum LoadWorkload: String, CaseIterable, Sendable {
    case keys, sessions

    /// The kinds of requests, in the order of the report.
    package var kinds: [LoadRequestKind] {
        switch self {
        case .keys: [.reads, .writes]
        case .sessions: [.logins, .validations, .touches, .refreshes, .logouts]
        }
    }
}

/// A kind of request. The names are printed, also as JSON keys.
package enum LoadRequestKind: Int, CaseIterable, Sendable {
    case reads, writes
    case logins, refreshes, logouts
    /// Validations that logged no use.
    case validations
    /// Validations that logged a use.
    case touches
}

package struct LoadPlan: Sendable {
    package var workload = LoadWorkload.keys
    /// Connections, distributed over the nodes.
    package var clients = 50
    /// Requests that a client sends without waiting for replies.
    package var pipeline = 1
    package var duration = Duration.seconds(10)
    /// Total requests per second across all clients; `nil` for as many as possible.
    package var rate: Double?
    /// Percentage of writes in the key workload.
    package var writes = 50
    package var valueBytes = 256
    /// Keys, or subjects with one initial session each.
    package var keyCount = 10_000
    /// Whether to use the standalone port, at which each node serves all keys.
    package var isStandalone = false

    package init() {}
}

/// The latencies of one kind of request, in microseconds.
package struct Latencies: Sendable {
    package fileprivate(set) var all = Histogram.fine
    package fileprivate(set) var longest: UInt64 = 0

    /// Returns the latency at `quantile` / 1000; 0 if there are no requests.
    package func permille(_ quantile: UInt64) -> UInt64 {
        min(all.permille(quantile) &- 1, longest)
    }
}

package struct LoadResult: Sendable {
    private var latencies = LoadRequestKind.allCases.map { _ in Latencies() }
    /// Replies that treated a live session as ended, or had no new id or token.
    package var wrongReplies = 0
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

    /// Latencies of successful requests.
    package subscript(kind: LoadRequestKind) -> Latencies { latencies[kind.rawValue] }

    mutating func add(_ kind: LoadRequestKind, microseconds: UInt64) {
        latencies[kind.rawValue].all.add(microseconds: microseconds)
        latencies[kind.rawValue].longest = max(self[kind].longest, microseconds)
    }

    mutating func add(_ other: LoadResult) {
        for (index, more) in other.latencies.enumerated() {
            latencies[index].all.add(more.all)
            latencies[index].longest = max(latencies[index].longest, more.longest)
        }
        wrongReplies += other.wrongReplies
        errors.merge(other.errors, uniquingKeysWith: +)
        redirected += other.redirected
        lost += other.lost
        unanswered += other.unanswered
    }
}
