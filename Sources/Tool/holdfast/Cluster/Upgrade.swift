// Implements `holdfast upgrade`: enables the features of a new release after all nodes run it.
//
// The cluster level is the version of the features in use.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import NodeBasics

struct Upgrade: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Completes an upgrade: enables the features of the new release.",
        discussion: """
            Nodes are upgraded one by one while the cluster runs. Until 'finalize', each can \
            return to the earlier release. Exit codes: 0 done, 1 refused, 69 no node answers.
            """,
        subcommands: [UpgradeStatusCommand.self, UpgradeFinalize.self]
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

    func show(_ status: UpgradeStatus, _ target: UInt64) {
        guard !json else { return printOutput(json: status.json) }
        printOutput("node        level   understands")
        for node in status.nodes {
            let levels = node.levels.map {
                "\($0.lowestActive)".padded(8) + "\($0.highestSupported)"
            }
            printOutput(node.name.padded(12) + (levels ?? "\(node.problem ?? "no answer")"))
        }
        printOutput("")
        printOutput(status.advice(target))
    }
}

struct UpgradeStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Shows the cluster's level, and the highest level that each node supports."
    )

    @OptionGroup var options: UpgradeOptions

    func run() async throws {
        let (status, target) = await options.fetchStatus(options.cluster.connect().withAllMembers())
        options.show(status, target)
    }
}

struct UpgradeFinalize: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize",
        abstract: "Raises the cluster to the highest level that its nodes support.",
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
    fileprivate func advice(_ target: UInt64) -> String {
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
        return "The cluster is at level \(level). 'holdfast upgrade finalize' raises it to "
            + "\(target); after that no node can return to the earlier release."
    }

    fileprivate var json: JSON {
        let nodes = nodes.map { node -> JSON in
            let levels: JSON? = node.levels.map {
                ["level": .number($0.lowestActive), "understands": .number($0.highestSupported)]
            }
            return ["name": .text(node.name)]
                + (levels ?? ["problem": .text(node.problem ?? "no answer")])
        }
        return [
            "level": .number(level ?? 1), "latest": .number(target ?? 1), "nodes": .list(nodes),
        ]
    }
}
