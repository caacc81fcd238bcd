// The settings and results of a load test.

import ArgumentParser
import ClusterConfig
package import ClusterStatus

package enum LoadWorkload: String, CaseIterable, Sendable, ExpressibleByArgument {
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

/// The options of `holdfast bench`.
package struct LoadPlan: ParsableArguments, Sendable {
    @Option(help: "What the clients use.")
    package var workload = LoadWorkload.keys

    @Option(help: "Number of connections.")
    package var clients = 50

    @Option(help: "Duration: seconds, or such as 5m (default: 10).", transform: Seconds.count)
    package var seconds = 10

    @Option(help: "Percentage of writes in the key workload (default: 50).")
    var writes: Int?

    @Option(help: "Total requests per second across all clients.")
    var rate: Double?

    @Option(help: "Requests that a client sends without waiting for replies.")
    var pipeline = 1

    @Option(
        help: "Size of a value, or of a session's field: bytes, or such as 4KiB (default: 256).",
        transform: { try ByteSize($0, in: 1...1 << 20).bytes }
    )
    var size = 256

    @Option(help: "Number of keys, or of initial sessions.")
    var keys = 10_000

    @Flag(help: "Use the standalone ports, at which each node serves all keys.")
    var standalone = false

    var duration: Duration { .seconds(seconds) }

    package init() {}

    package func validate() throws {
        try check(clients, 1...20_000, "clients")
        try check(seconds, 1...86_400, "seconds")
        try check(writes ?? 0, 0...100, "writes")
        guard writes == nil || workload == .keys else {
            throw ValidationError("--writes is only for the key workload")
        }
        try check(pipeline, 1...1_000, "pipeline")
        // A session has at most 64 KiB.
        try check(size, 1...(workload == .keys ? 1_048_576 : 60_000), "size")
        try check(keys, 1...10_000_000, "keys")
        guard rate.map({ 0.1...10_000_000 ~= $0 }) ?? true else {
            throw ValidationError("--rate must be 0.1 to 10000000")
        }
    }

    private func check(_ value: Int, _ range: ClosedRange<Int>, _ name: String) throws {
        guard range.contains(value) else {
            throw ValidationError("--\(name) must be \(range.lowerBound) to \(range.upperBound)")
        }
    }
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
