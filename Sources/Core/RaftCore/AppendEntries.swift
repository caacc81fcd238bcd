// The receiver's side of AppendEntries and of heartbeats: Raft figure 2, "AppendEntries RPC,
// Receiver implementation", and section 5.3.

extension RaftNode {
    /// Processes an AppendEntries request from the current leader.
    mutating func appendEntries(
        _ request: AppendRequest,
        from sender: NodeID,
        _ effects: inout Effects
    ) {
        guard isWellFormed(request) else { return }
        if request.previous.index <= commit, !log.contains(request.previous) {
            // Every leader has the entries that are committed here, so a conflict with one of them
            // is a safety violation.
            if request.previous.index >= log.base.index {
                effects.violation = .committedEntryReplaced(request.previous)
                return
            }
            // The previous entry is compacted, so the request is outdated. Report the commit index,
            // so that the leader skips ahead.
            recordLeaderMatch(through: commit)
            sendWhenDurable(envelope(to: sender, .appendResponse(.accepted(match: commit))))
            return
        }
        guard log.contains(request.previous) else {
            let hint = log.lastPosition(
                atOrBefore: request.previous.index,
                termAtMost: request.previous.term
            )
            let answer = AppendResponse.rejected(previous: request.previous.index, hint: hint)
            effects.send.append(envelope(to: sender, .appendResponse(answer)))
            return
        }
        guard merge(request.entries, &effects) else { return }
        // The request only proves that the logs match up to here; this log may be longer.
        let match = request.entries.last?.index ?? request.previous.index
        // Figure 2: "set commitIndex = min(leaderCommit, index of last new entry)".
        advanceCommit(to: min(request.commit, match))
        recordLeaderMatch(through: match)
        sendWhenDurable(envelope(to: sender, .appendResponse(.accepted(match: match))))
    }

    /// Checks that the entries are consecutive and follow `previous`, and that their terms neither
    /// decrease nor exceed the leader's.
    private func isWellFormed(_ request: AppendRequest) -> Bool {
        var previous = request.previous
        guard previous.index <= Limits.highestIndex else { return false }
        for entry in request.entries {
            guard entry.index == previous.index.next, entry.term >= previous.term,
                entry.term <= term
            else { return false }
            previous = entry.position
        }
        return previous.term <= term && previous.index <= Limits.highestIndex
    }

    /// Figure 2: "If an existing entry conflicts with a new one (same index but different terms),
    /// delete the existing entry and all that follow it. Append any new entries not already in the
    /// log." Matching entries stay, and so do the entries after them: the request may be an old
    /// one. Returns `false` if a committed entry conflicts.
    private mutating func merge(_ entries: [Entry], _ effects: inout Effects) -> Bool {
        var rest = entries[...]
        while let entry = rest.first, log.contains(entry.position) {
            rest.removeFirst()
        }
        guard let first = rest.first else { return true }
        if first.index <= log.last.index {
            guard first.index > commit else {
                effects.violation = .committedEntryReplaced(first.position)
                return false
            }
            log.truncate(from: first.index)
            agreed = min(agreed, log.last.index)
            durability.dropAcknowledgements(before: term)
            if history.truncate(from: first.index) { membershipChanged() }
        }
        var isChanged = false
        for entry in rest {
            log.append(entry)
            if history.append(entry) { isChanged = true }
        }
        if isChanged { membershipChanged() }
        return true
    }

    mutating func answerHeartbeat(
        _ heartbeat: Heartbeat,
        from sender: NodeID,
        _ effects: inout Effects
    ) {
        // The leader caps `heartbeat.commit` at this node's match index. But this node may have
        // lost its log tail since then, and must not commit missing or outdated entries.
        advanceCommit(to: min(heartbeat.commit, heartbeatCommitLimit))
        if heartbeat.isForLease { withholdVotes() }
        let answer = HeartbeatResponse(round: heartbeat.round, logRoom: logRoom)
        effects.send.append(envelope(to: sender, .heartbeatResponse(answer)))
    }
}
