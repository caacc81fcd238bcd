// Brings a node back whose files are a copy, and so may lack terms and votes as well as entries.
//
//     distrusted -- a leader proves itself --> repairing (`LogRepair.swift`) --> whole
//
// A repair needs the node's latest term: otherwise a deposed leader could commit entries with its
// help. So the node neither votes nor answers appends and heartbeats, until its leader has
// confirmed a read with a majority of the other voters. No later leader can exist then.
//
// The distrust is not in the hard state. The driver stores it, and an operator can lift it.

extension ReadRequest {
    /// The bits that mark the id of a distrusted node's request. Other ids are random, and a chance
    /// match only delays them by a round. An older leader ignores the mark.
    static let distrustBits: UInt64 = 0xffff << 48
}

extension RaftNode {
    /// Stops voting and acknowledging, because the node's files may be outdated.
    package mutating func distrustLog() {
        if role != .follower { becomeFollower(term: term, leader: nil) }
        distrust = LossCheck(token: random.next() | ReadRequest.distrustBits)
        // No leader may ever contact a node that is no member, and the driver does not wait for it.
        if membership[id] == nil { startRepair() }
    }

    /// Asks the leader for its proof. Called each tick.
    mutating func requestProof(_ effects: inout Effects) {
        distrust?.ticksLeft -= 1
        guard var check = distrust, check.ticksLeft <= 0, let leader else { return }
        check.ticksLeft = configuration.electionTicks
        distrust = check
        effects.send.append(envelope(to: leader, .readRequest(ReadRequest(id: check.token))))
    }

    /// Starts the repair if `response` is the proof.
    mutating func handleProof(_ response: ReadResponse) {
        guard response.id == distrust?.token, response.commit != nil else { return }
        distrust = nil
        startRepair()
    }
}
