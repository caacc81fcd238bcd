// Implements `holdfast members`: lists and changes the members of a running cluster.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import NodeBasics
import RaftCore

struct Members: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Lists, adds, removes and replaces members of a running cluster.",
        discussion: """
            All changes can be run again after an interruption: they continue where they stopped.

            Exit codes: 0 done (with --no-wait: begun), 1 refused, or no group has accepted the \
            command, 64 wrong arguments, 75 still in progress (there was no progress for a minute, \
            or with --no-wait some groups have not accepted all of its steps): run it again, 78 an \
            error in the configuration.
            """,
        subcommands: [MembersList.self, MembersAdd.self, MembersRemove.self, MembersReplace.self]
    )
}

struct MembersAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds a node to all groups.",
        discussion: """
            The configuration must name the node, and it must be running, with 'join: true' in its \
            entry or as 'holdfastd --join'. It becomes a voter once it has caught up. Its id must \
            be higher than every id that the cluster has ever had.

            With 'replicas', the node gets only group 0; 'holdfast rebalance' then moves groups to \
            it.
            """
    )

    @OptionGroup var change: ChangeOptions

    @Option(help: "The node's name in the configuration.")
    var node: String

    @Flag(help: "The node receives the data but does not vote.")
    var learner = false

    func run() async throws {
        let configuration = change.cluster.load()
        let added = find(node, in: configuration)
        try await change.applyChange(
            configuration,
            to: learner ? .learner(added) : .voter(added),
            "\(node) \(learner ? "is a learner" : "is a voter")"
        )
    }
}

struct MembersRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Removes a node from all groups.",
        discussion: """
            The node may be running or lost. It can be stopped when this is done, and can return \
            only with a new id.

            With 'replicas', its groups first move to other nodes, as by 'holdfast rebalance \
            --drain'.
            """
    )

    @OptionGroup var change: ChangeOptions

    @Option(help: "The node's name in the configuration, or its id; also name:NAME or id:ID.")
    var node: String

    func run() async throws {
        let configuration = change.cluster.load()
        let id = await change.findID(node, in: configuration)
        try await change.applyChange(configuration, to: .absent(id), "\(node) is not a member")
    }
}

struct MembersReplace: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Replaces a node with a new one, in one step for each group.",
        discussion: """
            Works like 'add' for the new node and 'remove' for the old one. The new node needs a \
            new id, but may have the old one's name and addresses.
            """
    )

    @OptionGroup var change: ChangeOptions

    @Option(help: "The old node's name in the configuration, or its id; also name:NAME or id:ID.")
    var node: String

    @Option(help: "The new node's name in the configuration.")
    var by: String

    func run() async throws {
        let configuration = change.cluster.load()
        var old = await change.findID(node, in: configuration)
        let new = find(by, in: configuration)
        if old == new.id { old = await change.findPredecessor(of: new, in: configuration) }
        try await change.applyChange(
            configuration,
            to: .replaced(old, by: new),
            "\(by) is a voter instead of \(node == by ? "node \(old.rawValue)" : node)"
        )
    }
}

private func find(_ name: String, in configuration: ClusterConfiguration) -> NodeConfiguration {
    guard let node = configuration.node(named: name) else {
        let names = configuration.nodes.map(\.name).joined(separator: ", ")
        fail(
            .usage("the configuration has no node '\(name)'; its nodes are \(names)")
        )
    }
    return node
}

/// The options and polling loop shared by all membership changes.
struct ChangeOptions: ParsableArguments {
    @OptionGroup var cluster: ConfigurationOptions
    @OptionGroup var connection: ConnectionOptions

    @Flag(inversion: .prefixedNo, help: "Wait until the change is done.")
    var wait = true

    @Flag(
        help: """
            Remove a node even if this command cannot reach a majority of the remaining voters. \
            The leader still refuses if it cannot reach a majority itself.
            """
    )
    var force = false

    /// Maximum number of checks with `--no-wait`. More than one, so that a leader that was just
    /// elected is asked again.
    private static let checksWithoutWait = 5
    /// How long the command waits without progress before it gives up.
    private static let idleMax = Duration.seconds(60)

    /// Returns the id of the node that `text` means. Ends the process if it means none, or two.
    fileprivate func findID(
        _ text: String,
        in configuration: ClusterConfiguration
    ) async -> NodeID {
        // The configuration may lack members, so any id may be in use until all leaders answer.
        var argument = NodeArgument(text, among: configuration.nodes, highestID: .max)
        if case .ambiguous = argument {
            let known = connection.cluster(of: configuration)
            await known.requireAccess()
            let view = await MembershipView.fetch(known)
            if view.groups.allSatisfy({ $0 != nil }) {
                argument = NodeArgument(text, among: configuration.nodes, highestID: view.highestID)
            }
        }
        switch argument {
        case .node(let id): return id
        // `find` reports the unknown name.
        case .unknown: return find(text, in: configuration).id
        case .ambiguous(let message): fail(.usage(message))
        }
    }

    /// Returns the id of the member that has the node's name and another id. Ends the process
    /// unless there is exactly one.
    fileprivate func findPredecessor(
        of node: NodeConfiguration,
        in configuration: ClusterConfiguration
    ) async -> NodeID {
        let known = connection.cluster(of: configuration)
        await known.requireAccess()
        let members = await MembershipView.fetch(known).groups.flatMap { $0?.members ?? [] }
        let ids = Set(members.filter { $0.node?.name == node.name && $0.id != node.id }.map(\.id))
        if ids.count == 1, let id = ids.first { return id }
        fail(
            .usage(
                "a node cannot replace itself; the new node needs a new id. If it has one, see "
                    + "'holdfast members list': the replacement is done, or needs --node id:OLD-ID"
            )
        )
    }

    /// Polls and advances the change until it ends. `result` is the message for success.
    fileprivate func applyChange(
        _ configuration: ClusterConfiguration,
        to goal: MembershipGoal,
        _ result: String
    ) async throws {
        let known = connection.cluster(of: configuration)
        let problems = await known.requireAccess().nodes.map { $0.problem ?? "" }
        if let first = problems.first,
            problems.allSatisfy({ ProbeError(description: $0).isDistrust })
        {
            reportError("nothing was done: \(first). Without the keys, pass --ca and --user")
            throw ExitCode(1)
        }
        let view = await MembershipView.fetch(known)
        guard view.isPlaced else {
            if case .voter = goal, configuration.replicas != nil,
                view.groups[0]?.members.count ?? 0 >= configuration.replicas ?? 0
            {
                reportError(
                    "nothing was done: the configuration has 'replicas', but every node still "
                        + "holds every "
                        + "group. Run 'holdfast rebalance' first"
                )
                throw ExitCode(1)
            }
            return try await drive(known, to: goal, "\(result) in all \(known.groupCount) groups")
        }
        try await applyToPlaced(configuration, known, view, goal)
    }

    /// Changes the nodes of a placed cluster, which are the members of group 0.
    private func applyToPlaced(
        _ configuration: ClusterConfiguration,
        _ known: KnownCluster,
        _ view: MembershipView,
        _ goal: MembershipGoal
    ) async throws {
        let (new, old): (NodeConfiguration?, NodeID?) =
            switch goal {
            case .voter(let node), .learner(let node): (node, nil)
            case .absent(let id): (nil, id)
            case .replaced(let id, let node): (node, id)
            }
        guard wait || old == nil else {
            fail(.usage("--no-wait cannot be used with 'replicas': this command moves the groups"))
        }
        if let old, old.rawValue > view.highestID {
            fail(.usage("no node \(old.rawValue) was ever a member; see 'holdfast members list'"))
        }
        if let new, view.groups[0]?[new.id]?.role != .voter {
            let advice = old == nil ? "; 'holdfast rebalance' moves groups to it" : ""
            try await drive(known, to: .learner(new), "\(new.name) is a member\(advice)")
        } else if let new, old == nil {
            printOutput("done: \(new.name) is a member")
        }
        guard let old else { return }
        // A new plan would fill other drained nodes again.
        if view.groups.contains(nil) || view.roles(of: old) != [.learner] && !view.isRemoved(old) {
            let run = try await RebalanceRun(configuration, known, draining: [old])
            printOutput(run.lines)
            try await run.untilDone()
        }
        try await drive(known, to: .absent(old), "node \(old.rawValue) is not a member")
    }

    private func drive(_ known: KnownCluster, to goal: MembershipGoal, _ result: String)
        async throws
    {
        var driver = MembershipDriver(known, goal: goal, safety: force ? .forced : .checked)
        var watch = MembershipWatch(
            wait ? .untilIdle(Self.idleMax) : .checks(Self.checksWithoutWait),
            at: .now
        )
        var line = ProgressLine()
        while true {
            let progress = await driver.step()
            line.show(progress.summary)
            let verdict = watch.record(progress, at: .now)
            if case .checkAgain = verdict {
                // Nodes do not report progress, so this polls them; `watch` decides when to stop.
                try await Task.sleep(for: .milliseconds(200))
                continue
            }
            line.end()
            return try reportOutcome(verdict, result, problems: driver.problems)
        }
    }

    private func reportOutcome(
        _ verdict: MembershipWatch.Verdict,
        _ result: String,
        problems: [String]
    ) throws {
        let causes = problems.isEmpty ? "" : " (\(problems.joined(separator: "; ")))"
        switch verdict {
        case .checkAgain: break
        case .done: printOutput("done: \(result)")
        case .begun: printOutput("begun; 'holdfast members list' shows the progress")
        case .partlyBegun:
            reportError("not all groups have accepted the change\(causes); run this command again")
            throw ExitCode(75)
        case .needsCommand:
            reportError(
                "the change does not finish automatically: the new node must catch up before the "
                    + "next step; run this command again without --no-wait"
            )
            throw ExitCode(75)
        case .refused(let group, let text):
            reportError("group \(group): \(text)")
            throw ExitCode(1)
        case .notBegun:
            reportError(
                "no group has accepted the change\(causes); check 'holdfast status', then run "
                    + "this again"
            )
            throw ExitCode(1)
        case .stuck:
            reportError(
                "no progress for a minute\(causes); check 'holdfast status', then run this "
                    + "command again"
            )
            throw ExitCode(75)
        }
    }
}

/// One line that is updated in place on a terminal; elsewhere each change is a new line.
private struct ProgressLine {
    private let isTerminal = isatty(STDERR_FILENO) == 1
    private var shown = ""

    mutating func show(_ text: String) {
        guard text != shown else { return }
        write(isTerminal ? "\r\u{1b}[K" + text : text + "\n")
        shown = text
    }

    mutating func end() {
        if isTerminal, !shown.isEmpty { write("\n") }
        shown = ""
    }

    private func write(_ text: String) {
        let bytes = Array(text.utf8)
        // If standard error is closed, the failure cannot be reported.
        _ = bytes.withUnsafeBytes { Glibc.write(STDERR_FILENO, $0.baseAddress, $0.count) }
    }
}
