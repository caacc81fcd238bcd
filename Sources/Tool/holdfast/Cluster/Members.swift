// Implements `holdfast members`: lists and changes the members of a running cluster.

import ArgumentParser
import ClusterConfig
import ClusterStatus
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

    @OptionGroup var options: ChangeOptions

    @Option(help: "The node's name in the configuration.")
    var node: String

    @Flag(help: "The node receives the data but does not vote. No effect with 'replicas'.")
    var learner = false

    func run() async throws {
        let change = MemberChange(options)
        let added = try change.find(node)
        let result = "\(node) is a \(learner ? "learner" : "voter")"
        try await change.apply(learner ? .learner(added) : .voter(added), result)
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

    @OptionGroup var options: ChangeOptions

    @Option(help: "The node's name in the configuration, or its id; also name:NAME or id:ID.")
    var node: String

    func run() async throws {
        let change = MemberChange(options)
        let id = try await change.findID(node)
        try await change.apply(.absent(id), oldName: node, "\(node) is not a member")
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

    @OptionGroup var options: ChangeOptions

    @Option(help: "The old node's name in the configuration, or its id; also name:NAME or id:ID.")
    var node: String

    @Option(help: "The new node's name in the configuration.")
    var by: String

    func run() async throws {
        let change = MemberChange(options)
        var old = try await change.findID(node)
        let new = try change.find(by)
        if old == new.id { old = try await change.findPredecessor(of: new) }
        let result = "\(by) is a voter instead of \(node == by ? "node \(old.rawValue)" : node)"
        try await change.apply(.replaced(old, by: new), oldName: node, result)
    }
}

/// The options shared by all membership changes.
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
}

/// Finds the nodes of a membership change, and runs it.
private struct MemberChange {
    let options: ChangeOptions
    let configuration: ClusterConfiguration
    let known: KnownCluster

    init(_ options: ChangeOptions) {
        (self.options, configuration) = (options, options.cluster.load())
        known = options.connection.cluster(of: configuration)
    }

    func find(_ name: String) throws -> NodeConfiguration {
        if let node = configuration.node(named: name) { return node }
        throw FatalReason.usage(
            "the configuration has no node '\(name)'; its nodes are \(configuration.nodes.names)"
        )
    }

    /// Returns the id of the node that `text` means. Throws if it means none, or two.
    func findID(_ text: String) async throws -> NodeID {
        // The configuration may lack members, so any id may be in use until all leaders answer.
        var argument = NodeArgument(text, among: configuration.nodes, highestID: .max)
        if case .ambiguous = argument {
            await known.requireAccess()
            let view = await MembershipView.fetch(known)
            if view.leaderless.isEmpty {
                argument = NodeArgument(text, among: configuration.nodes, highestID: view.highestID)
            }
        }
        switch argument {
        case .node(let id): return id
        // `find` reports the unknown name.
        case .unknown: return try find(text).id
        case .ambiguous(let message): throw FatalReason.usage(message)
        }
    }

    /// Returns the id of the member that has the node's name and another id. Throws unless there is
    /// exactly one.
    func findPredecessor(of node: NodeConfiguration) async throws -> NodeID {
        await known.requireAccess()
        let view = await MembershipView.fetch(known)
        let members = view.members
        guard !members.isEmpty else {
            throw CommandFailure("nothing was done: no member answers\(view.causes)")
        }
        let ids = Set(members.filter { $0.node?.name == node.name && $0.id != node.id }.map(\.id))
        if ids.count == 1, let id = ids.first { return id }
        throw FatalReason.usage(
            "a node cannot replace itself; the new node needs a new id. If it has one, see "
                + "'holdfast members list': the replacement is done, or needs --node id:OLD-ID"
        )
    }

    /// `result` is the message for success, if every node holds every group.
    func apply(_ goal: MembershipGoal, oldName: String? = nil, _ result: String) async throws {
        let problems = await known.requireAccess().nodes.map(\.problem)
        if let first = problems.first ?? nil, problems.allSatisfy({ $0?.cause == .distrust }) {
            throw CommandFailure(
                "nothing was done: \(first). Without the keys, pass --ca and --user"
            )
        }
        var run = ProcedureRun(
            .members(goal, isForced: options.force),
            configuration,
            known,
            waits: options.wait,
            oldName: oldName,
            options: options.connection.words(with: options.cluster)
        )
        let nodes =
            known.nodes.contains { $0.id == goal.old } || goal.old == nil
            ? known.nodes : await known.withAllMembers().nodes
        let view = try await run.untilDone { printOutput($0.lines) }
        // If another node answers at the old one's address, that has stopped.
        if options.wait, let old = nodes.first(where: { $0.id == goal.old }),
            !view.nodes.contains(where: {
                $0.id != old.id && view.isAnswering($0.id)
                    && ($0.host, $0.clusterPort) == (old.host, old.clusterPort)
            })
        {
            await waitUntilRemovalIsKnown(at: old)
        }
        guard view.isPlaced else {
            let scope = goal.new == nil ? "any of the" : "all"
            return printOutput("done: \(result) in \(scope) \(known.groupCount) groups")
        }
        if case .learner = goal {
            printOutput("note: --learner has no effect with 'replicas': a rebalance gives it votes")
        }
        let advice = goal.old == nil ? "; 'holdfast rebalance' moves groups to it" : ""
        if let new = goal.new { printOutput("done: \(new.name) is a member\(advice)") }
        if let old = goal.old { printOutput("done: node \(old.rawValue) is not a member") }
    }

    /// Until a node notices its removal, it accepts clients whose requests stall or fail.
    private func waitUntilRemovalIsKnown(at node: NodeConfiguration) async {
        var isAnnounced = false
        let report = await poll(for: .seconds(30), every: .milliseconds(250)) {
            try? await known.identify(node)
        } until: { report in
            guard let report, !report.hasLeft else { return true }
            if !isAnnounced { reportError("waiting until \(node.name) stops serving") }
            isAnnounced = true
            return false
        }
        guard report?.hasLeft != true else { return }
        reportError(
            "warning: \(node.name) (id \(node.number)) has not confirmed its removal. If it still "
                + "runs, stop it: until it notices, clients may go on choosing it"
        )
    }
}
