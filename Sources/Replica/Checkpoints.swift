// Detects replicas that have diverged. State machines that applied the same entries have the same
// digest (a hash of their state). A replica that diverges because of a bug, or a write after a
// memory error, must stop serving clients. (`SessionMachine.scrub` detects memory errors in records
// that are no longer written: it checks some records at each checkpoint.)
//
//   every replica   at each checkpoint (an entry whose index is a multiple of N): stores its digest
//                   (`Checkpoints`) and sends it to the leader
//   the leader      collects the digests of a checkpoint (`FingerprintTally`) and proposes them as
//                   one command, the attestation (`Command.attest`)
//   every replica   when it applies the attestation: if a majority of the voters share a digest
//                   that is not its own, this replica has diverged and stops
//
// Only a majority can declare a replica diverged; the leader alone cannot. Without a majority, as
// when two replicas disagree, nothing is proposed and the driver is notified of the dispute. The
// majority is assumed to be right: if a leader with a memory error sends its snapshot to a second
// replica before the third reports, the two outvote the third. An attestation is itself an entry,
// so N must be above 1: otherwise each attestation would trigger another and the group would never
// be idle.

import RaftCore
import SessionMachine

/// The digests of this replica's state machine after the latest checkpoints.
struct Checkpoints: Sendable {
    private let interval: UInt64
    /// The log index of the next checkpoint.
    private(set) var next: LogIndex
    /// The most recent digests, ascending by index.
    private var history: [Fingerprint] = []
    /// The digests not yet sent to the leader, ascending by index.
    private var unreported: [Fingerprint] = []

    /// Creates the history of a state machine that contains the entries up to `start`.
    init(interval: Int, from start: LogIndex) {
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
        if history.count == Limits.checkpointsRemembered { history.removeFirst() }
        history.append(fingerprint)
        if unreported.count == Limits.checkpointsRemembered { unreported.removeFirst() }
        unreported.append(fingerprint)
        next = LogIndex(next.rawValue + interval)
    }

    mutating func takeUnreported() -> [Fingerprint] {
        defer { unreported.removeAll(keepingCapacity: true) }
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
    /// The digest that a majority of the voters share; `nil` if there is none.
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
