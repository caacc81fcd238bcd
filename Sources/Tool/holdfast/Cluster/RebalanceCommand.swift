// Implements `holdfast rebalance`: places each group on `replicas` nodes, while the cluster serves.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import RaftCore
import Routing

struct RebalanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebalance",
        abstract: "Spreads the shard groups over the nodes and zones.",
        discussion: """
            Each group is placed on as many nodes as the configuration's 'replicas' says, in \
            distinct zones, with as few moves as possible. The cluster continues to serve. The \
            command keeps no state: after an interruption, run it again.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 75 not finished (there was no \
            progress for a minute, or another command moves groups): run it again, 78 an error in \
            the configuration.
            """
    )

    @OptionGroup var file: ConfigurationOptions
    @OptionGroup var connection: ConnectionOptions

    @Option(
        help: """
            A node to move all groups away from: its name or id; also name:NAME or id:ID. It may \
            be down. Can be repeated.
            """
    )
    var drain: [String] = []

    @Flag(help: "Only print the plan.")
    var dryRun = false

    @Flag(help: "Print the plan as one JSON object instead of text.")
    var json = false

    func run() async throws {
        let configuration = file.load()
        let cluster = connection.cluster(of: configuration)
        await cluster.requireAccess()
        let view = await MembershipView.fetch(cluster)
        let draining = drain.map { view.requireNode($0).id }
        for (text, id) in zip(drain, draining)
        where NodeArgument.namesakes(text, among: view.nodes).count > 1 {
            reportError("warning: '\(text)' names several nodes; draining only id:\(id.rawValue)")
        }
        var run = ProcedureRun(
            .rebalance(draining: Set(draining)),
            configuration,
            cluster,
            options: connection.words(with: file)
        )
        try await run.untilDone { plan in
            printOutput(json ? [plan.json.encoded] : plan.lines)
            if dryRun { throw ExitCode.success }
        }
        if !json { printOutput("done: every group is in its place") }
    }
}

extension Rebalance {
    /// A node on a new disk may have the name of the one that it replaces.
    private func label(_ node: NodeConfiguration) -> String {
        nodes.count { $0.name == node.name } > 1 ? "\(node.name)(id:\(node.number))" : node.name
    }

    private func names(_ ids: [NodeID], by name: (NodeConfiguration) -> String = \.name) -> [String]
    {
        ids.map { id in nodes.first { $0.id == id }.map(name) ?? "node \(id.rawValue)" }
    }

    private var moved: [Int] {
        plans.indices.filter { plans[$0].voters != before[$0].voters }
    }

    private var copiedBytes: Int {
        nodes.flatMap { arriving(at: $0.id) }.reduce(0) { $0 + bytes[$1] }
    }

    var lines: [String] {
        let rows = nodes.map { node in
            let held = held(by: node.id)
            let mebibytes = held.reduce(0) { $0 + bytes[$1] } >> 20
            let figures = [held.count, plans.count { $0.leader == node.id }, mebibytes]
            return [label(node), node.zone ?? "-"] + figures.map(String.init)
        }
        var lines = columns([["node", "zone", "groups", "leads", "MiB"]] + rows)
        for group in moved {
            let (from, to) = (
                names(before[group].voters, by: label), names(plans[group].voters, by: label)
            )
            lines.append(
                "group \(group): \(from.joined(separator: " ")) -> \(to.joined(separator: " "))"
            )
        }
        return lines + ["\(moved.count) groups move; \(copiedBytes >> 20) MiB are copied"]
    }

    var json: JSON {
        let groups: [JSON] = plans.enumerated().map { group, plan in
            [
                "group": .number(group), "bytes": .number(bytes[group]),
                "from": .texts(names(before[group].voters)),
                "to": .texts(names(plan.voters)),
                "leader": .text(names([plan.leader].compactMap(\.self)).first),
            ]
        }
        return [
            "groups": .list(groups), "moved": .number(moved.count),
            "copiedBytes": .number(copiedBytes),
        ]
    }
}
