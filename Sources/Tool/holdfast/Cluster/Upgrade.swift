// Implements `holdfast upgrade`: decides when the features of a new release begin.
//
// The cluster level is the version of the features in use.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import NodeBasics

struct Upgrade: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows, holds or completes an upgrade.",
        discussion: """
            Nodes are upgraded one by one while the cluster runs. Each can return to the earlier \
            release until the cluster's format rises, which it does by itself a day after all run \
            the new one. Exit codes: 0 done, 1 refused, 69 no node answers.
            """,
        subcommands: [UpgradeStatusCommand.self, UpgradeHold.self, UpgradeFinalize.self]
    )
}

extension ClusterWideOptions {

    /// Ends the process if no node answers.
    fileprivate func fetch() async -> (KnownCluster, Levels) {
        let cluster = await cluster.connect().withAllMembers()
        let levels = Levels(status: await ClusterStatus.fetch(cluster))
        guard levels.answering.isEmpty else { return (cluster, levels) }
        let problems = levels.status.nodes.map { "\($0.name): \($0.problem?.description ?? "")" }
        fail(.unavailable("no node answers: \(problems.joined(separator: "; "))"))
    }
}

struct UpgradeStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Shows the cluster's format, when it rises, and what each node supports."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let (_, levels) = await options.fetch()
        guard !options.json else { return printOutput(json: levels.json) }
        let rows = levels.status.nodes.map { node in
            node.problem.map { [node.name, "-", "\($0)"] }
                ?? [node.name, "\(node.level)", "\(node.levels.supported)"]
        }
        printOutput(columns([["node", "format", "understands"]] + rows) + ["", levels.advice])
    }
}

struct UpgradeHold: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hold",
        abstract: "Keeps the way back to the earlier release open, until 'finalize'.",
        discussion: "At least one node must run the new release. The command can be repeated."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let (cluster, levels) = await options.fetch()
        guard levels.target > ClusterLevel.floor.rawValue else {
            throw CommandFailure(
                "no node runs the new release: upgrade one, and repeat this. The format stays "
                    + "for a day after the last node's upgrade"
            )
        }
        guard !levels.hasRisen else {
            throw CommandFailure("the format has risen to \(levels.target): there is no way back")
        }
        // One is enough: the level rises only if all consent, and the others adopt the hold.
        var (holders, problem) = ([String](), "")
        for node in cluster.nodes where !levels.blocking.contains(where: { $0.id == node.number }) {
            do {
                let connection = cluster.connect(to: node, timeout: .seconds(10))
                defer { connection.close() }
                try await connection.ask("HOLDFAST", "UPGRADE", "HOLD")
                holders.append(node.name)
            } catch {
                problem = "\(node.name): \(error)"
            }
        }
        guard !holders.isEmpty else { throw CommandFailure("the format is not held: \(problem)") }
        if holders.count < cluster.nodes.count {
            let names = holders.joined(separator: ", ")
            reportError("warning: only \(names) stored the hold; upgraded nodes copy it from there")
        }
        printOutput(
            ["level": .number(levels.lowest), "heldBy": .texts(holders)],
            if: options.json,
            else: "the format stays at \(levels.lowest) until 'holdfast upgrade finalize'"
        )
    }
}

struct UpgradeFinalize: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize",
        abstract: "Raises the cluster's format now, to the highest that its nodes support.",
        discussion: """
            All members must be running and support the format. After that, no node can return to \
            the earlier release. The command can be repeated.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let (cluster, levels) = await options.fetch()
        let target = levels.target
        guard target >= ClusterLevel.floor.rawValue else { throw CommandFailure(levels.advice) }
        if levels.blocking.isEmpty {
            do {
                try await cluster.administer(["UPGRADE", "FINALIZE"], timeout: .seconds(30))
            } catch {
                throw CommandFailure("\(error)")
            }
            // Followers report the level a moment later. A node that lags does not undo the step.
            let lagging = await poll(for: .seconds(5)) {
                await ClusterStatus.fetch(cluster).nodes.filter { $0.level < target }
            } until: {
                $0.isEmpty
            }
            for name in lagging.map(\.name) {
                reportError(
                    "warning: \(name) has not reached the format yet; see 'holdfast status'"
                )
            }
        } else if levels.lowest < target {
            throw CommandFailure(levels.advice)
        }
        printOutput(
            ["level": .number(target)],
            if: options.json,
            else: "the cluster has format \(target)"
        )
    }
}

extension NodeReport {
    /// The level that all groups of the node have reached.
    fileprivate var level: Int { lowestLevel ?? levels.active }
}

private struct Levels {
    let status: ClusterStatus

    var answering: [NodeReport] { status.nodes.filter { $0.problem == nil } }
    var lowest: Int { answering.map(\.level).min() ?? 0 }
    /// The highest level that any node supports.
    var target: Int { answering.map(\.levels.supported).max() ?? 0 }
    var hasRisen: Bool { answering.contains { $0.levels.active == target } }
    var isHeld: Bool { answering.contains(where: \.isUpgradeHeld) }
    /// The nodes that do not support `target`, or do not answer.
    var blocking: [NodeReport] { status.nodes.filter { $0.levels.supported < target } }

    /// The state of the upgrade, and the operator's next step.
    var advice: String {
        if let outdated = status.outdatedNodes.first { return outdated }
        if lowest == target { return "The cluster has format \(target): there is nothing to do." }
        if hasRisen {
            return "Some groups have format \(target), others \(lowest): no node can return to "
                + "the earlier release. The others follow once all nodes run."
        }
        guard blocking.isEmpty else {
            let names = blocking.map(\.name).joined(separator: ", ")
            return "The format \(isHeld ? "is held at" : "is") \(lowest), and cannot rise until "
                + "all nodes run and support \(target). Upgrade or start \(names), or remove them "
                + "from the cluster and from the configuration."
        }
        guard let pending = status.pendingUpgrade, pending.state != .waiting else {
            return "The cluster has format \(lowest). 'holdfast upgrade finalize' raises it to "
                + "\(target); after that no node can return to the earlier release."
        }
        return "All nodes support \(target), and \(pending)."
    }

    var json: JSON {
        let nodes = status.nodes.map { node -> JSON in
            ["name": .text(node.name)]
                + (node.problem.map { ["problem": .text("\($0)")] }
                    ?? [
                        "level": .number(node.level), "understands": .number(node.levels.supported),
                    ])
        }
        return [
            "level": .number(lowest), "latest": .number(target), "nodes": .list(nodes),
            "held": .flag(isHeld),
            "risesInSeconds": .number(status.pendingUpgrade?.seconds),
        ]
    }
}
