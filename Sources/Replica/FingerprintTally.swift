// Collects the digests that replicas report to their leader until they justify an attestation (see
// `Checkpoints`): a majority agrees, and the other voters have reported or timed out.
//
// A `Fingerprint` is the digest of a replica's state at a checkpoint index. An `Attestation` is the
// log command that lists the digests of one checkpoint.

import RaftCore
import SessionMachine

/// The digests that the replicas of a group have reported to their leader.
struct FingerprintTally: Sendable {
    /// The digests reported for one checkpoint.
    private struct Round: Sendable {
        var index: LogIndex
        /// Ascending by node.
        var votes: [Attestation.Vote]
        /// The tick of the first vote.
        var startTick: Int
        var isDisputeReported = false

        var attestation: Attestation { Attestation(index: index.rawValue, votes: votes) }

        /// Adds a vote. A node that restarted may report again, and its latest vote counts.
        mutating func add(_ vote: Attestation.Vote) {
            let index = votes.firstIndex { $0.node >= vote.node } ?? votes.endIndex
            if index < votes.endIndex, votes[index].node == vote.node {
                votes[index] = vote
            } else if votes.count < Attestation.votesMax {
                votes.insert(vote, at: index)
            }
        }
    }

    /// Ascending by index.
    private var rounds: [Round] = []
    /// The last attested checkpoint. Digests up to this index are ignored.
    private var lastAttested = LogIndex.zero

    var isEmpty: Bool { rounds.isEmpty }
    var count: Int { rounds.count }

    /// Forgets everything after a change of leadership: replicas report each digest to one leader
    /// only.
    mutating func removeAll() { rounds.removeAll() }

    /// Adds the digest of a voter. The caller has checked that the entry can exist.
    mutating func add(_ node: NodeID, _ fingerprint: Fingerprint, in tick: Int) {
        guard fingerprint.index > lastAttested else { return }
        let index = rounds.firstIndex { $0.index >= fingerprint.index } ?? rounds.endIndex
        if index == rounds.endIndex || rounds[index].index != fingerprint.index {
            rounds.insert(Round(index: fingerprint.index, votes: [], startTick: tick), at: index)
        }
        let digest = StateDigest(rawValue: fingerprint.value)
        rounds[index].add(Attestation.Vote(node: node.rawValue, digest: digest))
    }

    /// Returns the newest checkpoint at which a majority agrees and all voters have reported or
    /// timed out. Drops earlier checkpoints, because a diverged replica stays diverged.
    mutating func takeDecided(among membership: Membership, in tick: Int) -> Attestation? {
        let excess = rounds.count - Limits.checkpointsGathered
        for index in rounds.indices.reversed() {
            let round = rounds[index]
            let isComplete = membership.members.allSatisfy { member in
                member.role.isLearner || round.votes.contains { $0.node == member.id.rawValue }
            }
            let hasTimedOut = tick - round.startTick >= Limits.attestTimeoutTicks || index < excess
            guard isComplete || hasTimedOut else { continue }
            let attestation = round.attestation
            guard attestation.majority(of: membership) != nil else { continue }
            lastAttested = round.index
            rounds.removeFirst(index + 1)
            return attestation
        }
        if excess > 0 { rounds.removeFirst(excess) }
        return nil
    }

    /// Returns the newest checkpoint that timed out with conflicting digests and no majority. Each
    /// dispute is returned only once.
    mutating func takeDispute(among membership: Membership, in tick: Int) -> LogIndex? {
        for index in rounds.indices.reversed() {
            let round = rounds[index]
            guard !round.isDisputeReported, tick - round.startTick >= Limits.attestTimeoutTicks,
                round.votes.contains(where: { $0.digest != round.votes[0].digest }),
                round.attestation.majority(of: membership) == nil
            else { continue }
            rounds[index].isDisputeReported = true
            return round.index
        }
        return nil
    }
}
