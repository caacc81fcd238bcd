// Implements `holdfast top`: the current load of the nodes, on a terminal.

import ArgumentParser
import ClusterStatus
import Glibc
import HoldfastAdmin

struct Top: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows the nodes' load and latencies, and updates them.",
        discussion: """
            Latencies are 99th percentiles since the previous update, in milliseconds. If the \
            output is not a terminal, prints once, after one interval. A request counts at the \
            node that its client asked, and a session at the leader of its group.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Option(help: "Seconds between updates.")
    var interval = 2

    func validate() throws {
        guard (1...3_600).contains(interval) else {
            throw ValidationError("--interval must be 1 to 3600")
        }
    }

    func run() async throws {
        let knownCluster = await cluster.discover()
        let isTerminal = isatty(STDOUT_FILENO) == 1
        var previous = await ClusterStatus.fetchAllMembers(knownCluster)
        var previousTime = ContinuousClock.now
        repeat {
            // This throws only when the process ends.
            try await Task.sleep(for: .seconds(interval))
            let status = await ClusterStatus.fetchAllMembers(knownCluster)
            if isTerminal { clearScreen() }
            let now = ContinuousClock.now
            printOutput(lines(status, since: previous, (now - previousTime) / .seconds(1)))
            (previous, previousTime) = (status, now)
        } while isTerminal
    }

    private func lines(_ status: ClusterStatus, since previous: ClusterStatus, _ seconds: Double)
        -> [String]
    {
        let headers = [
            "node", "reads/s", "writes/s", "read", "write", "sync", "sessions", "clients", "leads",
        ]
        var lines = [headers.map { $0.padded(10) }.joined() + "state"]
        for node in status.nodes {
            guard let before = previous.nodes.first(where: { $0.id == node.id }),
                node.problem == nil, before.problem == nil
            else {
                lines.append(node.name.padded(90) + node.condition)
                continue
            }
            let reads = node.reads.since(before.reads)
            let writes = node.writes.since(before.writes)
            let cells = [
                node.name, rate(reads, seconds), rate(writes, seconds), percentile(reads),
                percentile(writes),
                percentile(node.syncs.since(before.syncs)),
                status.sessions(ledBy: node).map { "\($0)" } ?? "-",
                "\(node.clients.connected)", "\(status.leaderCount(of: node))",
            ]
            lines.append(cells.map { $0.padded(10) }.joined() + node.condition)
        }
        let total = status.sessions.map { "\($0)" } ?? "unknown until each group's leader answers"
        lines += ["", ClusterVerdict(status).text, "sessions: \(total)"]
        return lines + status.notReadyReasons.map { "not ready: \($0)" }
    }

    private func rate(_ latencies: Histogram, _ seconds: Double) -> String {
        "\(Int((Double(latencies.count) / seconds).rounded()))"
    }

    /// Returns the 99th percentile in milliseconds, to one decimal place.
    private func percentile(_ latencies: Histogram) -> String {
        guard latencies.count > 0 else { return "-" }
        let tenths = (latencies.permille(990) + 99) / 100
        return "\(tenths / 10).\(tenths % 10)"
    }
}
