// Implements `holdfast upgrade`: decides when the features of a new release begin.
//
// The cluster level is the version of the features in use.

import ArgumentParser
import Bytes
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

struct UpgradeOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    /// Returns the status of all nodes, and the level to which `finalize` would raise the cluster.
    /// Ends the process if no node answers.
    func fetchStatus(_ cluster: KnownCluster) async -> (status: UpgradeStatus, target: UInt64) {
        let status = await UpgradeStatus.fetch(from: cluster)
        guard let target = status.target else {
            let problems = status.nodes.map { "\($0.name): \($0.problem ?? "no answer")" }
            fail(.unavailable("no node answers: \(problems.joined(separator: "; "))"))
        }
        return (status, target)
    }
}

struct UpgradeStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Shows the cluster's format, when it rises, and what each node supports."
    )

    @OptionGroup var options: UpgradeOptions

    func run() async throws {
        let cluster = await options.cluster.connect().withAllMembers()
        let (status, target) = await options.fetchStatus(cluster)
        let reports = await ClusterStatus.fetch(cluster)
        let pending = reports.pendingUpgrade
        guard !options.json else { return printOutput(json: status.json(pending)) }
        let rows = status.nodes.map { node in
            [node.name]
                + (node.levels.map { ["\($0.lowestActive)", "\($0.highestSupported)"] }
                    ?? ["-", node.problem ?? "no answer"])
        }
        let advice = reports.outdatedNodes.first ?? status.advice(target, pending)
        printOutput(columns([["node", "level", "understands"]] + rows) + ["", advice])
    }
}

struct UpgradeHold: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hold",
        abstract: "Keeps the way back to the earlier release open, until 'finalize'.",
        discussion: "At least one node must run the new release. The command can be repeated."
    )

    @OptionGroup var options: UpgradeOptions

    func run() async throws {
        let cluster = await options.cluster.connect().withAllMembers()
        let (status, target) = await options.fetchStatus(cluster)
        guard target > ClusterLevel.floor.rawValue else {
            throw CommandFailure(
                "no node runs the new release: upgrade one, and repeat this. The format stays "
                    + "for a day after the last node's upgrade"
            )
        }
        guard let level = status.level, level < target, !status.isPartial else {
            throw CommandFailure("the format has risen to \(target): there is no way back to hold")
        }
        do {
            let holders = try await status.hold(cluster)
            printOutput(
                ["level": .number(level), "heldBy": .list(holders.map(JSON.text))],
                if: options.json,
                else: "the format stays at \(level) until 'holdfast upgrade finalize'"
            )
        } catch {
            throw CommandFailure("the format is not held: \(error)")
        }
    }
}

struct UpgradeFinalize: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize",
        abstract: "Raises the cluster's format now, to the highest that its nodes support.",
        discussion: """
            All members must be running and support the level. After that, no node can return to \
            the earlier release. The command can be repeated.
            """
    )

    @OptionGroup var options: UpgradeOptions

    func run() async throws {
        let cluster = await options.cluster.connect().withAllMembers()
        let (status, target) = await options.fetchStatus(cluster)
        if status.level != target {
            guard status.blockingNodes.isEmpty else {
                throw CommandFailure(status.advice(target))
            }
            do {
                for name in try await status.finalize(cluster) {
                    reportError(
                        "warning: \(name) has not reached the level yet; see 'holdfast status'"
                    )
                }
            } catch {
                throw CommandFailure("\(error)")
            }
        }
        printOutput(
            ["level": .number(target)],
            if: options.json,
            else: "the cluster is at level \(target)"
        )
    }
}

extension UpgradeStatus {
    /// Describes the state of the upgrade and the operator's next step.
    fileprivate func advice(_ target: UInt64, _ pending: PendingUpgrade? = nil) -> String {
        let level = level ?? 1
        if level == target { return "The cluster is at level \(target): there is nothing to do." }
        if isPartial {
            return "Some groups are at level \(target), others at \(level): no node can return to "
                + "the earlier release. Run 'holdfast upgrade finalize' until all are at \(target)."
        }
        guard blockingNodes.isEmpty else {
            let names = blockingNodes.map(\.name).joined(separator: ", ")
            return "The cluster stays at level \(level) until all nodes run and support level "
                + "\(target). Upgrade or start \(names), or remove them from the cluster and from "
                + "the configuration."
        }
        if let pending, pending.state != .waiting { return "T\("\(pending)".dropFirst())." }
        return "The cluster is at level \(level). 'holdfast upgrade finalize' raises it to "
            + "\(target); after that no node can return to the earlier release."
    }

    fileprivate func json(_ pending: PendingUpgrade?) -> JSON {
        let nodes = nodes.map { node -> JSON in
            let levels: JSON? = node.levels.map {
                ["level": .number($0.lowestActive), "understands": .number($0.highestSupported)]
            }
            return ["name": .text(node.name)]
                + (levels ?? ["problem": .text(node.problem ?? "no answer")])
        }
        return [
            "level": .number(level ?? 1), "latest": .number(target ?? 1), "nodes": .list(nodes),
            "held": .flag(pending?.state == .held),
            "risesInSeconds": .number(pending?.seconds),
        ]
    }
}
