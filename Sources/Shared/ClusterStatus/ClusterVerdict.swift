// Derives from the nodes' reports whether the cluster serves, and how many more nodes it can lose.
// Also derives the figures that are known only while groups have leaders.

/// The state of a cluster in one line, for the dashboard and `holdfast top`.
package struct ClusterVerdict: Sendable {
    package enum Level: String, Sendable {
        /// All requests are served, and no node needs attention.
        case ok
        /// All groups serve, but a node or an application needs attention.
        case warning
        /// Some requests fail, or may fail.
        case partial
        /// No request is served, as far as the nodes that answer know.
        case down
    }

    /// Something that needs attention.
    package struct Reason: Sendable {
        package enum Cause: Equatable, Sendable {
            case node(id: UInt64)
            case members, memory, clocks, upgrade, outdated
        }

        package let cause: Cause
        package let text: String
    }

    package let level: Level
    package let text: String
    package let reasons: [Reason]
    /// How many more nodes may fail; negative if a group has lost its majority.
    package let spareNodes: Int

    package init(_ status: ClusterStatus) {
        func reasons(_ cause: Reason.Cause, _ texts: [String?]) -> [Reason] {
            texts.compactMap { text in text.map { Reason(cause: cause, text: $0) } }
        }
        let groups = (0..<status.groupCount).map { GroupHealth($0, status) }
        let members = status.nodes.filter { node in groups.contains { $0.mayInclude(node) } }
        let unasked = status.unaskedMembers.map {
            "node \($0): is a member, but its address is unknown"
        }
        let faults =
            reasons(.outdated, status.outdatedNodes)
            + members.flatMap { reasons(.node(id: $0.id), [Self.problem(of: $0, groups)]) }
            + reasons(.members, unasked + status.unfinishedChanges)
        let warnings =
            reasons(.memory, status.memoryWarnings) + reasons(.clocks, status.clockWarnings)
        self.reasons = faults + warnings + reasons(.upgrade, [status.unfinishedUpgrade])
        spareNodes = groups.map(\.spareVoters).min() ?? 0
        let judged: (level: Level, text: String) =
            status.silence.map { (.down, "Unknown: \($0)") }
            ?? Self.judge(groups, isFlawless: faults.isEmpty, isPlaced: status.isPlaced)
        text = judged.text
        // An upgrade leaves the level `ok`, for which a script may wait before it finalizes.
        level = judged.level == .ok && !warnings.isEmpty ? .warning : judged.level
    }

    private static func judge(_ groups: [GroupHealth], isFlawless: Bool, isPlaced: Bool) -> (
        Level, String
    ) {
        let stopped = groups.filter { !$0.isServing }
        let hasMajority = stopped.allSatisfy(\.hasMajority)
        if stopped.count == groups.count {
            let reason = hasMajority ? "a majority is up, but has no leader" : "no majority"
            return (.down, "Not serving: \(reason)")
        }
        if !stopped.isEmpty {
            let verb = stopped.count == 1 ? "has" : "have"
            let lack = hasMajority ? "no leader" : "no majority"
            let share = "\(stopped.count) of \(groups.count) shard groups"
            return (.partial, "Partly serving: \(share) \(verb) \(lack)")
        }
        // Nodes notice the loss of a leader or a majority only after a timeout. Or they work, and
        // just this question has not reached them in time.
        guard groups.allSatisfy(\.hasMajority) else {
            return (.partial, "Uncertain: all shard groups have leaders, but no majority answers")
        }
        if groups.contains(where: \.refusesData) {
            return (
                .partial,
                "Partly serving: a \(isPlaced ? "node" : "leader") is out of space, and refuses "
                    + "logins"
            )
        }
        let spare = groups.map(\.spareVoters).min() ?? 0
        let more = isFlawless ? "" : "more "
        let margin =
            switch spare {
            case ...0: "one \(more)failure \(isPlaced ? "can stop a part of" : "stops") it"
            case 1: "it survives one \(more)failure"
            default: "it survives \(spare) \(more)failures"
            }
        return (isFlawless ? .ok : .warning, "Serving; \(margin)")
    }

    private static func problem(of node: NodeReport, _ groups: [GroupHealth]) -> String? {
        guard node.condition == "up" else { return "\(node.name): \(node.condition)" }
        let lost = groups.count { $0.isServing && $0.mayInclude(node) && !$0.knowsLeader(node) }
        return lost == 0 ? nil : "\(node.name): has no contact with the leader of \(lost) groups"
    }
}

/// What the reports show of one group.
private struct GroupHealth {
    private let number: Int
    private let nodes: [NodeReport]
    private let endsOfBadLinks: [UInt64]
    private let leader: NodeReport?
    private let view: NodeReport.Group?

    init(_ number: Int, _ status: ClusterStatus) {
        self.number = number
        nodes = status.nodes.filter { $0.problem == nil && number < $0.groups.count }
        endsOfBadLinks = status.endsOfBadLinks()
        leader = status.leader(of: number)
        view = status.view(of: number)
    }

    /// Whether the node is a member, or the members are unknown.
    func mayInclude(_ node: NodeReport) -> Bool { view?.members.contains(node.id) ?? true }

    func knowsLeader(_ node: NodeReport) -> Bool {
        number < node.groups.count && node.groups[number].leader != 0
    }

    /// Whether a majority of the voters answers.
    var hasMajority: Bool { spare(among: nodes) >= 0 }

    /// Whether the group has a leader. One that is too busy to answer counts if a voter follows it.
    var isServing: Bool {
        leader != nil || working.contains { node in voterSets.contains { $0.contains(node.id) } }
    }

    /// How many more voters may fail.
    var spareVoters: Int { spare(among: working.filter { !endsOfBadLinks.contains($0.id) }) }

    /// The nodes that know the leader, and can vote and store entries.
    private var working: [NodeReport] {
        nodes.filter { knowsLeader($0) && $0.isCopy && $0.refusedBy.isEmpty }
    }

    private var voterSets: [[UInt64]] { view?.voterSets ?? [] }

    var refusesData: Bool {
        guard let leader else { return false }
        let voters = nodes.filter { leader.isPlaced && voterSets.joined().contains($0.id) }
        return (voters + [leader]).contains(where: \.isMemoryFull)
            || [.low, .full].contains(leader.disk) || leader.storageFaults.contains(.lostLog)
    }

    /// Returns by how many voters `candidates` exceed a majority; negative if they are too few.
    private func spare(among candidates: [NodeReport]) -> Int {
        let margins = voterSets.map { voters in
            candidates.count { voters.contains($0.id) } - (voters.count / 2 + 1)
        }
        return margins.min() ?? -1
    }
}

extension ClusterStatus {
    /// What to report if no node answers: the cluster may well serve.
    package var silence: String? {
        guard nodes.allSatisfy({ $0.problem != nil }) else { return nil }
        return "no node answers (if they run at other addresses, name one with --node)"
    }

    /// What needs attention, although no node is at fault.
    package var warnings: [String] {
        memoryWarnings + clockWarnings + [unfinishedUpgrade].compactMap(\.self)
    }

    /// What the operator should know, although it needs no action.
    package var notes: [String] {
        pendingUpgrade.flatMap { $0.seconds == nil ? nil : ["\($0)"] } ?? []
    }

    fileprivate var memoryWarnings: [String] {
        nodes.filter(\.isMember).flatMap { node in
            node.memoryWarnings.map { "\(node.name): \($0.text)" }
        } + fullShares
    }

    package var clockWarnings: [String] {
        // After a pause, a node's reports of the other clocks are a few seconds old.
        let secondsMin = 10
        let members = nodes.filter(\.isMember)
        var warnings = members.filter { $0.clockOffsetSeconds.magnitude >= secondsMin }.map {
            let side = $0.clockOffsetSeconds > 0 ? "ahead of" : "behind"
            return
                "\($0.name): its clock is \($0.clockOffsetSeconds.magnitude) s \(side) "
                + "the others: correct it"
        }
        let error = members.map { max($0.loggedSecondsAhead, $0.loggedSecondsBehind) }.max() ?? 0
        if error >= secondsMin {
            warnings.append(
                "the cluster's dates are wrong by \(error) s until its upgrade is finished: run "
                    + "'holdfast upgrade finalize'"
            )
        }
        if let apart = members.map(\.clockDisputeSeconds).max(), apart >= secondsMin {
            warnings.append(
                "the machines' clocks disagree by \(apart) s, and no majority decides: check each"
            )
        }
        return warnings
    }

    /// Begins at 90 %, as the alert does: a write is refused before the share reaches 100 %.
    package var fullShares: [String] {
        let current = nodes.filter { $0.isMember && !$0.isAwaitingUsers }
        let shares = Dictionary(current.flatMap(\.usedShares), uniquingKeysWith: max)
        return shares.filter { $0.value >= 90 }.sorted { $0.key < $1.key }.map {
            "application \($0.key) uses \($0.value) % of its --max-memory; when full, logins fail"
        }
    }

    /// What to report while the level does not rise by itself.
    fileprivate var unfinishedUpgrade: String? {
        pendingUpgrade.flatMap { $0.seconds == nil ? "\($0)" : nil }
    }

    /// Whether any group has a leader. If none has, the lag of the nodes is unknown.
    package var hasAnyLeader: Bool { (0..<groupCount).contains { leader(of: $0) != nil } }
    package var hasAllLeaders: Bool { (0..<groupCount).allSatisfy { leader(of: $0) != nil } }

    /// The sessions of the cluster; `nil` if a group has no leader. A follower's count is no
    /// substitute: after a restart it has applied nothing until a leader reports the commit index.
    package var sessions: Int? {
        guard hasAllLeaders else { return nil }
        return nodes.reduce(0) { $0 &+ (sessions(ledBy: $1) ?? 0) }
    }

    /// Returns the sessions of the groups that `node` leads; `nil` if it leads none. A deposed
    /// leader that has not noticed it yet leads nothing.
    package func sessions(ledBy node: NodeReport) -> Int? {
        let led = (0..<min(groupCount, node.groups.count)).filter { leader(of: $0)?.id == node.id }
        return led.isEmpty ? nil : led.reduce(0) { $0 &+ node.groups[$1].sessions }
    }
}
