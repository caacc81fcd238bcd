// Decides when an entry is committed: Raft sections 5.3 and 5.4.2.

extension RaftNode {
    /// Section 5.4.2: "Only log entries from the leader's current term are committed by counting
    /// replicas; once an entry from the current term has been committed in this way, then all prior
    /// entries are committed indirectly because of the Log Matching Property."
    mutating func advanceLeaderCommit() {
        precondition(role == .leader)
        guard let reached = quorum.reached(by: leaderState.progress.lazy.map(\.match)),
            reached > commit, log.term(at: reached) == term
        else { return }
        advanceCommit(to: reached)
    }

    /// Raises the commit index; never lowers it.
    mutating func advanceCommit(to index: LogIndex) {
        guard index > commit else { return }
        precondition(index <= log.last.index, "committed entries are in the log")
        if role == .leader {
            leaderState.uncommittedBytes -= log.payloadBytes(after: commit, through: index)
        }
        commit = index
    }

    /// Whether this leader knows every entry that was committed before its term: it does as soon as
    /// it has committed an entry of its own term (section 8).
    package var hasCommittedInTerm: Bool { role == .leader && commit >= leaderState.termStart }

    /// Updates the leader's own progress from its disk, not from its memory. The followers can be a
    /// majority without the leader (dissertation section 10.2.1).
    mutating func recordOwnDurableLog() {
        guard role == .leader else { return }
        // A leader that is being removed counts only the others (dissertation section 4.2.2).
        if let index = leaderState.progressIndex(of: id) {
            leaderState.progress[index].match = log.durable
            leaderState.progress[index].next = log.last.index.next
        }
        advanceLeaderCommit()
    }
}
