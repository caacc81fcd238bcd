// Implements `holdfast rebalance`: places each group on `replicas` nodes, while the cluster serves.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastWire
import NodeBasics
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
        let run = try await RebalanceRun(configuration, cluster, draining: Set(draining))
        printOutput(json ? [run.json.encoded] : run.lines)
        guard !dryRun else { return }
        try await run.untilDone()
        if !json { printOutput("done: every group is in its place") }
    }
}

/// One plan, and its execution.
struct RebalanceRun {
    private static let idleMax = Duration.seconds(60)

    private let cluster: KnownCluster
    private let rebalance: Rebalance
    /// The members of group 0.
    private let nodes: [NodeConfiguration]

    init(
        _ configuration: ClusterConfiguration,
        _ known: KnownCluster,
        draining: Set<NodeID>
    ) async throws {
        var cluster = known
        var view = await MembershipView.fetch(cluster)
        for _ in 0..<10 where view.groups.contains(nil) && !view.reports.isEmpty {
            // The nodes answer at different moments, so a transfer can hide a leader until it ends.
            try await Task.sleep(for: .milliseconds(200))
            view = await MembershipView.fetch(cluster)
        }
        nodes = view.nodes.filter { view.groups[0]?[$0.id] != nil }
        // A node that is permanently lost would delay every question.
        cluster.nodes = nodes.filter { view.isAnswering($0.id) }
        self.cluster = cluster
        do {
            rebalance = try Rebalance(
                configuration,
                draining: draining,
                view,
                await ClusterStatus.fetch(cluster)
            )
        } catch {
            reportError("nothing was moved: \(error.text)")
            throw ExitCode(1)
        }
        for note in rebalance.notes { reportError("warning: \(note)") }
    }

    private func names(_ ids: [NodeID]) -> [String] {
        ids.map { id in nodes.first { $0.id == id }?.name ?? "node \(id.rawValue)" }
    }

    private var moved: [Int] {
        rebalance.plans.indices.filter { rebalance.plans[$0].voters != rebalance.before[$0].voters }
    }

    private var copiedBytes: Int {
        nodes.flatMap { rebalance.arriving(at: $0.id) }.reduce(0) { $0 + rebalance.bytes[$1] }
    }

    var lines: [String] {
        var lines = ["node        zone        groups  leads   MiB"]
        for node in nodes {
            let held = rebalance.held(by: node.id)
            lines.append(
                node.name.padded(12) + (node.zone ?? "-").padded(12) + "\(held.count)".padded(8)
                    + "\(rebalance.plans.count { $0.leader == node.id })".padded(8)
                    + "\(held.reduce(0) { $0 + rebalance.bytes[$1] } >> 20)"
            )
        }
        for group in moved {
            let (from, to) = (
                names(rebalance.before[group].voters), names(rebalance.plans[group].voters)
            )
            lines.append(
                "group \(group): \(from.joined(separator: " ")) -> \(to.joined(separator: " "))"
            )
        }
        return lines + ["\(moved.count) groups move; \(copiedBytes >> 20) MiB are copied"]
    }

    var json: JSON {
        let groups: [JSON] = rebalance.plans.enumerated().map { group, plan in
            [
                "group": .number(group), "bytes": .number(rebalance.bytes[group]),
                "from": .list(names(rebalance.before[group].voters).map { .text($0) }),
                "to": .list(names(plan.voters).map { .text($0) }),
                "leader": .text(names([plan.leader].compactMap(\.self)).first),
            ]
        }
        return [
            "groups": .list(groups), "moved": .number(moved.count),
            "copiedBytes": .number(copiedBytes),
        ]
    }

    /// Sends the steps until all groups have committed their plans.
    func untilDone() async throws {
        let total = zip(rebalance.before, rebalance.plans).reduce(0) {
            $0 + Set($1.1.voters).subtracting($1.0.voters).count
        }
        var watch = MembershipWatch(.untilIdle(Self.idleMax), at: .now)
        var bar = ProgressBar()
        defer { bar.clear() }
        // For each group that has its plan: the leader's term and last entry when that was first
        // seen.
        var uncommitted: [Int: (term: UInt64, last: UInt64)] = [:]
        var best = total
        while true {
            var view = await MembershipView.fetch(cluster, following: false)
            // A node that was down at the start may lead by now.
            if view.groups.contains(nil) {
                view = await MembershipView.fetch(cluster, known: nodes)
            }
            let steps: [Move.Step]
            do throws(RebalanceError) {
                steps = try rebalance.steps(view)
            } catch {
                reportError("\(error.text); when no other rebalance runs, run this command again")
                throw ExitCode(75)
            }
            var progress: [GroupProgress] = []
            for (number, (step, group)) in zip(steps, view.groups).enumerated() {
                guard let group else {
                    progress.append(.noLeader)
                    continue
                }
                guard step == .done else {
                    uncommitted[number] = nil
                    progress.append(await send(step, to: group, view))
                    continue
                }
                if uncommitted[number]?.term != group.term {
                    uncommitted[number] = (group.term, group.last)
                }
                progress.append(
                    group.commit >= uncommitted[number]?.last ?? 0 ? .done : .waiting(nil)
                )
            }
            let remaining = rebalance.remaining(view)
            // A group's next learner begins at zero.
            if remaining < best {
                (best, watch) = (remaining, MembershipWatch(.untilIdle(Self.idleMax), at: .now))
            }
            bar.show("replicas moved", total - best, of: total)
            switch watch.record(progress, at: .now) {
            case .done: return
            // No node announces the progress of a move, so it is polled.
            case .checkAgain: try await Task.sleep(for: .milliseconds(100))
            case .refused(let group, let text):
                reportError("group \(group): \(text)")
                throw ExitCode(1)
            default:
                reportError(
                    "no progress for a minute (\(progress.summary)\(view.causes)). A node may be "
                        + "down, or lack memory or disk space: check 'holdfast status', then run "
                        + "this command again"
                )
                throw ExitCode(75)
            }
        }
    }

    private func send(_ step: Move.Step, to group: GroupMembers, _ view: MembershipView) async
        -> GroupProgress
    {
        guard let command = step.command(for: group.group),
            let leader = view.node(NodeID(group.leader))
        else {
            let learner = group.members.first {
                $0.role.isLearner && !$0.isCaughtUp && view.isAnswering($0.id)
            }
            let match = learner?.match ?? 0
            return .waiting(
                learner.map {
                    CatchingUp(
                        match: match,
                        lacks: group.last - min(match, group.last),
                        snapshotBytes: $0.snapshotBytes
                    )
                }
            )
        }
        // After a lost reply, the next report shows what happened.
        guard
            case .error(let text)? = try? await NodeProbe.send(
                leader,
                command,
                using: cluster.encryption
            )
        else {
            return .waiting(nil)
        }
        // These can mean that the group has changed since its report.
        let passing = ["NOTLEADER", "INPROGRESS", "NOTCAUGHTUP", "NOQUORUM", "UNKNOWNMEMBER"]
        return passing.contains(ErrorReply(text).code) ? .notBegun : .refused(text)
    }
}
