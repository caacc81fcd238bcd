// Tells when a turn can end without `flush`. Most inputs of a quiet group only cause a reply, or
// nothing: a heartbeat that confirms reads, a finished write, a late acknowledgement.

extension RaftNode {
    /// Whether `flush` has nothing to do, provided that the only inputs since the last one were
    /// `persisted` and messages that are `isRoutine`.
    package var isSettled: Bool {
        guard commit == appliedReported, !isDirty, durability.held.isEmpty, !isRepairing,
            lastReported == Leadership(role: role, term: term, leader: leader)
        else { return false }
        guard role == .leader else { return true }
        let (last, ownID) = (log.last.index, id)
        return leaderState.reads.next.isEmpty && leaderState.reads.requests.isEmpty
            && quorum.hasOnlyVoters
            && leaderState.progress.allSatisfy {
                $0.id == ownID || $0.next > last && !$0.needsSnapshot
            }
    }
}

extension Message {
    /// Whether it cannot change the receiver's log, snapshot or members.
    package var isRoutine: Bool {
        switch body {
        case .heartbeat, .heartbeatResponse, .appendResponse, .readRequest: true
        default: false
        }
    }
}
