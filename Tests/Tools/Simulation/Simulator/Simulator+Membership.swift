// Simulates an operator who adds, promotes, replaces and removes nodes while other faults continue.
// The operator asks the current leader for one change at a time, and retries lost requests.

import RaftCore
import Replica
import Routing

struct OperatorState {
    var random: Stream
    /// The number of changes that the membership fault has requested.
    var pendingChanges = 0
    var lastToken: UInt64 = 0
    /// Where the group should move, and whether the nodes that lose their votes stay as learners.
    var plan: (group: GroupPlan, keepsLearners: Bool)?

    init(seed: UInt64) { random = Stream(seed: seed, .membership) }
}

extension Simulator {
    func requestChange() { operatorState.pendingChanges += 1 }

    /// Called regularly: replaces lost nodes, and makes requested changes.
    func administer() {
        guard phase < .settled else { return }
        let pause = operatorState.random.between(200 * Time.millisecond...Time.second)
        queue.schedule(.administer, at: now + (options.movesReplicas ? pause / 8 : pause))
        if options.movesReplicas { sendNotices() }
        guard phase == .safety, options.faults.membership != nil || hasLostNode else { return }
        let leaders = nodes.filter { $0.process?.replica.isLeader == true }
        guard let leader = leaders.last,
            let change = options.movesReplicas
                ? nextMove(of: leader) : nextChange(leader.membership),
            isSafe(change, leader.membership)
        else { return }
        if case .add(let id, _, _) = change { addIfNew(id) }
        operatorState.lastToken += 1
        let token = ChangeToken(rawValue: operatorState.lastToken)
        deliver(.change(change, token), to: leader.number, leader.epoch)
    }

    /// Whether a majority of the voters would have intact disks after the change. A disk with
    /// undetected damage is not intact, because the group could not recover from it either.
    private func isSafe(_ change: MembershipChange, _ membership: Membership) -> Bool {
        var leaving: NodeID?
        var newVoter: NodeID?
        switch change {
        case .remove(let id): leaving = id
        case .add(let id, _, .whenCaughtUp(let replaced)): (newVoter, leaving) = (id, replaced)
        case .promote(let id): newVoter = id
        case .add, .place: break
        }
        var voters =
            if case .place(let wanted) = change { wanted.voters } else { membership.voters }
        voters.removeAll { $0 == leaving || $0 == newVoter }
        if let newVoter { voters.append(newVoter) }
        // A node that has not been started yet has nothing to lose.
        let intact = voters.count { voter in
            let index = Int(voter.rawValue) - 1
            return index >= nodes.count || nodes[index].isIntact
        }
        // The group never removes its last voter.
        return voters.isEmpty || intact * 2 > voters.count
    }

    private var hasLostNode: Bool { nodes.contains(where: \.isLost) }

    /// Returns the next change to request. Replacing a lost node takes priority over random
    /// changes.
    private func nextChange(_ membership: Membership) -> MembershipChange? {
        if membership.isJoint { return nil }
        let lost = membership.members.first { nodes[Int($0.id.rawValue) - 1].isLost }
        let isJoining = membership.members.contains { $0.role == .joining }
        if let lost {
            if lost.role.isLearner { return .remove(lost.id) }
            if isJoining { return nil }
            return newMember(membership, replacing: lost.id)
        }
        guard operatorState.pendingChanges > 0 else { return nil }
        operatorState.pendingChanges -= 1
        return drawChange(membership)
    }

    private func drawChange(_ membership: Membership) -> MembershipChange? {
        let voters = membership.members.filter { !$0.role.isLearner }
        let learners = membership.members.filter { $0.role == .learner }
        switch operatorState.random.below(6) {
        case 0, 1:
            guard voters.count < 7 else { return .remove(operatorState.random.pick(voters).id) }
            return newMember(membership, replacing: nil)
        case 2:
            let replaced = operatorState.random.pick(voters).id
            return newMember(membership, replacing: replaced)
        case 3:
            guard !learners.isEmpty else { return nil }
            return .promote(operatorState.random.pick(learners).id)
        default:
            let leaving = operatorState.random.pick(membership.members)
            // Small groups are allowed, but rare.
            let isLarge = leaving.role.isLearner || voters.count > 3
            guard isLarge || operatorState.random.chance(permille: 150) else { return nil }
            return .remove(leaving.id)
        }
    }

    /// Returns a change that adds a member. Reuses the id from an earlier failed addition, if any.
    private func newMember(_ membership: Membership, replacing: NodeID?) -> MembershipChange? {
        let unusedNode = nodes.first { node in
            !node.isLost && node.id > membership.highestID && !node.wasMember
        }
        guard unusedNode != nil || nodes.count < Network.nodesMax - 1 else { return nil }
        let id = unusedNode?.id ?? NodeID(UInt64(nodes.count + 1))
        let isManual = replacing == nil && operatorState.random.chance(permille: 300)
        return .add(
            id,
            contact: Array("node-\(id.rawValue)".utf8),
            promotion: isManual ? .onRequest : .whenCaughtUp(replacing: replacing)
        )
    }

    func addIfNew(_ id: NodeID) {
        guard Int(id.rawValue) > nodes.count else { return }
        // A new node knows no peer incarnations, so it could not detect an old id on a new disk.
        for node in nodes where node.isWipedWithOldID { retire(node) }
        addNode(id, membership: .none)
        queue.schedule(
            .start(Int(id.rawValue), epoch: 0),
            at: now + operatorState.random.between(Time.millisecond...2 * Time.second)
        )
    }

    func handleChangeAnswer(_ token: ChangeToken, _ answer: ChangeAnswer, _ node: SimNode) {
        switch answer {
        case .begun(let position):
            counts[.changesBegun] += 1
            logTrace("\(node.number) begins change \(token.rawValue) at \(position.text)")
        case .refused(let refusal):
            counts[.changesRefused] += 1
            logTrace("\(node.number) refuses change \(token.rawValue): \(refusal)")
        }
    }

    /// Starts a node on an empty disk under its old id.
    func startWiped(_ node: SimNode) {
        node.status = .down
        node.isWipedWithOldID = true
        logTrace("\(node.number) returns with an empty disk")
        start(node)
    }

    private func retire(_ node: SimNode) {
        crash(node, restartAfter: nil)
        node.status = .lost
    }
}
