// Implements `holdfast top`: the current load of the nodes, on a terminal.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin

struct Top: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows the nodes' load and latencies and the busiest users, and updates them.",
        discussion: """
            Latencies are 99th percentiles since the previous update, in milliseconds. If the \
            output is not a terminal, prints once, after one interval. A request counts at the \
            node that its client asked, and a session at the leader of its group. 'busy' is the \
            average number of requests that wait for their replies.
            """
    )

    /// Of each table, so that all fit a terminal.
    private static let rowsMax = 5

    @OptionGroup var cluster: ClusterOptions

    @Option(help: "Seconds between updates (default: 2).", transform: Seconds.count)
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
        var previousLoads = await loads(of: knownCluster)
        var previousTime = ContinuousClock.now
        repeat {
            // This throws only when the process ends.
            try await Task.sleep(for: .seconds(interval))
            let status = await ClusterStatus.fetchAllMembers(knownCluster)
            let loads = await loads(of: knownCluster)
            if isTerminal { clearScreen() }
            let now = ContinuousClock.now
            let seconds = (now - previousTime) / .seconds(1)
            printOutput(
                lines(status, since: previous, seconds)
                    + lines(loads, since: previousLoads, seconds) + footnotes(status)
            )
            (previous, previousLoads, previousTime) = (status, loads, now)
        } while isTerminal
    }

    private func footnotes(_ status: ClusterStatus) -> [String] {
        let notes = status.warnings + status.notes
        return notes.isEmpty ? [] : [""] + notes
    }

    /// Returns the counts of the nodes that answer, by their ids.
    private func loads(of cluster: KnownCluster) async -> [UInt64: [UserLoad]] {
        await cluster.withAllMembers().nodes
            .askEach { await UserLoad.fetch($0, using: cluster.encryption) }
            .reduce(into: [:]) { $0[$1.node.number] = $1.answer }
    }

    /// Returns the tables of the busiest applications and users, over all nodes.
    private func lines(
        _ loads: [UInt64: [UserLoad]],
        since previous: [UInt64: [UserLoad]],
        _ seconds: Double
    )
        -> [String]
    {
        var (applications, users) = ([[String]: UserLoad.Counts](), [[String]: UserLoad.Counts]())
        for (node, before) in previous {
            let old = Dictionary(before.map { ([$0.user, $0.application], $0.counts) }) { $1 }
            for load in loads[node] ?? [] {
                let key = [load.user, load.application]
                let recent = load.counts.since(old[key] ?? .init())
                guard recent.requests > 0 else { continue }
                applications[[load.application], default: .init()] += recent
                users[key, default: .init()] += recent
            }
        }
        return table(["app"], applications, seconds) + table(["user", "app"], users, seconds)
    }

    private func table(
        _ headers: [String],
        _ counts: [[String]: UserLoad.Counts],
        _ seconds: Double
    )
        -> [String]
    {
        guard !counts.isEmpty else { return [] }
        let rows = counts.sorted { ($1.value.requests, $0.key[0]) < ($0.value.requests, $1.key[0]) }
            .prefix(Self.rowsMax).map { names, counts in
                let tenths = Int(Double(counts.microseconds) / seconds / 100_000)
                return names.map { TerminalText.line(Array($0.utf8)) } + [
                    rate(counts.requests, seconds), rate(counts.errors, seconds),
                    "\(tenths / 10).\(tenths % 10)",
                ]
            }
        return [""] + columns([headers + ["requests/s", "errors/s", "busy"]] + rows)
    }

    private func lines(_ status: ClusterStatus, since previous: ClusterStatus, _ seconds: Double)
        -> [String]
    {
        let headers = [
            "node", "reads/s", "writes/s", "read", "write", "sync", "sessions", "clients", "leads",
            "state",
        ]
        let rows = status.nodes.map { node in
            guard let before = previous.nodes.first(where: { $0.id == node.id }),
                node.problem == nil, before.problem == nil
            else { return [node.name] + headers.dropFirst(2).map { _ in "" } + [node.condition] }
            let reads = node.reads.since(before.reads)
            let writes = node.writes.since(before.writes)
            return [
                node.name, rate(reads.count, seconds), rate(writes.count, seconds),
                percentile(reads), percentile(writes), percentile(node.syncs.since(before.syncs)),
                status.sessions(ledBy: node).map { "\($0)" } ?? "-",
                "\(node.clients.connected)", "\(status.leaderCount(of: node))", node.condition,
            ]
        }
        let total = status.sessions.map { "\($0)" } ?? "unknown until each group's leader answers"
        return columns([headers] + rows) + ["", ClusterVerdict(status).text, "sessions: \(total)"]
            + status.notReadyReasons.map { "not ready: \($0)" }
    }

    private func rate(_ count: UInt64, _ seconds: Double) -> String {
        "\(Int((Double(count) / seconds).rounded()))"
    }

    /// Returns the 99th percentile in milliseconds, to one decimal place.
    private func percentile(_ latencies: Histogram) -> String {
        guard latencies.count > 0 else { return "-" }
        let tenths = (latencies.permille(990) + 99) / 100
        return "\(tenths / 10).\(tenths % 10)"
    }
}
