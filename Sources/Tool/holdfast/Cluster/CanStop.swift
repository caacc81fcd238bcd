// Implements `holdfast can-stop`, for operators and scripts that restart nodes one by one.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Fitness
import HoldfastAdmin
import NodeBasics
import RaftCore

struct CanStop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "can-stop",
        abstract: "Checks whether a node or a zone can be stopped now without an interruption.",
        discussion: """
            Exit code 0 if every shard group keeps a majority of up-to-date nodes, else 1 with the \
            reasons on standard error.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The node's name or id; also name:NAME or id:ID.")
    var node: String?

    @Option(
        name: .customLong("zone"),
        help: "Check all nodes of this zone of the configuration instead. Can be repeated."
    )
    var zones: [String] = []

    @Option(
        help: """
            Repeat the check for up to so many seconds, and then exit with 75. Exits with 1 if the \
            node, or a majority, has been out for 15 seconds: waiting then protects nothing. After \
            a yes, the node counts as stopping for 20 seconds; that needs the role operator.
            """,
        transform: Seconds.count
    )
    var wait: UInt32 = 0

    func validate() throws {
        guard (node == nil) != zones.isEmpty else {
            throw ValidationError("name a node, or pass --zone")
        }
        guard zones.isEmpty || options.cluster.nodes.isEmpty else {
            throw ValidationError("--zone needs --config and cannot be combined with --node")
        }
    }

    func run() async throws {
        let (known, started) = (await options.cluster.discover(), ContinuousClock.now)
        var finding = wait > 0 ? await claim(known) : await check(known)
        var (outage, reported) = (StopWait(), [String]())
        var isWaiting = wait > 0 && !finding.obstacles.isEmpty
        while isWaiting, .now < started + .seconds(wait) {
            if finding.obstacles != reported {
                reported = finding.obstacles
                reportError("waiting: \(reported.joined(separator: "; "))")
            }
            // At random, so that two nodes that have seen each other's claims do not meet again.
            try await Task.sleep(for: .milliseconds(Int.random(in: 500...2_500)))
            finding = await claim(known)
            isWaiting =
                !finding.obstacles.isEmpty
                && outage.isWorthWaiting(isOut: finding.isOut, after: .now - started)
        }
        let (name, obstacles) = (finding.name, finding.obstacles)
        reportWarnings(finding.warnings)
        let verdict: JSON = [
            zones.isEmpty ? "node" : "zone": .text(name), "canStop": .flag(obstacles.isEmpty),
            "reasons": .texts(obstacles),
        ]
        options.show(verdict, or: obstacles.isEmpty ? ["\(name) can be stopped"] : [])
        guard obstacles.isEmpty else {
            reportError("do not stop \(name): \(obstacles.joined(separator: "; "))")
            if let silence = finding.silence { reportError(silence) }
            throw isWaiting ? CommandFailure(unfinished: "") : .negative
        }
    }

    private struct Finding {
        let name: String
        /// The nodes to stop, if they answer.
        let nodes: [NodeConfiguration]
        var obstacles: [String]
        let warnings: [String]
        let silence: String?
        /// Whether the nodes to stop, or all groups, serve no longer.
        let isOut: Bool
    }

    /// Announces the stop before the last check. So if two nodes do this at once, at least one
    /// finds that the other stops, whatever their clocks say.
    private func claim(_ known: KnownCluster) async -> Finding {
        let first = await check(known)
        guard first.obstacles.isEmpty else { return first }
        @discardableResult func send(_ word: String) async -> [String] {
            await first.nodes.askEach {
                try? await NodeProbe.send($0, ["HOLDFAST", word], using: known.encryption)
            }.filter { $0.answer == nil }.map { "\($0.node.name) has stopped answering" }
        }
        let unannounced = await send("STOPPING")
        var last = await check(known)
        last.obstacles += unannounced
        if !last.obstacles.isEmpty { await send("STAYING") }
        return last
    }

    private func check(_ known: KnownCluster) async -> Finding {
        var known = await known.locatingSilentNodes(of: .fetch(known))
        let configured = known.nodes.map(\.id)
        let unchecked = await MembershipView.fetch(known)
        // Members that the configuration lacks count for a majority, so check them too.
        known.nodes = unchecked.nodes
        let status = await ClusterStatus.fetch(known)
        let view = unchecked.ignoringNodes(withProblemsIn: status)
        let (name, ids) = targets(in: view, configured)
        let cutOff = status.endsOfBadLinks(without: ids.map(\.rawValue))
        let sick = status.nodes.filter {
            $0.ailment != nil && !$0.isOnProbation && !ids.contains(NodeID($0.id))
        }
        let unfit = status.nodes.filter {
            $0.isStopping || !$0.isCopy || $0.ailment == .network && !$0.isOnProbation
                || cutOff.contains($0.id)
        }
        return Finding(
            name: name,
            nodes: view.nodes.filter { ids.contains($0.id) && view.isAnswering($0.id) },
            obstacles: status.outdatedNodes
                + StopCheck.obstacles(to: ids, view, unfit: Set(unfit.map { NodeID($0.id) })),
            warnings: sick.map { "requests may then wait for \($0.name): \($0.condition)" },
            silence: status.silence,
            isOut: !status.hasAnyLeader || !ids.contains(where: view.isAnswering)
        )
    }

    private func targets(in view: MembershipView, _ configured: [NodeID]) -> (
        name: String, ids: Set<NodeID>
    ) {
        if !zones.isEmpty {
            for zone in zones where !view.nodes.map(\.zone).contains(zone) {
                fail(.usage("the configuration has no node in zone '\(zone)'"))
            }
            let zone = zones.joined(separator: ", ")
            let ids = Set(view.nodes.filter { $0.zone.map(zones.contains) == true }.map(\.id))
            // A member that the configuration lacks may be in this zone.
            let unknown = view.nodes.filter { !configured.contains($0.id) }
            for node in unknown {
                reportError(
                    "warning: the configuration lacks \(node.name) with id \(node.number), so it "
                        + "counts as in zone \(zone)"
                )
            }
            return (zone, ids.union(unknown.map(\.id)))
        }
        let target = view.requireNode(node ?? "")
        return (
            target.name, Set([target.id] + NodeArgument.namesakes(node ?? "", among: view.nodes))
        )
    }
}
