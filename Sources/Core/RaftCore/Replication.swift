// The leader's side of log replication: Raft section 5.3. Appends are pipelined: the leader sends
// the next entries without waiting for responses, within a window of messages and bytes
// (dissertation section 10.2).

extension RaftNode {
    /// Section 5.3: "The leader appends the command to its log as a new entry, then issues
    /// AppendEntries RPCs in parallel to each of the other servers." `flush` sends the RPCs.
    mutating func propose(
        _ payload: ArraySlice<UInt8>,
        _ token: ProposalToken,
        _ effects: inout Effects
    ) {
        if let refusal = refusal(of: payload) {
            effects.refused.append((token, refusal))
            return
        }
        let entry = Entry(term: term, index: log.last.index.next, content: .command(payload))
        log.append(entry)
        leaderState.uncommittedBytes += entry.payloadBytes
        leaderState.proposedBytes += entry.payloadBytes
        effects.accepted.append(Accepted(token: token, position: entry.position))
    }

    /// For how many more bytes of entries enough followers have memory to commit them. One that
    /// lacks committed entries needs its room for those.
    package var followersRoom: Int {
        guard role == .leader else { return .max }
        let ends = leaderState.progress.lazy.map { [id, commit] in
            $0.id == id || $0.isRecentlyActive && $0.match >= commit ? $0.roomEnd : 0
        }
        return (quorum.reached(by: ends) ?? .max) - leaderState.proposedBytes
    }

    private func refusal(of payload: ArraySlice<UInt8>) -> Refusal? {
        guard role == .leader else { return .notLeader(leader) }
        if leaderState.transfer != nil { return .transferring }
        // With nothing uncommitted, accept a proposal of any size, or it could never succeed.
        let isOverLimit =
            leaderState.uncommittedBytes + payload.count > configuration.limits.uncommittedBytesMax
        return isOverLimit && leaderState.uncommittedBytes > 0 ? .overloaded : nil
    }

    /// Sends each follower the entries that it lacks, as far as its window allows.
    mutating func replicate(_ effects: inout Effects) {
        guard role == .leader else { return }
        for index in leaderState.progress.indices where leaderState.progress[index].id != id {
            while leaderState.progress[index].next <= log.last.index,
                leaderState.progress[index].canSend(configuration.limits)
            {
                sendAppend(to: index, &effects)
            }
        }
    }

    /// Sends one AppendEntries to the follower at `index` in `progress`, or starts a snapshot
    /// transfer.
    private mutating func sendAppend(to index: Int, _ effects: inout Effects) {
        let follower = leaderState.progress[index]
        let previous = follower.next.previous
        guard let previousTerm = log.term(at: previous) else {
            // The entries that the follower needs are compacted.
            startTransfer(toFollowerAt: index)
            return
        }
        let limits = configuration.limits
        let entries = log.slice(
            after: previous,
            through: log.last.index,
            countMax: limits.appendEntriesMax,
            bytesMax: limits.appendBytesMax
        )
        var bytes = 0
        for entry in entries {
            bytes += entry.payloadBytes
        }
        let request = AppendRequest(
            previous: LogPosition(term: previousTerm, index: previous),
            entries: entries,
            commit: commit
        )
        effects.send.append(envelope(to: follower.id, .appendRequest(request)))
        leaderState.progress[index].sent(through: entries.last?.index ?? previous, bytes: bytes)
    }

    /// Starts a round of heartbeats (`ReadIndex.swift`). Responses to it confirm that this node was
    /// still the leader when the round was sent.
    mutating func broadcastHeartbeat(toReadQuorumOnly: Bool = false, _ effects: inout Effects) {
        leaderState.startRound(of: id, at: now)
        for follower in leaderState.progress
        where follower.id != id && (follower.isInReadQuorum || !toReadQuorumOnly) {
            let followerCommit = min(commit, follower.match)
            let heartbeat = Heartbeat(
                commit: followerCommit,
                round: leaderState.rounds.newest,
                isForLease: configuration.reads != .quorum
            )
            effects.send.append(envelope(to: follower.id, .heartbeat(heartbeat)))
        }
    }

    /// Probes followers that have entries outstanding and acknowledged none of them for a whole
    /// heartbeat interval. Sends an empty append; a rejection moves the follower to the probe
    /// state. If all outstanding entries have been compacted, starts a snapshot transfer instead:
    /// with a full window, `replicate` would never notice that the follower needs one.
    mutating func probeStalledFollowers(_ effects: inout Effects) {
        for index in leaderState.progress.indices where leaderState.progress[index].id != id {
            let follower = leaderState.progress[index]
            leaderState.progress[index].matchAtHeartbeat = follower.match
            guard case .replicate = follower.state, follower.match < follower.next.previous,
                follower.match == follower.matchAtHeartbeat
            else { continue }
            guard let term = log.term(at: follower.next.previous) else {
                startTransfer(toFollowerAt: index)
                continue
            }
            let previous = LogPosition(term: term, index: follower.next.previous)
            let request = AppendRequest(previous: previous, entries: [], commit: commit)
            effects.send.append(envelope(to: follower.id, .appendRequest(request)))
        }
    }

    // MARK: Responses

    mutating func handleAppendResponse(
        _ response: AppendResponse,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let index = markActive(follower) else { return }
        switch response {
        case .accepted(let match):
            // No follower can have more entries than this leader sent it in this term.
            guard match <= log.last.index else { return }
            leaderState.progress[index].accepted(match, base: log.base.index)
            advanceLeaderCommit()
            sendTimeoutNowIfCaughtUp(&effects)
        case .rejected(let previous, let hint):
            let agreement = log.lastPosition(atOrBefore: hint.index, termAtMost: hint.term)
            leaderState.progress[index].rejected(previous: previous, agreement: agreement.index)
        case .stale:
            // Only the message's term matters, and `receive` has handled it.
            break
        }
    }

    mutating func handleHeartbeatResponse(
        _ response: HeartbeatResponse,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard let index = markActive(follower) else { return }
        leaderState.progress[index].resumeProbe()
        leaderState.progress[index].roomEnd =
            response.logRoom.map { $0 + leaderState.proposedBytes - leaderState.uncommittedBytes }
            ?? .max
        leaderState.confirm(response.round, by: index)
        confirmReads(&effects)
    }

    /// Records that a follower has sent a message to this leader. Returns its index in `progress`;
    /// `nil` if this node does not lead, or if the follower is not a member.
    mutating func markActive(_ follower: NodeID) -> Int? {
        guard role == .leader, let index = leaderState.progressIndex(of: follower) else {
            return nil
        }
        leaderState.progress[index].isActive = true
        return index
    }
}
