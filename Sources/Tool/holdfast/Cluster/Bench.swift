// Implements `holdfast bench`: measures a cluster's throughput and latency.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin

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
            this measures the maximum throughput.
            """
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var plan: LoadPlan

    func run() async throws {
        let test = try await LoadTest(plan, of: options.cluster.connect())
        let progress = Task { await showElapsedTime() }
        defer { progress.cancel() }
        let result = try await test.run()
        progress.cancel()
        options.show(figures(of: result), or: lines(result))
        let problems = result.problems
        if !problems.isEmpty { throw CommandFailure(problems.joined(separator: "; ")) }
    }

    private func showElapsedTime() async {
        let start = ContinuousClock.now
        while !Task.isCancelled {
            let elapsed = Int((ContinuousClock.now - start) / .seconds(1))
            showProgress("load test", min(elapsed, plan.seconds), plan.seconds)
            // This throws when the test ends.
            try? await Task.sleep(for: .milliseconds(200))
        }
    }

    private func lines(_ result: LoadResult) -> [String] {
        let headers = ["", "requests/s", "median", "99 %", "99.9 %", "longest", "(milliseconds)"]
        let rows = plan.workload.kinds.filter { result[$0].all.count > 0 }.map { kind in
            let times = [500, 990, 999].map(result[kind].permille) + [result[kind].longest]
            return ["\(kind)", "\(result.rate(of: kind))"] + times.map(milliseconds)
        }
        var lines = columns([headers] + rows)
        let connecting = UInt64(result.connecting / .microseconds(1))
        lines.append("\(plan.clients) clients were connected after \(milliseconds(connecting)) ms")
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
        let parts = plan.workload.kinds.map { kind -> (String, JSON) in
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
