// Collects, on a leader, the digests (hashes of the state machine) that the replicas report at each
// checkpoint. See `Checkpoints` for the whole procedure.
//
// A digest arrives as a `Fingerprint`, which pairs it with the log index of its checkpoint. Once a
// majority agrees and the other voters have reported or timed out, the leader proposes an
// `Attestation`: a log command that lists each node's digest for that checkpoint. An item of that
// list is an `Attestation.Vote`, which has nothing to do with elections.

import Keyspace
import RaftCore
import StateMachine

struct FingerprintTally: Sendable {
    /// A checkpoint that is not attested yet, and the digests reported for it.
    private struct Checkpoint: Sendable {
        var index: LogIndex
        /// One report per node, ascending by node id.
        var reports: [Attestation.Vote]
        var firstReportTick: Int
        /// Whether `takeDispute` has returned this checkpoint.
        var isDisputeTaken = false

        var attestation: Attestation { Attestation(index: index.rawValue, votes: reports) }

        /// Whether the digests conflict, and `takeDispute` has not returned this checkpoint.
        var hasUnreportedConflict: Bool {
            !isDisputeTaken && reports.contains { $0.digest != reports[0].digest }
        }

        func hasTimedOut(atTick tick: Int) -> Bool {
            tick - firstReportTick >= Limits.attestTimeoutTicks
        }

        /// Adds a report. A node that restarted may report again; its latest report counts.
        mutating func add(_ report: Attestation.Vote) {
            let offset = reports.firstIndex { $0.node >= report.node } ?? reports.endIndex
            if offset < reports.endIndex, reports[offset].node == report.node {
                reports[offset] = report
            } else if reports.count < Attestation.votesMax {
                reports.insert(report, at: offset)
            }
        }
    }

    /// Ascending by log index.
    private var pending: [Checkpoint] = []
    /// The last checkpoint that `takeDecided` returned. Digests up to this index are ignored.
    private var lastDecided = LogIndex.zero
    /// The last checkpoint that was dropped with conflicting digests and no majority, until
    /// `takeDispute` returns it or a checkpoint is decided.
    private var droppedDispute: LogIndex?

    var isEmpty: Bool { pending.isEmpty }
    var count: Int { pending.count }

    /// Drops the pending checkpoints after a change of leadership. They could not be completed,
    /// because a replica reports each digest only once, to the leader of that moment.
    mutating func removeAll() {
        pending.removeAll()
        droppedDispute = nil
    }

    /// Adds the digest of a voter. The caller has checked that its index is a checkpoint, and is
    /// not past the end of the log.
    mutating func add(_ node: NodeID, _ fingerprint: Fingerprint, atTick tick: Int) {
        guard fingerprint.index > lastDecided else { return }
        let offset = pending.firstIndex { $0.index >= fingerprint.index } ?? pending.endIndex
        if offset == pending.endIndex || pending[offset].index != fingerprint.index {
            let new = Checkpoint(index: fingerprint.index, reports: [], firstReportTick: tick)
            pending.insert(new, at: offset)
        }
        let digest = StateDigest(rawValue: fingerprint.value)
        pending[offset].add(Attestation.Vote(node: node.rawValue, digest: digest))
    }

    /// Removes the newest decided checkpoint and returns its attestation. A checkpoint is decided
    /// if a majority agrees, and every voter has reported or the checkpoint has timed out. Earlier
    /// checkpoints are dropped: the newer one detects any divergence that remains.
    ///
    /// At most `Limits.pendingCheckpointsMax` checkpoints stay pending. Older ones cannot wait for
    /// their timeout: they count as decided if a majority agrees, and are dropped otherwise.
    mutating func takeDecided(among membership: Membership, atTick tick: Int) -> Attestation? {
        let excess = pending.count - Limits.pendingCheckpointsMax
        for offset in pending.indices.reversed() {
            let checkpoint = pending[offset]
            let hasAllReports = membership.members.allSatisfy { member in
                member.role.isLearner
                    || checkpoint.reports.contains { $0.node == member.id.rawValue }
            }
            let isOverLimit = offset < excess
            guard hasAllReports || checkpoint.hasTimedOut(atTick: tick) || isOverLimit else {
                continue
            }
            let attestation = checkpoint.attestation
            guard attestation.majority(of: membership) != nil else { continue }
            lastDecided = checkpoint.index
            droppedDispute = nil
            pending.removeFirst(offset + 1)
            return attestation
        }
        guard excess > 0 else { return nil }
        if let disputed = pending.prefix(excess).last(where: { $0.hasUnreportedConflict }) {
            droppedDispute = disputed.index
        }
        pending.removeFirst(excess)
        return nil
    }

    /// Returns the newest dispute not yet returned: a checkpoint that timed out or was dropped with
    /// conflicting digests and no majority.
    mutating func takeDispute(among membership: Membership, atTick tick: Int) -> LogIndex? {
        for offset in pending.indices.reversed() {
            let checkpoint = pending[offset]
            guard checkpoint.hasTimedOut(atTick: tick), checkpoint.hasUnreportedConflict,
                checkpoint.attestation.majority(of: membership) == nil
            else { continue }
            pending[offset].isDisputeTaken = true
            return checkpoint.index
        }
        let dropped = droppedDispute
        droppedDispute = nil
        return dropped
    }
}
