// Hands a leader's queued writes to Raft, and logs the time when records are due.

import Bytes
import Keyspace
import RaftCore
import StateMachine

extension Replica {
    mutating func proposeQueued(at now: MachineTime, _ effects: inout ReplicaEffects) {
        raiseLevelIfDue()
        if machine.level >= .floor { admitWaitingWrites(&effects) }
        let canProposeTime = !proposals.hasQueued && space != .exhausted
        if canProposeTime, isTimeEntryDue(at: now) {
            proposals.enqueueTimeEntry()
            timeEntryPeriod = ticks / Limits.timeEntryTicks
        }
        proposals.encodeSaves { patcher.encode($0, at: now, raft, applied: applied, machine) }
        while let proposal = proposals.nextProposal(at: now, dateOffset, tick: ticks) {
            guard isReadableByAll(proposal.decoded) else {
                for token in proposals.refused(proposal.token).tokens {
                    effects.answer(token, .unreadableEntry)
                }
                continue
            }
            raft.step(.propose(proposal.payload, proposal.token), into: &raftEffects)
            processProposalResults(&effects)
        }
    }

    /// Whether an idle leader must propose an entry without commands, whose timestamp expires the
    /// records that are due, or has a new offset. Not needed while another proposal is pending.
    /// Each costs a sync, so only a sweep gets several in a period.
    private func isTimeEntryDue(at now: MachineTime) -> Bool {
        if dateOffset != machine.dateOffset { return !proposals.hasPending(in: raft.term) }
        guard let deadline = machine.nextDeadline else { return false }
        let isNewPeriod = timeEntryPeriod != ticks / Limits.timeEntryTicks
        guard isNewPeriod || deadline <= machine.time else { return false }
        return deadline <= now && !proposals.hasPending(in: raft.term)
    }

    /// Marks accepted proposals as pending, and answers the clients of refused ones.
    private mutating func processProposalResults(_ effects: inout ReplicaEffects) {
        for accepted in raftEffects.accepted {
            proposals.accepted(accepted)
        }
        // The refused proposal may have been the one that raises the level: allow another.
        if !raftEffects.refused.isEmpty { levelProposalTerm = .zero }
        for (token, reason) in raftEffects.refused {
            let waiters = proposals.refused(token)
            for request in waiters.tokens {
                effects.answer(request, Self.answer(to: reason))
            }
        }
        raftEffects.accepted.clear()
        raftEffects.refused.clear()
    }

    private static func answer(to refusal: RaftCore.Refusal) -> Answer {
        switch refusal {
        case .notLeader(let leader): leader.map { .redirect($0) } ?? .noLeader
        // The target takes over within an election timeout, and the client's retry reaches it.
        case .transferring: .noLeader
        case .overloaded: .overloaded
        }
    }
}
