// Keeps a failed round of an election from costing another election timeout:
//
//     failure                                       remedy
//     a voter has not missed its leader yet         it is asked for its pre-vote again
//     two nodes ask for pre-votes at once           one gives way
//     the votes are split nevertheless              the next round begins soon
//
// These rules only move timers and repeat requests, so safety does not depend on them.

extension RaftNode {
    private var retryTicks: Int { max(1, configuration.electionTicks / 5) }

    /// Called each tick. A voter that has not answered is not asked again: it may be down for long.
    /// Nor is one that still refuses when it would have missed the same leader, as it refuses a
    /// removed node forever.
    mutating func repeatRefusedPreVotes(_ effects: inout Effects) {
        ticksWithoutLeader = leader == nil ? ticksWithoutLeader + 1 : 0
        guard role == .preCandidate, canStore, !electionHints.campaignsLast,
            ticksWithoutLeader <= 3 * configuration.electionTicks,
            electionElapsed > 0, electionElapsed.isMultiple(of: retryTicks)
        else { return }
        let request = PreVoteRequest(proposedTerm: term.next, last: log.last)
        for voter in ballot.refused {
            effects.send.append(envelope(to: voter, .preVoteRequest(request)))
        }
    }

    /// Called after this node has granted a pre-vote. An older campaign goes on, because only its
    /// timeout shows whether this node is cut off.
    mutating func giveWay(to rival: NodeID, _ request: PreVoteRequest) {
        let patience = configuration.electionTicks / 2
        guard role == .preCandidate, electionElapsed < patience,
            request.last != log.last || rival < id
        else { return }
        becomeFollower(term: term, leader: nil)
        campaign(within: patience + electionHints.voteTicks)
    }

    /// Leaves a winner the time to announce itself. Only a few rounds are quick: each restarts the
    /// voters' timers, so a node that cannot win would keep the one that can from campaigning.
    mutating func repeatElectionSoon() {
        guard term.rawValue - log.last.term.rawValue <= 3 else { return }
        campaign(within: retryTicks + random.below(retryTicks + 1))
    }

    private mutating func campaign(within ticks: Int) {
        electionElapsed = max(electionElapsed, electionTimeout - ticks)
    }
}
