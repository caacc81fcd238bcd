// Runs `holdfast members` and `holdfast rebalance`, without a clock or connections. In each round
// the caller passes a view of the cluster to `begin`, sends the commands, and passes the replies to
// `end`. With `replicas`, a change has up to three stages:
//
//     the new node joins group 0  ->  the groups move  ->  the old node leaves group 0
//
// The stage follows from each view, so a procedure goes on from whatever an interruption, a failure
// or another command has left. It is done only when one view shows the whole result as committed.

package import ClusterConfig
package import ClusterStatus
package import HoldfastWire
package import RaftCore

package struct Procedure {
    package enum Goal: Hashable, Sendable {
        case members(MembershipGoal, isForced: Bool)
        case rebalance(draining: Set<NodeID>)
    }

    package struct Command: Hashable, Sendable {
        package let group: Int
        package let leader: NodeConfiguration
        package let arguments: [String]
    }

    package enum Ending: Hashable, Sendable {
        case done
        /// The groups finish the change by themselves.
        case begun
        case refused(String)
        /// The arguments do not fit this cluster.
        case misused(String)
        /// Another run may finish it.
        case unfinished(String)
    }

    private enum Stage { case allGroups, joining, moving, leaving }

    /// The argument by which the operator has named the node that leaves.
    package var oldName: String?
    /// The plan that is being executed.
    package private(set) var rebalance: Rebalance?
    /// The progress of the groups that the current stage concerns.
    package private(set) var progress: [GroupProgress] = []

    private let goal: Goal
    private let configuration: ClusterConfiguration
    private let limit: MembershipWatch.Limit
    private let options: String
    private var stage: Stage?
    private var stageBegan: ContinuousClock.Instant
    private var watch: MembershipWatch
    private var commits = CommitWatch()
    private var ending: Ending?
    private var hasJoined = false
    /// How often a leader has accepted each command.
    private var accepted: [[String]: Int] = [:]

    /// An election or a transfer hides a leader for a moment.
    private static let leaderPatience = Duration.seconds(3)
    /// A step can be lost with its leader, but hardly twice.
    private static let acceptedMax = 3
    /// Refusals that can mean that the group has changed since its report.
    private static let passing = ["NOTLEADER", "INPROGRESS", "UNKNOWNMEMBER", "UNAVAILABLE"]

    /// `options` are appended to the commands that a message suggests.
    package init(
        _ goal: Goal,
        _ configuration: ClusterConfiguration,
        limit: MembershipWatch.Limit,
        options: String = "",
        at now: ContinuousClock.Instant
    ) {
        self.goal = goal
        self.configuration = configuration
        self.limit = limit
        self.options = options
        stageBegan = now
        watch = MembershipWatch(limit, at: now)
    }

    /// Returns the nodes that the next view can do without: a lost node delays every question.
    package func dispensable(in view: MembershipView) -> [NodeID: ProbeError] {
        guard let needed = rebalance?.voters, view.leaderless.isEmpty else { return [:] }
        return view.problems.filter { !needed.contains($0.key) }
    }

    // MARK: Commands

    package mutating func begin(_ view: MembershipView, at now: ContinuousClock.Instant)
        -> [Command]
    {
        let actions = actions(view, now)
        var commands: [Command] = []
        progress = zip(actions, view.groups).map { action, group in
            guard let action, let group, let leader = view.node(NodeID(group.leader)) else {
                return .noLeader
            }
            let isCommitted = commits.record(group, isSettled: action == .settled, view)
            switch action {
            case .settled: return isCommitted ? .done : .waiting(nil)
            case .waiting(let member): return .waiting(member)
            case .refused(let text): return .refused(text)
            case .command(let words):
                commands.append(
                    Command(
                        group: group.group,
                        leader: leader,
                        arguments: ["HOLDFAST", "MEMBERS"] + words
                    )
                )
                // Until its reply. After a lost one, the next view shows what has happened.
                return .noLeader
            }
        }
        return commands
    }

    private mutating func actions(_ view: MembershipView, _ now: ContinuousClock.Instant)
        -> [GroupAction?]
    {
        if view.reports.isEmpty,
            let denial = view.problems.values.filter(\.isDenial).map(\.description).min()
        {
            return stop(.refused(denial))
        }
        switch goal {
        case .rebalance(let draining): return move(draining: draining, view, now)
        case .members(let change, let isForced):
            guard !view.leaderless.elementsEqual(view.groups.indices) else {
                return view.groups.map { _ in nil }
            }
            if let text = change.old.flatMap({ reasonAmbiguous($0, view) }) {
                return stop(.misused(text))
            }
            let driver = { [options] in
                MembershipDriver(goal: $0, isForced: isForced, options: options)
            }
            guard view.isPlaced else { return changeAll(driver(change), view, now) }
            if let old = change.old, let text = driver(change).reasonUnknown(old, view) {
                return stop(.misused(text))
            }
            if change.old != nil, case .checks = limit {
                return stop(
                    .misused(
                        "--no-wait cannot be used with 'replicas': this command moves the groups"
                    )
                )
            }
            if let new = change.new, !hasJoined || view.hasLeft(new.id) {
                // Only a committed member can have got a vote.
                if change.old == nil, view.groups[0]?[new.id]?.role == .voter { return stop(.done) }
                enter(.joining, now)
                return [view.groups[0].map { driver(.learner(new)).next($0, view) }]
            }
            guard let old = change.old else { return stop(.done) }
            // A leader that has left group 0 would never learn of this removal.
            let isLedByMembers = !view.groups.dropFirst().contains {
                $0.map { view.hasLeft(NodeID($0.leader)) } == true
            }
            guard rebalance == nil, view.groups(needing: old).isEmpty, isLedByMembers else {
                return move(draining: [old], view, now)
            }
            enter(.leaving, now)
            return leave(old, driver(.absent(old)), view)
        }
    }

    /// An older member with the same name is more likely meant than the configured node.
    private func reasonAmbiguous(_ id: NodeID, _ view: MembershipView) -> String? {
        guard let oldName, let older = NodeArgument.namesakes(oldName, among: view.nodes).first,
            older < id, configuration.node(id) != nil
        else { return nil }
        return "nothing was done: '\(oldName)' names two nodes. Write --node id:\(older.rawValue) "
            + "for the older member, or --node id:\(id.rawValue) for the configured one"
    }

    private mutating func changeAll(
        _ driver: MembershipDriver,
        _ view: MembershipView,
        _ now: ContinuousClock.Instant
    )
        -> [GroupAction?]
    {
        if case .voter(let new) = driver.goal, view.roles(of: new.id).isEmpty,
            let replicas = configuration.replicas,
            view.groups.contains(where: { $0?.members.count ?? 0 >= replicas })
        {
            return stop(
                .refused(
                    "nothing was done: the configuration has 'replicas', but every node still "
                        + "holds every group. First run: holdfast rebalance\(options)"
                )
            )
        }
        enter(.allGroups, now)
        return view.groups.map { $0.map { driver.next($0, view) } }
    }

    private mutating func move(
        draining: Set<NodeID>,
        _ view: MembershipView,
        _ now: ContinuousClock.Instant
    )
        -> [GroupAction?]
    {
        enter(.moving, now)
        if rebalance == nil {
            do {
                rebalance = try Rebalance(configuration, draining: draining, view, options: options)
            } catch {
                let mayPass = !view.leaderless.isEmpty && !view.reports.isEmpty
                guard mayPass, now < stageBegan + Self.leaderPatience else {
                    let joined = hasJoined ? "the new node stays a member, but " : ""
                    return stop(.refused("\(joined)nothing was moved: \(error)"))
                }
            }
        }
        guard let rebalance else { return view.groups.map { _ in .waiting(nil) } }
        if let gone = rebalance.voters.sorted().first(where: view.hasLeft) {
            return stop(
                .unfinished("\(view.name(of: gone)) was removed meanwhile; run this command again")
            )
        }
        return rebalance.actions(view)
    }

    private func leave(_ old: NodeID, _ driver: MembershipDriver, _ view: MembershipView)
        -> [GroupAction?]
    {
        view.groups.map { group in
            guard let group else { return nil }
            guard group.group > 0 else {
                return view.leaderless.isEmpty ? driver.next(group, view) : .waiting(nil)
            }
            // Until its leader knows of the removal, another command can give the group back.
            return view.reports[NodeID(group.leader)]?[0][old] == nil ? .settled : .waiting(nil)
        }
    }

    private mutating func enter(_ next: Stage, _ now: ContinuousClock.Instant) {
        guard stage != next else { return }
        stage = next
        stageBegan = now
        watch = MembershipWatch(limit, at: now)
        commits = CommitWatch()
    }

    private mutating func stop(_ ending: Ending) -> [GroupAction?] {
        self.ending = ending
        return []
    }

    // MARK: Replies

    /// Takes the replies that have come. Returns `nil` if there is another round.
    package mutating func end(
        _ view: MembershipView,
        replies: [(Command, RESPValue)],
        at now: ContinuousClock.Instant
    )
        -> Ending?
    {
        for (command, reply) in replies { record(reply, to: command, now) }
        if let ending { return ending }
        if case .members(let change, _) = goal, stage == .allGroups {
            for case let group? in view.groups
            where MembershipDriver(goal: change).needsLaterCommand(group) {
                guard case .waiting(let member) = progress[group.group] else { continue }
                progress[group.group] = .needsCommand(member)
            }
        }
        var causes: String {
            let refusal = replies.compactMap(\.1.asError?.text).prefix(1)
            let obstacles = rebalance?.obstacles(view) ?? []
            let parts = view.namedProblems + obstacles + refusal + [progress.summary]
            return parts.joined(separator: "; ")
        }
        let advice = "check 'holdfast status', then run this command again"
        switch watch.record(progress, at: now) {
        case .checkAgain: return nil
        case .done: return finishStage()
        case .begun: return .begun
        case .refused(let group, let text): return .refused("group \(group): \(text)")
        case .partlyBegun:
            return .unfinished(
                "not all groups have accepted the change (\(causes)); run this command again"
            )
        case .needsCommand:
            return .unfinished(
                "the change does not finish automatically: the new node must catch up before the "
                    + "next step; run this command again without --no-wait"
            )
        case .notBegun where accepted.isEmpty && stage != .moving:
            return .refused("no group has accepted the change (\(causes)); \(advice)")
        case .notBegun, .stuck:
            return .unfinished("no progress for a minute (\(causes)); \(advice)")
        }
    }

    private mutating func record(
        _ reply: RESPValue,
        to command: Command,
        _ now: ContinuousClock.Instant
    ) {
        guard let error = reply.asError else {
            progress[command.group] = .waiting(nil)
            // The group's next learner begins at zero.
            if stage == .moving { watch = MembershipWatch(limit, at: now) }
            accepted[command.arguments, default: 0] += 1
            guard accepted[command.arguments] == Self.acceptedMax else { return }
            return ending = .unfinished(
                "another command keeps undoing the changes of group \(command.group); when no "
                    + "other one runs, run this command again"
            )
        }
        progress[command.group] =
            switch error.code {
            case _ where Self.passing.contains(error.code): .notBegun
            case "NOQUORUM" where stage == .moving: .notBegun
            // The change has advanced since the view.
            case "ALREADYVOTER": .waiting(nil)
            // The learner has fallen behind since the view.
            case "NOTCAUGHTUP": .needsCommand(nil)
            default: .refused(error.text)
            }
    }

    private var isLastStage: Bool {
        guard case .members(let change, _) = goal, change.old != nil else { return true }
        return stage == .allGroups || stage == .leaving
    }

    private mutating func finishStage() -> Ending? {
        guard !isLastStage else { return .done }
        if stage == .joining { hasJoined = true }
        rebalance = nil
        stage = nil
        progress = []
        return nil
    }
}
