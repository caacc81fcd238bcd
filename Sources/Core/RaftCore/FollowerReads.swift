// Lets a follower serve linearizable reads from its own state: Raft dissertation section 6.4, last
// paragraph, and docs/decisions/0029.
//
// The follower asks the leader for its commit position. A request covers only the reads that began
// before it was sent. The leader answers once it knows that no later leader existed when they
// began:
//
//   - At once, if it and the asker are a majority: both were in this term after the reads began.
//     An asker that may have forgotten a later term does not count (`Distrust.swift`).
//   - At once, if it holds a lease.
//   - Otherwise when a majority has confirmed a round of heartbeats that started after the request.
//
// A request proves this only for its own reads. It must never confirm a barrier of the leader, or
// extend a lease.

/// A follower's read request that has no response yet.
struct AskedRead: Sendable {
    var id: UInt64
    var token: ReadToken
}

struct QueuedReadRequest: Sendable {
    var follower: NodeID
    var id: UInt64
    /// The first round of heartbeats that started after the request arrived.
    var round: ReadRound?
}

extension RaftNode {
    // MARK: The follower

    mutating func askLeader(_ token: ReadToken, _ effects: inout Effects) {
        guard role == .follower, let leader else { return effects.unreadable.append(token) }
        lastReadID &+= 1
        askedRead = AskedRead(id: lastReadID, token: token)
        effects.send.append(envelope(to: leader, .readRequest(ReadRequest(id: lastReadID))))
    }

    /// Commits the position in the response, so that the reads do not wait for the next heartbeat.
    /// Fails them if this log lacks it.
    mutating func handleReadResponse(_ response: ReadResponse, _ effects: inout Effects) {
        guard role == .follower, let asked = askedRead, asked.id == response.id else { return }
        askedRead = nil
        guard let position = response.commit, position.index <= commit || log.contains(position)
        else { return effects.unreadable.append(asked.token) }
        advanceCommit(to: position.index)
        effects.readable.append(
            Readable(token: asked.token, index: position.index, leaderTime: response.time)
        )
    }

    // MARK: The leader

    mutating func queueReadRequest(
        _ request: ReadRequest,
        from follower: NodeID,
        _ effects: inout Effects
    ) {
        guard role == .leader, leaderState.progressIndex(of: follower) != nil else {
            let refusal = ReadResponse(id: request.id, commit: nil, time: 0)
            return effects.send.append(envelope(to: follower, .readResponse(refusal)))
        }
        leaderState.reads.requests.removeAll { $0.follower == follower }
        leaderState.reads.requests.append(QueuedReadRequest(follower: follower, id: request.id))
    }

    /// Answers without a `flush`, if every asker has acknowledged the commit position. Such an
    /// answer may take another connection than the entries, and overtake them.
    package mutating func answerReadRequestsEarly(into effects: inout Effects) {
        let canOvertake = leaderState.reads.requests.allSatisfy { request in
            leaderState.progress.contains { $0.id == request.follower && $0.match >= commit }
        }
        if canOvertake { answerReadRequests(&effects) }
    }

    /// Answers the requests for which this node's leadership is proven. Called by `flush`.
    mutating func answerReadRequests(_ effects: inout Effects) {
        guard !leaderState.reads.requests.isEmpty, hasCommittedInTerm,
            let commitTerm = log.term(at: commit)
        else { return }
        let position = LogPosition(term: commitTerm, index: commit)
        for index in leaderState.reads.requests.indices.reversed() {
            let request = leaderState.reads.requests[index]
            guard isLeadershipProven(for: request) else { continue }
            leaderState.reads.requests.remove(at: index)
            let response = ReadResponse(id: request.id, commit: position, time: timeOfDay)
            effects.send.append(envelope(to: request.follower, .readResponse(response)))
        }
    }

    private func isLeadershipProven(for request: QueuedReadRequest) -> Bool {
        if let leaseEnd, leaseEnd > now { return true }
        let ownID = id
        let countsAsker = request.id < ReadRequest.distrustBits
        return quorum.isReached(
            by: leaderState.progress.lazy.map { member in
                member.id == ownID || countsAsker && member.id == request.follower
                    || request.round.map { member.round >= $0 } ?? false
            }
        )
    }
}

extension LeaderState {
    var isRoundWantedByFollower: Bool { reads.requests.contains { $0.round == nil } }
}
