// Implements `holdfast bench`: measures a cluster's throughput and latency.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import NodeBasics

extension LoadWorkload: ExpressibleByArgument {}

struct Bench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Runs a load test, and prints throughput and latencies.",
        discussion: """
            Reads and writes values with keys that begin with 'bench:', in database 0, each \
            through the leader of its group. They expire after ten minutes. Do not run it on a \
            cluster that cannot tolerate the extra load.

            With --workload sessions, the subjects begin with 'bench:'. Logins, refreshes and \
            logouts are 2 % of the requests each, and the rest are validations. About a tenth of \
            the validations log a use, and are reported as 'touches'. Every reply is checked. The \
            sessions expire within 20 seconds after the test.

            Without --rate, each client sends its next requests as soon as it has all replies: \
            this measures the maximum throughput. With --rate, latencies count from the time at \
            which a request was due, so a pause of the cluster shows in all requests that it \
            delayed.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Option(help: "What the clients use.")
    var workload = LoadWorkload.keys

    @Option(help: "Number of connections.")
    var clients = 50

    @Option(help: "Duration: seconds, or such as 5m (default: 10).", transform: Seconds.count)
    var seconds = 10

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

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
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
            throw ValidationError(
                "--\(name) must be \(range.lowerBound) to \(range.upperBound)"
            )
        }
    }

    func run() async throws {
        var plan = LoadPlan()
        plan.workload = workload
        plan.clients = clients
        plan.duration = .seconds(seconds)
        plan.writes = writes ?? 50
        plan.rate = rate
        plan.pipeline = pipeline
        plan.valueBytes = size
        plan.keyCount = keys
        plan.isStandalone = standalone
        let result: LoadResult
        do throws(ProbeError) {
            let test = try await LoadTest(plan, of: cluster.connect())
            let progress = Task { await showProgress() }
            defer { progress.cancel() }
            result = try await test.run()
        } catch {
            fail(.unavailable("\(error)"))
        }
        printOutput(json ? [figures(of: result).encoded] : lines(result))
        let problems = result.problems
        guard problems.isEmpty else {
            throw CommandFailure(problems.joined(separator: "; "))
        }
    }

    private func showProgress() async {
        let start = ContinuousClock.now
        var bar = ProgressBar()
        while !Task.isCancelled {
            let elapsed = Int((ContinuousClock.now - start) / .seconds(1))
            bar.show("load test", min(elapsed, seconds), of: seconds)
            // This throws when the test ends.
            try? await Task.sleep(for: .milliseconds(200))
        }
        bar.clear()
    }

    private func lines(_ result: LoadResult) -> [String] {
        let headers = ["", "requests/s", "median", "99 %", "99.9 %", "longest", "(milliseconds)"]
        let rows = workload.kinds.filter { result[$0].all.count > 0 }.map { kind in
            let times = [500, 990, 999].map(result[kind].permille) + [result[kind].longest]
            return ["\(kind)", "\(result.rate(of: kind))"] + times.map(milliseconds)
        }
        var lines = columns([headers] + rows)
        let connecting = UInt64(result.connecting / .microseconds(1))
        lines.append("\(clients) clients were connected after \(milliseconds(connecting)) ms")
        if result.redirected > 0 {
            lines.append("\(result.redirected) requests were redirected to a new leader")
        }
        return lines
    }

    private func milliseconds(_ microseconds: UInt64) -> String {
        let hundredths = (microseconds + 5) / 10
        let rest = hundredths % 100
        return "\(hundredths / 100).\(rest < 10 ? "0" : "")\(rest)"
    }

    private func figures(of result: LoadResult) -> JSON {
        let parts = workload.kinds.map { kind -> (String, JSON) in
            let latencies = result[kind]
            let figures: JSON = [
                "perSecond": .number(result.rate(of: kind)), "count": .number(latencies.all.count),
                "medianMicroseconds": .number(latencies.permille(500)),
                "p99Microseconds": .number(latencies.permille(990)),
                "p999Microseconds": .number(latencies.permille(999)),
                "longestMicroseconds": .number(latencies.longest),
            ]
            return ("\(kind)", figures)
        }
        let errors = result.errors.sorted { $0.key < $1.key }.map {
            ($0.key, JSON.number($0.value))
        }
        let totals: JSON = [
            "errors": .object(errors), "redirected": .number(result.redirected),
            "lostConnections": .number(result.lost), "unanswered": .number(result.unanswered),
            "wrongReplies": .number(result.wrongReplies),
            "connectedAfterMicroseconds": .number(Int(result.connecting / .microseconds(1))),
        ]
        return .object(parts) + totals
    }
}

extension LoadResult {
    fileprivate func rate(of kind: LoadRequestKind) -> Int {
        Int((Double(self[kind].all.count) / (running / .seconds(1))).rounded())
    }

    /// Describes the errors of the test.
    fileprivate var problems: [String] {
        var problems = errors.sorted { $0.key < $1.key }.map {
            "\($0.value) replies were \($0.key)"
        }
        if wrongReplies > 0 { problems.append("\(wrongReplies) replies about sessions were wrong") }
        if lost > 0 { problems.append("\(lost) connections were lost") }
        if unanswered > 0 { problems.append("\(unanswered) requests had no reply") }
        return problems
    }
}
