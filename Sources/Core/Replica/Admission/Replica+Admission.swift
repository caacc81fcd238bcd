// Decides what happens to a client's request. A leader accepts it unless a limit is reached, and a
// follower redirects it. If there is no leader, or the leader is transferring its leadership or
// raising its group to the floor, the request waits in a queue (it is parked).

import HoldfastWire
import RaftCore
import StateMachine

extension Replica {
    /// Admits, redirects or parks a request.
    mutating func handle(
        _ request: Request,
        _ token: RequestToken,
        arrivedAtTick: Int,
        _ effects: inout ReplicaEffects
    ) {
        guard isServing else {
            if let leader = remoteLeader {
                // The leader has just become known: earlier requests go first.
                if parkedRequests.count > 0 { unparkAll(&effects) }
                effects.answer(token, .redirect(leader))
            } else if !parkedRequests.park(request, token, arrivedAtTick: arrivedAtTick) {
                effects.answer(token, .overloaded)
            }
            return
        }
        // This node has just been elected, or a transfer was cancelled: earlier requests go first.
        if parkedRequests.count > 0 { unparkAll(&effects) }
        admit(request, token, arrivedAtTick: arrivedAtTick, into: &effects)
    }

    /// Accepts a request on the leader.
    private mutating func admit(
        _ request: Request,
        _ token: RequestToken,
        arrivedAtTick: Int,
        into effects: inout ReplicaEffects
    ) {
        switch request {
        case .write(var command):
            command.lower(to: machine.level)
            if let refusal = refusal(of: command) { return effects.answer(token, refusal) }
            guard space.admits(command) else { return effects.answer(token, .noSpace) }
            // With a limit on memory, a follower may only be waiting for its snapshot.
            let isBehind = isApplyLagging || areCommitsSlow && memoryLimit == nil
            if isBehind || !proposals.enqueue(command, token, at: ticks) {
                effects.answer(token, .overloaded)
            }
        case .read, .validate:
            let read = WaitingRequest(request: request, token: token, arrivedAtTick: arrivedAtTick)
            if case .validate(let proof) = request, seemsDue(proof) {
                dueTouches.append(read)
            } else {
                barriers.enqueue(read)
            }
        }
    }

    /// Whether too many committed entries are not applied yet. New writes would only wait.
    var isApplyLagging: Bool { committed.distance(from: applied) > tuning.applyLagMax }

    /// Sets `areCommitsSlow` if commits are so slow that a new proposal might time out. Without
    /// this check, client retries would keep the queue full and no write would be answered in time.
    /// Proposals from earlier terms are ignored.
    mutating func checkCommits() {
        let oldest = raft.isLeader ? proposals.oldestTick(in: raft.term) : nil
        areCommitsSlow = oldest.map { $0 < ticks - slowCommitTicks } ?? false
    }

    var slowCommitTicks: Int { max(1, tuning.pendingTicks / Limits.slowCommitDivisor) }

    /// The error for requests that need a log entry; `nil` if entries can be proposed.
    var proposalRefusal: Answer? {
        if space == .exhausted { return .noSpace }
        return areCommitsSlow ? .overloaded : nil
    }

    /// Whether a request would wait for a leader.
    package var parksRequests: Bool { raft.isLeader ? !isServing : remoteLeader == nil }

    package var hasParkedRequests: Bool { parkedRequests.count > 0 || isSlowed }

    /// Refuses the requests that wait for a leader or a snapshot, if their clients have given up.
    package mutating func dropParked(
        into effects: inout ReplicaEffects,
        where isGivenUp: (RequestToken) -> Bool
    ) {
        for token in parkedRequests.take(where: { isGivenUp($0.token) }) {
            effects.answer(token, .noLeader)
        }
        guard isSlowed else { return }
        for write in proposals.waiting.take(where: { isGivenUp($0.token) }) {
            effects.answer(write.token, .refused(.recalled))
        }
    }

    /// The other node that leads, as far as this node knows; `nil` if none is known.
    var remoteLeader: NodeID? {
        guard let leader = raft.leader else { return isOutside ? leaderHint : nil }
        return leader != raft.id && leader != suspectedLeader ? leader : nil
    }

    /// Parks or redirects the queued writes and touches, which this node can no longer propose.
    mutating func parkQueued(_ effects: inout ReplicaEffects) {
        admission.longQuote = nil
        for (request, token) in proposals.takeQueued() {
            handle(request, token, arrivedAtTick: ticks, &effects)
        }
        for waiting in exchange(&dueTouches, with: []) { handle(waiting, &effects) }
    }

    mutating func unparkAll(_ effects: inout ReplicaEffects) {
        // The queue is emptied first, so `handle` does not call this again.
        for waiting in parkedRequests.takeAll() { handle(waiting, &effects) }
    }

    /// Admits, redirects or parks a request that was already waiting.
    mutating func handle(_ waiting: WaitingRequest, _ effects: inout ReplicaEffects) {
        handle(waiting.request, waiting.token, arrivedAtTick: waiting.arrivedAtTick, &effects)
    }
}
