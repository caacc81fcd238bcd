// Detects replicas that have diverged, for example because of a bug or a memory error.
//
// State machines that applied the same entries have the same digest, a hash of their state. The
// replicas compare digests at each checkpoint: an entry whose index is a multiple of an interval.
//
//   1. Each replica stores its digest (this file) and sends it to the leader. A `Fingerprint` is a
//      digest with the index of its checkpoint.
//   2. The leader collects the digests (`FingerprintTally`). If a majority of the voters agree, it
//      proposes the list of digests as a log command, the attestation.
//   3. Each replica applies the attestation, and stops if the majority's digest is not its own.
//
// The leader alone cannot declare a replica diverged. If no digest has a majority, the leader
// proposes nothing and reports a dispute to the server.
//
// Limitation: the majority is assumed to be right. If a corrupted leader sends its snapshot to a
// second replica before the third reports, those two outvote the correct one.

import Keyspace
import RaftCore
import StateMachine

/// The digests of this replica's state machine after the latest checkpoints.
struct Checkpoints: Sendable {
    /// The number of entries from one checkpoint to the next.
    private let interval: UInt64
    private(set) var next: LogIndex
    /// The most recent digests, ascending by index.
    private var history: [Fingerprint] = []
    /// The digests not yet sent to the leader, ascending by index.
    private var unreported: [Fingerprint] = []

    /// Creates the history of a state machine that contains the entries up to `start`.
    init(interval: Int, from start: LogIndex) {
        // An attestation is itself an entry. If every entry were a checkpoint, the group would
        // never be idle.
        precondition(interval >= 2, "an attestation must not cause the next one")
        self.interval = UInt64(interval)
        next = Self.multiple(of: self.interval, above: start)
    }

    private static func multiple(of interval: UInt64, above index: LogIndex) -> LogIndex {
        LogIndex((index.rawValue / interval + 1) * interval)
    }

    func isCheckpoint(_ index: LogIndex) -> Bool { index.rawValue.isMultiple(of: interval) }

    var hasUnreported: Bool { !unreported.isEmpty }

    /// Records the state machine's digest after the entry at `next` was applied.
    mutating func record(_ digest: StateDigest) {
        let fingerprint = Fingerprint(index: next, value: digest.rawValue)
        if history.count == Limits.checkpointHistoryMax { history.removeFirst() }
        history.append(fingerprint)
        if unreported.count == Limits.checkpointHistoryMax { unreported.removeFirst() }
        unreported.append(fingerprint)
        next = LogIndex(next.rawValue + interval)
    }

    mutating func takeUnreported() -> [Fingerprint] {
        defer { unreported.clear() }
        return unreported
    }

    /// Records that a snapshot at `index` was loaded: the checkpoints in between were skipped.
    mutating func restored(at index: LogIndex) {
        next = Self.multiple(of: interval, above: index)
        unreported.removeAll(keepingCapacity: true)
    }

    /// Whether a majority of the voters agree on a digest that differs from this replica's. `false`
    /// if this replica has skipped or forgotten the checkpoint.
    func differsFromMajority(in attestation: Attestation, among membership: Membership) -> Bool {
        guard let local = history.last(where: { $0.index.rawValue == attestation.index }) else {
            return false
        }
        guard let majorityDigest = attestation.majority(of: membership) else { return false }
        return majorityDigest.rawValue != local.value
    }
}

extension Attestation {
    /// Returns the digest that a majority of the voters share; `nil` if there is none. Each of
    /// `votes` is one node's digest, not a vote in an election.
    func majority(of membership: Membership) -> StateDigest? {
        let quorum = Quorum(membership)
        return votes.first { vote in
            let agreeing = membership.members.map { member in
                votes.contains { $0.node == member.id.rawValue && $0.digest == vote.digest }
            }
            return quorum.isReached(by: agreeing)
        }?.digest
    }
}
