// Checks the sender and the term of each incoming message, then dispatches it (Raft section 5.1,
// "Rules for Servers: All Servers"; PreVote, dissertation section 9.6).

extension RaftNode {
    mutating func receive(_ message: Message, _ effects: inout Effects) {
        // Dissertation section 4.1: a server takes requests "without consulting its current
        // configuration": it may not know yet that the sender is a member.
        guard message.to == id, message.from != id, message.from.rawValue > 0 else { return }
        // No cluster can reach this term by elections: the message is forged or damaged. Adopting
        // the term would leave no terms for later elections.
        guard message.term <= Limits.highestTerm,
            message.term.rawValue <= term.rawValue + Limits.termStepMax
        else { return }
        if message.term > term {
            guard adoptTerm(of: message) else {
                answerWithoutAdopting(message, &effects)
                return
            }
        } else if message.term < term {
            answerStale(message, &effects)
            return
        }
        dispatch(message, &effects)
    }

    /// Section 5.1: "If one server's current term is smaller than the other's, then it updates its
    /// current term to the larger value." There are two exceptions: PreVote requests, which must
    /// not change the term, and vote requests while this node knows a live leader (section 6:
    /// "servers disregard RequestVote RPCs when they believe a current leader exists"). Returns
    /// whether the term was adopted.
    private mutating func adoptTerm(of message: Message) -> Bool {
        switch message.body {
        case .preVoteRequest:
            return false
        case .voteRequest(let request):
            if hasLiveLeader, !request.isTransfer { return false }
            becomeFollower(term: message.term, leader: nil)
        case .appendRequest, .heartbeat, .snapshotChunk:
            becomeFollower(term: message.term, leader: message.from)
        case .preVoteResponse, .voteResponse, .appendResponse, .heartbeatResponse, .timeoutNow,
            .snapshotResponse, .fingerprint, .repairRequest, .repairResponse, .lossCheckRequest,
            .lossCheckResponse, .readRequest, .readResponse, .uses:
            becomeFollower(term: message.term, leader: nil)
        }
        return true
    }

    private mutating func answerWithoutAdopting(_ message: Message, _ effects: inout Effects) {
        if case .preVoteRequest(let request) = message.body {
            answerPreVote(request, from: message.from, &effects)
        }
    }

    /// Section 5.1: "If a server receives a request with a stale term number, it rejects the
    /// request." Without this response, a leader with a lower term might never learn this node's
    /// term, because PreVote requests do not make it adopt one.
    private mutating func answerStale(_ message: Message, _ effects: inout Effects) {
        switch message.body {
        case .appendRequest, .heartbeat, .snapshotChunk:
            effects.send.append(envelope(to: message.from, .appendResponse(.stale)))
        case .preVoteRequest(let request):
            let answer = PreVoteResponse(proposedTerm: request.proposedTerm, granted: false)
            effects.send.append(envelope(to: message.from, .preVoteResponse(answer)))
        case .voteRequest:
            sendWhenDurable(envelope(to: message.from, .voteResponse(VoteResponse(granted: false))))
        case .preVoteResponse(let response):
            // A voter's term may lag behind the candidate's. The response still counts if its
            // `proposedTerm` matches.
            countPreVote(response, from: message.from, &effects)
        case .voteResponse, .appendResponse, .heartbeatResponse, .timeoutNow, .snapshotResponse,
            .fingerprint, .repairRequest, .repairResponse, .lossCheckRequest, .lossCheckResponse:
            break
        case .readRequest, .readResponse, .uses:
            break
        }
    }

    private mutating func dispatch(_ message: Message, _ effects: inout Effects) {
        switch message.body {
        case .preVoteRequest(let request):
            answerPreVote(request, from: message.from, &effects)
        case .preVoteResponse(let response):
            countPreVote(response, from: message.from, &effects)
        case .voteRequest(let request):
            answerVote(request, from: message.from)
        case .voteResponse(let response):
            countVote(response, from: message.from, &effects)
        case .appendRequest where distrust != nil, .heartbeat where distrust != nil,
            .snapshotChunk where distrust != nil:
            _ = followLeader(message.from, &effects)
        case .appendRequest(let request):
            guard followLeader(message.from, &effects) else { return }
            appendEntries(request, from: message.from, &effects)
        case .heartbeat(let heartbeat):
            guard followLeader(message.from, &effects) else { return }
            answerHeartbeat(heartbeat, from: message.from, &effects)
        case .appendResponse(let response):
            handleAppendResponse(response, from: message.from, &effects)
        case .heartbeatResponse(let response):
            handleHeartbeatResponse(response, from: message.from, &effects)
        case .timeoutNow:
            handleTimeoutNow(&effects)
        case .snapshotChunk(let chunk):
            guard followLeader(message.from, &effects) else { return }
            receiveChunk(chunk, from: message.from, &effects)
        case .snapshotResponse(let response):
            handleSnapshotResponse(response, from: message.from, &effects)
        case .fingerprint(let fingerprint):
            guard role == .leader else { return }
            effects.fingerprints.append((message.from, fingerprint))
        case .repairRequest(let request):
            answerRepairRequest(request, from: message.from, &effects)
        case .repairResponse(let response):
            handleRepairResponse(response, from: message.from)
        case .lossCheckRequest(let request):
            answerLossCheck(request, from: message.from, &effects)
        case .lossCheckResponse(let response):
            handleLossCheckResponse(response, from: message.from, &effects)
        case .readRequest(let request):
            queueReadRequest(request, from: message.from, &effects)
        case .readResponse(let response):
            handleProof(response)
            handleReadResponse(response, &effects)
        case .uses: break
        }
    }

    /// Accepts `sender` as the leader; returns `false` if this term has a different leader. Section
    /// 5.2: "if the leader's term is at least as large as the candidate's current term, then the
    /// candidate recognizes the leader as legitimate and returns to follower state".
    private mutating func followLeader(_ sender: NodeID, _ effects: inout Effects) -> Bool {
        if role == .leader || (leader != nil && leader != sender) {
            // Election Safety (figure 3) was violated: there is more than one leader in this term.
            effects.violation = .secondLeader(sender, term)
            return false
        }
        if role != .follower { becomeFollower(term: term, leader: sender) }
        leader = sender
        sawStaleCandidate = false
        electionElapsed = 0
        successorRank = nil
        return true
    }
}
