// Detects and repairs the loss of log entries that a node has acknowledged. See "Protocol-Aware
// Recovery for Consensus-Based Storage" (Alagappan et al., FAST 2018).
//
// Log repair (a known loss)
//
// The node's term and vote are stored separately from its log and are intact; otherwise it would
// have to rejoin as a new node. A repairing node neither votes nor campaigns, but stores and
// acknowledges entries like any other follower:
//
//   1. It asks the leader for the leader's last index, the target.
//   2. It replicates the leader's log until its disk has the entries up to the target.
//   3. The repair is complete, and the node votes again.
//
// Why this is enough: let e be an entry that the node had acknowledged in term t. The leader that
// responds has a term of at least t, because the node remembers its term.
//
//   - If the leader's term is t, the leader already had e when it received the request.
//   - If its term is later and e is or will be committed, it has e by Leader Completeness (Raft
//     figure 3): every majority that has elected a leader since contains a voter that has e. This
//     holds because repairing nodes do not vote.
//
// Loss check (an unknown loss)
//
// A node can also lose entries without knowing it: an outdated disk copy was restored, or a disk
// lost data after a completed sync. So a follower asks each new leader for the match index that the
// leader has recorded, and starts a repair if entries are missing.
//
// The check makes most such losses harmless, but not all. If no leader remembers the
// acknowledgements, the loss goes undetected. And the node may also have forgotten terms, in which
// case the argument above does not apply. `Distrust.swift` covers the copies that the driver
// detects.
//
// Both kinds of request carry a token that differs after a restart. A response to an earlier
// process is ignored, because it may predate the latest loss.

/// The loss check of a node that is not repairing.
package struct LossCheck: Hashable, Sendable {
    /// Identifies this process's request. Equal to the configured seed.
    let token: UInt64
    /// Whether the term's leader has responded.
    var isAnswered = false
    /// Ticks until the request is repeated.
    var ticksLeft = 0
}

package struct LogRepair: Hashable, Sendable {
    /// Identifies this process's request.
    let token: UInt64
    /// The current leader's last index when it responded.
    var target: LogIndex?
    /// Ticks until the request is repeated.
    var ticksLeft = 0
}

extension RaftNode {
    /// Whether this node may lack entries that it has acknowledged: then it does not vote.
    package var isRepairing: Bool { repair != nil || distrust != nil }

    /// Forgets how far the log matched the previous leader's, and restarts the repair or loss check
    /// for the new term.
    mutating func resetLeaderMatch() {
        agreed = commit
        repair?.target = nil
        repair?.ticksLeft = 0
        lossCheck?.isAnswered = false
        lossCheck?.ticksLeft = 0
    }

    /// Records that this log matches the leader's up to `index`.
    mutating func recordLeaderMatch(through index: LogIndex) { agreed = max(agreed, index) }

    /// The highest index that a heartbeat may commit. During a repair, and until the loss check
    /// completes, this is `agreed`, the last index known to match the leader's log: later entries
    /// may be stale entries from an outdated disk copy.
    var heartbeatCommitLimit: LogIndex {
        if let lossCheck, lossCheck.isAnswered { return log.last.index }
        return agreed
    }

    // MARK: Loss check

    /// Sends the loss check until the leader responds. Called each tick.
    mutating func checkForLoss(_ effects: inout Effects) {
        guard var check = lossCheck, !check.isAnswered, role == .follower, let leader else {
            return
        }
        check.ticksLeft -= 1
        if check.ticksLeft <= 0 {
            check.ticksLeft = configuration.electionTicks
            let request = LossCheckRequest(token: check.token)
            effects.send.append(envelope(to: leader, .lossCheckRequest(request)))
        }
        lossCheck = check
    }

    /// Responds to a loss check, as the leader. Leaves the follower's progress unchanged, because
    /// the response may be lost. A follower that detects a loss reports it in a repair request.
    mutating func answerLossCheck(
        _ request: LossCheckRequest,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let index = markActive(follower) else { return }
        let match = leaderState.progress[index].match
        let acknowledged = LogPosition(term: log.term(at: match) ?? .zero, index: match)
        let response = LossCheckResponse(token: request.token, acknowledged: acknowledged)
        effects.send.append(envelope(to: follower, .lossCheckResponse(response)))
    }

    /// Starts a repair if this node's disk lacks the entry that the leader reports as acknowledged.
    /// Only entries that an earlier process acknowledged can be missing.
    mutating func handleLossCheckResponse(
        _ response: LossCheckResponse,
        from sender: NodeID,
        _ effects: inout Effects
    ) {
        guard let check = lossCheck, check.token == response.token, sender == leader else {
            return
        }
        guard !hasDurableEntry(response.acknowledged) else {
            lossCheck?.isAnswered = true
            return
        }
        startRepair()
        effects.loss = Loss(acknowledged: response.acknowledged.index, durable: log.durable)
    }

    mutating func startRepair() { (lossCheck, repair) = (nil, LogRepair(token: random.next())) }

    /// Whether the entry is durable here. An outdated disk copy may have a different entry at the
    /// same index.
    private func hasDurableEntry(_ position: LogPosition) -> Bool {
        guard log.durable >= position.index else { return false }
        // Compacted entries cannot be compared. Term 0 means that the leader compacted the entry.
        let isCompacted = position.index <= log.base.index || position.term == .zero
        return isCompacted || log.contains(position)
    }

    // MARK: Log repair

    /// Requests the leader's last index. Called each tick. The request makes the leader forget that
    /// the lost entries were acknowledged, so it is only sent once `isRepairing` is durable.
    mutating func requestRepair(_ effects: inout Effects) {
        guard var pending = repair, durability.stored.isRepairing, role == .follower, let leader
        else {
            return
        }
        pending.ticksLeft -= 1
        if pending.ticksLeft <= 0 {
            pending.ticksLeft = configuration.electionTicks
            let request = RepairRequest(token: pending.token, agreed: agreed)
            effects.send.append(envelope(to: leader, .repairRequest(request)))
        }
        repair = pending
    }

    /// Responds to a repairing follower, as the leader.
    mutating func answerRepairRequest(
        _ request: RepairRequest,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let index = markActive(follower) else { return }
        if leaderState.progress[index].match > request.agreed {
            leaderState.progress[index].lost(after: request.agreed)
        }
        let response = RepairResponse(token: request.token, last: log.last.index)
        effects.send.append(envelope(to: follower, .repairResponse(response)))
    }

    mutating func handleRepairResponse(_ response: RepairResponse, from sender: NodeID) {
        guard let pending = repair, pending.token == response.token, sender == leader else {
            return
        }
        // Any response from this leader gives a valid target, so keep the lowest.
        repair?.target = min(pending.target ?? response.last, response.last)
    }

    /// Ends the repair if the log has reached its target. Called by `flush`.
    mutating func endRepairIfComplete() {
        guard let pending = repair, let target = pending.target, agreed >= target,
            log.durable >= target
        else { return }
        repair = nil
        lossCheck = LossCheck(token: configuration.seed)
    }
}
