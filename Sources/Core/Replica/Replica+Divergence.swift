// Detects a replica whose state differs from that of the others.
//
// After every Nth entry, each replica sends a hash of its state, the digest, to the leader. Such an
// entry is called a checkpoint; it is not a snapshot. The leader appends the digests to the log as
// an attestation. A replica that applies the attestation stops if a majority has another digest.

import RaftCore
import StateMachine

extension Replica {
    /// Records the state's digest at a checkpoint, or stops the replica if memory is corrupted.
    mutating func recordStateDigest() {
        // The digest is updated only on writes, so it misses a bit flip in memory. `scrub` looks
        // for one by rehashing a different block of records at each checkpoint.
        guard machine.scrub() else { return stop(.memoryCorrupted(group)) }
        checkpoints.record(machine.digest)
    }

    /// Stops the replica if its digest differs from that of a majority of the voters.
    mutating func stopIfDiverged(from attestation: Attestation) {
        if checkpoints.differsFromMajority(in: attestation, among: raft.membership(at: applied)) {
            stop(.diverged(group, LogIndex(attestation.index)))
        }
    }

    /// On the leader, records the digest that a voter had at a checkpoint. The report is untrusted:
    /// it is ignored if its index is not a checkpoint, or is past the end of the log.
    mutating func recordReportedDigest(_ report: Fingerprint, from node: NodeID) {
        guard raft.isLeader, raft.membership.isVoter(node) else { return }
        guard checkpoints.isCheckpoint(report.index), report.index <= raft.log.last.index else {
            return
        }
        tally.add(node, report, atTick: ticks)
        proposeAttestationIfDecided()
    }

    /// Queues an attestation once a majority agrees on a digest, and the other voters have reported
    /// or are no longer awaited (`FingerprintTally`).
    mutating func proposeAttestationIfDecided() {
        guard raft.isLeader else { return }
        if let attestation = tally.takeDecided(among: raft.membership, atTick: ticks) {
            proposals.enqueue(attestation)
        }
    }
}
