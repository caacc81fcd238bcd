// A node has a replica of every group. If the group is placed on other nodes, the replica is empty,
// and redirects requests to `leaderHint` as a follower does (`RaftCore/Placement.swift`).

package import RaftCore
package import StateMachine

extension Replica {
    /// Whether this node is no member, as far as it knows, and no leader sends it anything.
    package var isOutside: Bool { raft.leader == nil && raft.membership[raft.id] == nil }

    /// Forgets the group's log, and replaces its state by `empty`. Returns the batch that stores
    /// that. Call it only between turns, after the reads of the last one have used the state.
    package mutating func drop(
        for empty: StateMachine,
        seed: UInt64,
        into effects: inout ReplicaEffects
    ) -> PersistBatch {
        let (node, batch) = raft.dropped(seed: seed)
        var old = self
        self = Replica(
            group: group,
            raft: node,
            machine: empty,
            tuning: tuning,
            highestLevel: highestLevel
        )
        (ticks, clock, peerLevels, leaderHint) = (
            old.ticks, old.clock, old.peerLevels, old.leaderHint
        )
        old.abandonCurrentEntry(&effects)
        onApply = old.onApply
        for token in old.proposals.expire(before: .max) { effects.answer(token, .unknown) }
        // A replica that does not lead has no other requests.
        for waiting in old.followerReads.barriers.takeAll() + old.parkedRequests.takeAll() {
            handle(waiting, &effects)
        }
        effects.membership = raft.membership
        return batch
    }
}
