// Records what a node has stored, and checks its messages, restarts and repairs against that.

import RaftCore

/// A reference copy of a node's durable state, which disk faults never damage. The node may only
/// acknowledge data that is recorded here.
struct DurableShadow {
    private var votes: [(term: Term, node: NodeID)] = []
    private(set) var term = Term.zero
    /// The last index that was compacted away.
    private(set) var base = LogIndex.zero
    /// The term of each entry after `base`.
    private var terms: [Term] = []
    /// The log as it was before each loss of entries. Cleared when the repair ends.
    private var losses: [(base: LogIndex, terms: [Term])] = []

    private var last: LogIndex { base.advanced(by: terms.count) }

    /// Records that the node lost part of its log and continues with the rest.
    mutating func recordLoss(base: LogIndex, _ entries: [Entry]) {
        losses.append((self.base, terms))
        self.base = base
        terms = entries.map(\.term)
    }

    /// Records previously truncated entries that reappeared because an outdated disk copy with a
    /// longer log was restored.
    mutating func recordReappeared(_ entries: [Entry]) {
        terms.append(contentsOf: entries.drop { $0.index <= last }.map(\.term))
    }

    /// Whether the node is repairing its log.
    var isRepairing: Bool { !losses.isEmpty }

    /// Whether the node had the entry when it lost a part of its log.
    func hasLost(_ index: LogIndex, of term: Term) -> Bool {
        losses.contains { loss in
            guard index > loss.base else { return true }
            let offset = index.distance(from: loss.base)
            return offset <= loss.terms.count && loss.terms[offset - 1] == term
        }
    }

    /// Checks a node that has just finished its log repair. Returns the violation, or `nil`. The
    /// node must have durably stored each of its former entries that satisfies `isNeeded`, and
    /// `beginning`, the first entry of its leader's term. The leader had all of these when the
    /// repair started.
    func checkRepair(
        of raft: RaftNode,
        beginning: LogPosition?,
        isNeeded: (LogPosition) -> Bool
    ) -> String? {
        func lacks(_ position: LogPosition) -> Bool {
            guard position.index > raft.log.base.index else { return false }
            return !raft.log.contains(position) || raft.log.durable < position.index
        }
        for loss in losses {
            for (offset, term) in loss.terms.enumerated() {
                let index = loss.base.advanced(by: offset + 1)
                let position = LogPosition(term: term, index: index)
                if lacks(position), isNeeded(position) {
                    return "has ended its repair without entry \(index.rawValue), which it had"
                }
            }
        }
        guard let beginning, lacks(beginning) else { return nil }
        return "has ended its repair without the beginning of its leader's term"
    }

    /// Records a batch that has become durable.
    mutating func stored(_ batch: PersistBatch) {
        if !batch.hardState.isRepairing { losses = [] }
        term = batch.hardState.term
        if let vote = batch.hardState.vote, votes.last?.term != batch.hardState.term {
            votes.append((batch.hardState.term, vote))
        }
        if let position = batch.base {
            if contains(position) {
                terms.removeFirst(position.index.distance(from: base))
            } else if position.index != base {
                terms.removeAll()
            }
            base = position.index
        }
        guard let first = batch.entries.first else { return }
        terms.removeSubrange(min(first.index.distance(from: base) - 1, terms.count)...)
        terms.append(contentsOf: batch.entries.map(\.term))
    }

    /// Whether `position` is in the log.
    func contains(_ position: LogPosition) -> Bool {
        let offset = position.index.distance(from: base)
        return offset >= 1 && offset <= terms.count && terms[offset - 1] == position.term
    }

    /// Whether a vote for `node` in `voteTerm` is final: either the vote is durable, or the voter
    /// has stored a later term and no other vote for `voteTerm`.
    func isVoteFinal(for node: NodeID, in voteTerm: Term) -> Bool {
        guard let vote = votes.last(where: { $0.term == voteTerm }) else { return term > voteTerm }
        return vote.node == node
    }

    /// Whether the entry at `index` is durable, with this `term` if given. A compacted entry counts
    /// as durable, whatever its term.
    func has(_ index: LogIndex, of term: Term?) -> Bool {
        if index <= base { return true }
        guard index <= last else { return false }
        return term == nil || terms[index.distance(from: base) - 1] == term
    }

    /// Checks that a restarted node has kept its term, vote and log. Returns the violation, or
    /// `nil`.
    func checkRestart(_ raft: RaftNode) -> String? {
        if raft.term < term { return "has forgotten its term" }
        if raft.term == term, let vote = votes.last(where: { $0.term == term })?.node,
            raft.vote != vote
        {
            return "has forgotten its vote"
        }
        // The whole log is dropped if it contradicts the snapshot.
        let isDropped = raft.log.count == 0 && raft.log.base == raft.snapshot.position
        guard last > raft.log.base.index, !isDropped else { return nil }
        for index in stride(from: last.rawValue, to: raft.log.base.index.rawValue, by: -1) {
            let index = LogIndex(index)
            guard index > base else { break }
            if raft.log.term(at: index) != terms[index.distance(from: base) - 1] {
                return "has forgotten entry \(index.rawValue)"
            }
        }
        return nil
    }

    /// Checks that an outgoing `message` depends only on durable data. Returns the violation, or
    /// `nil`.
    func checkDurability(in message: Message, of raft: RaftNode) -> String? {
        switch message.body {
        case .voteRequest:
            if !isVoteFinal(for: message.from, in: message.term) {
                return "requests votes before its own is durable"
            }
        case .voteResponse(let response):
            if response.granted, !isVoteFinal(for: message.to, in: message.term) {
                return "grants a vote that is not durable"
            }
        case .appendResponse(.accepted(let match)):
            // An acknowledgement from an earlier term is harmless: a majority has moved on to the
            // current term without the entries that this node has since truncated.
            if message.term == raft.term, !has(match, of: raft.log.term(at: match)) {
                return "acknowledges entry \(match.rawValue), which is not durable"
            }
        default: break
        }
        return nil
    }
}
