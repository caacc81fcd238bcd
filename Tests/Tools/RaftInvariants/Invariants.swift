// Checks the invariants of a single node and of its state transitions. Tests run these checks after
// every step. Invariants that span nodes (figure 3 of the paper) are defined in the tests.

package import RaftCore

extension RaftNode {
    /// How many of the newest entries a check examines, so that it is cheap on a long log.
    private static let checkedEntriesMax: UInt64 = 32

    /// Describes the first broken invariant of this state; `nil` if all hold.
    package func brokenInvariant() -> String? {
        if log.durable > log.submitted { return "durable is higher than submitted" }
        if log.submitted > log.last.index { return "submitted is after the end of the log" }
        if log.durable < log.base.index { return "durable is before the base of the log" }
        if log.base.index > snapshot.position.index { return "the log starts after the snapshot" }
        if commit < snapshot.position.index { return "commit is before the snapshot" }
        if let broken = brokenMembershipInvariant() { return broken }
        if commit > log.last.index { return "commit is after the end of the log" }
        if commit < log.base.index { return "commit is before the base of the log" }
        if log.last.term > term { return "an entry is newer than the term" }
        if appliedReported > commit { return "applied is higher than commit" }
        if electionTimeout < configuration.electionTicks { return "election timeout too short" }
        if (repair == nil) == (lossCheck == nil) {
            return "a node needs either a log repair or a loss check"
        }
        if isRepairing, role != .follower { return "a repairing node campaigns" }
        if isRepairing, agreed > log.last.index {
            return "agreed is after the end of the log"
        }
        switch role {
        case .leader: return brokenLeaderInvariant()
        case .candidate: return vote == id ? nil : "a candidate has not voted for itself"
        case .follower, .preCandidate:
            if leader == id { return "a node that does not lead follows itself" }
            return progress.isEmpty ? nil : "a node that does not lead tracks progress"
        }
    }

    private func brokenLeaderInvariant() -> String? {
        if leader != id { return "a leader follows another node" }
        if vote != id { return "a leader has not voted for itself" }
        if sawStaleCandidate { return "a leader remembers a stale candidate" }
        if progress.map(\.id) != membership.members.map(\.id) {
            return "progress does not match the members"
        }
        for follower in progress {
            if follower.match >= follower.next { return "match is not before next" }
            if follower.match > log.last.index { return "match is after the end of the log" }
            if follower.id == id, follower.match > log.durable {
                return "the leader counts entries that its disk lacks"
            }
        }
        var queueNumbers: Set<UInt64> = []
        for case .snapshot(let transfer) in progress.map(\.state) {
            if !queueNumbers.insert(transfer.queueNumber).inserted {
                return "two transfers have the same queue number"
            }
            if transfer.queueNumber > leaderState.lastQueueNumber {
                return "a transfer has a queue number that was never assigned"
            }
            if transfer.mark.position.index < log.base.index {
                return "a transfer ends before the start of the log"
            }
        }
        if leaderState.termStart > log.base.index, log.term(at: leaderState.termStart) != term {
            return "the term does not start with its own entry"
        }
        var bytes = 0
        for entry in log.slice(after: commit, through: log.last.index) {
            bytes += entry.payloadBytes
        }
        return bytes == leaderState.uncommittedBytes
            ? nil : "the count of uncommitted bytes is wrong"
    }

    /// Checks that the membership in force is the newest one of the snapshot and the log.
    private func brokenMembershipInvariant() -> String? {
        let index = history.currentIndex
        if index > log.last.index { return "the membership in force is not in the log" }
        if index > log.base.index, index > snapshot.position.index,
            log[index].content != .membership(membership)
        {
            return "the membership in force differs from its entry"
        }
        // Only the newest entries: earlier steps checked the older ones.
        let start = max(
            index.rawValue,
            log.last.index.rawValue - min(log.last.index.rawValue, Self.checkedEntriesMax)
        )
        for entry in log.slice(
            after: max(LogIndex(start), log.base.index),
            through: log.last.index
        ) {
            if case .membership = entry.content { return "a newer membership is in the log" }
        }
        return nil
    }

    /// Describes the first broken invariant of the change from `before` to this state; `nil` if all
    /// hold.
    package func brokenTransition(from before: RaftNode) -> String? {
        if term < before.term { return "the term fell" }
        if commit < before.commit { return "commit fell" }
        if snapshot.position.index < before.snapshot.position.index {
            return "the snapshot went back"
        }
        if log.base.index < before.log.base.index { return "the base of the log went back" }
        // In a new term, a repairing node has not voted.
        if before.isRepairing, vote != (term == before.term ? before.vote : nil) {
            return "a repairing node votes"
        }
        if term == before.term {
            if let old = before.vote, vote != old { return "the vote changed within a term" }
            if let old = before.leader, let new = leader, new != old {
                return "two leaders in one term"
            }
            if before.isLeader, isLeader, !keepsPrefix(of: before.log) {
                return "a leader replaced entries of its log (figure 3, Leader Append-Only)"
            }
        }
        // Only the newest entries: earlier steps and Log Matching cover the older ones.
        let newest = before.commit.rawValue
        for index in stride(from: newest, to: newest - min(newest, Self.checkedEntriesMax), by: -1)
        {
            let position = LogIndex(index)
            guard position > before.log.base.index, position > log.base.index else { continue }
            if log[position] != before.log[position] { return "a committed entry changed" }
        }
        return nil
    }

    /// Whether the log still contains the newest entries of `older`.
    private func keepsPrefix(of older: LogWindow) -> Bool {
        guard log.last.index >= older.last.index else { return false }
        let start = max(
            max(older.base.index.rawValue, log.base.index.rawValue),
            older.last.index.rawValue - min(older.last.index.rawValue, Self.checkedEntriesMax)
        )
        return older.slice(after: LogIndex(start), through: older.last.index)
            .allSatisfy { log.contains($0.position) }
    }
}
