// Serves reads and validations at a follower (`RaftCore/FollowerReads.swift`). They wait for the
// leader's commit position and time, and then read this replica's state.
//
// Every doubt ends in a redirect, as for any other request at a follower:
//
//     the validation has something to log     that request is redirected
//     the leader changes, or is suspected     the waiting reads are parked or redirected
//     a refusal, a missing entry, a delay     the same, and later ones for two election timeouts

import Bytes
import Keyspace
import RaftCore
package import StateMachine

struct FollowerReads: Sendable {
    var barriers = ReadBarriers(tokensAfter: 1 << 63)
    /// The tick before which reads are redirected, after a failure.
    var pausedUntilTick = 0
}

extension Replica {
    /// Whether `submitAtFollower` would keep a read here.
    package var readsAtFollower: Bool {
        guard let leader = remoteLeader, leader == raft.leader else { return false }
        return machine.level >= .floor && !raft.isRepairing && hasState
            && ticks >= followerReads.pausedUntilTick
    }

    /// Accepts a read or a validation that a follower may answer; otherwise the same as `submit`.
    package mutating func submitAtFollower(
        _ request: Request,
        _ token: RequestToken,
        waited: Int = 0,
        into effects: inout ReplicaEffects
    ) {
        guard readsAtFollower, !seemsToNeedLeader(request) else {
            return submit(request, token, waited: waited, into: &effects)
        }
        followerReads.barriers.enqueue(
            WaitingRequest(request: request, token: token, arrivedAtTick: ticks - waited)
        )
    }

    /// Spares a request that will be redirected a wasted round. This only chooses the path.
    private func seemsToNeedLeader(_ request: Request) -> Bool {
        switch request {
        case .write: true
        case .read: false
        case .validate(let proof): seemsToNeedLeader(for: proof)
        }
    }

    package func seemsToNeedLeader(for proof: ValidateSession) -> Bool {
        machine.validate(proof, now: time).followUp != .answer
    }

    /// Whether reads are queued, and no request for earlier ones is in flight.
    var canAskLeader: Bool {
        followerReads.barriers.hasQueued && !followerReads.barriers.hasUnconfirmed
    }

    mutating func askLeaderIfNeeded(_ effects: inout ReplicaEffects) {
        guard !followerReads.barriers.isEmpty else { return }
        guard readsAtFollower else { return abandonFollowerReads(&effects) }
        guard canAskLeader, let token = followerReads.barriers.startRound(atTick: ticks) else {
            return
        }
        raft.step(.readAtFollower(token), into: &raftEffects)
    }

    /// Lets a leader answer a read request in a short turn, with the time of now.
    mutating func answerFollowersEarly() {
        guard raft.hasCommittedInTerm, let hostsTime else { return }
        advanceTime(by: hostsTime)
        raft.answerReadRequestsEarly(into: &raftEffects)
    }

    /// Serves the reads whose position is applied, by the time that the leader reported.
    mutating func serveFollowerReads(_ effects: inout ReplicaEffects) {
        while let (reads, barrier) = followerReads.barriers.takeServable(applied: applied) {
            let now = MachineTime(millisecondsSince1970: barrier.leaderTime ?? 0)
            effects.leaderTime = now
            for waiting in reads {
                guard case .validate(let proof) = waiting.request else {
                    effects.answer(waiting.token, .readable(validUntil: nil))
                    continue
                }
                let validation = machine.validate(proof, now: now)
                if validation.followUp == .answer {
                    effects.answer(waiting.token, .validated(validation, validUntil: nil))
                } else {
                    handle(waiting, &effects)
                }
            }
        }
    }

    /// Gives up if the leader or this state machine is slow. Called each tick.
    mutating func checkFollowerReads(_ effects: inout ReplicaEffects) {
        guard let start = followerReads.barriers.oldestRoundTick,
            ticks - start >= Limits.followerReadTicks
        else { return }
        pauseFollowerReads(&effects)
    }

    mutating func pauseFollowerReads(_ effects: inout ReplicaEffects) {
        followerReads.pausedUntilTick = ticks + 2 * raft.configuration.electionTicks
        abandonFollowerReads(&effects)
    }

    mutating func abandonFollowerReads(_ effects: inout ReplicaEffects) {
        for waiting in followerReads.barriers.takeAll() { handle(waiting, &effects) }
    }
}
