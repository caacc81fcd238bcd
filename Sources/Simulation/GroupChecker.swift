// Checks what must always hold across all nodes of a group, over all restarts: the properties of
// figure 3 of the Raft paper, and equal states at equal indexes. It runs after every turn of any
// node and checks each entry once.

import RaftCore

/// A reference copy of a node's durable state, which disk faults never damage. The node may only
/// acknowledge data that is recorded here.
struct DurableShadow {
    private var votes: [(term: Term, node: NodeID)] = []
    private(set) var term = Term.zero
    private(set) var base = LogIndex.zero
    private var terms: [Term] = []
    /// The log as it was before each loss of entries. Cleared when the repair ends.
    private var losses: [(base: LogIndex, terms: [Term])] = []

    private var last: LogIndex { base.advanced(by: terms.count) }

    /// Records that the node lost part of its log and continues with the rest.
    mutating func salvaged(base: LogIndex, _ entries: [Entry]) {
        losses.append((self.base, terms))
        self.base = base
        terms = entries.map(\.term)
    }

    /// Records previously truncated entries that reappeared because an outdated disk copy with a
    /// longer log was restored.
    mutating func regained(_ entries: [Entry]) {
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
    func brokenRepair(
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

    mutating func stored(_ batch: PersistBatch) {
        if !batch.hardState.isRepairing { losses = [] }
        term = batch.hardState.term
        if let vote = batch.hardState.vote, votes.last?.term != batch.hardState.term {
            votes.append((batch.hardState.term, vote))
        }
        if let position = batch.base {
            if continues(position) {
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
    func continues(_ position: LogPosition) -> Bool {
        let offset = position.index.distance(from: base)
        return offset >= 1 && offset <= terms.count && terms[offset - 1] == position.term
    }

    /// Whether a vote for `node` in `voteTerm` is final: either the vote is durable, or the voter
    /// has stored a later term and no other vote for `voteTerm`.
    func isVoteFinal(for node: NodeID, in voteTerm: Term) -> Bool {
        guard let vote = votes.last(where: { $0.term == voteTerm }) else { return term > voteTerm }
        return vote.node == node
    }

    /// Whether the entry at `index` is durable, with this `term` if given.
    func has(_ index: LogIndex, of term: Term?) -> Bool {
        if index <= base { return true }
        guard index <= last else { return false }
        return term == nil || terms[index.distance(from: base) - 1] == term
    }

    /// Checks that a restarted node has kept its term, vote and log. Returns the violation, or
    /// `nil`.
    func brokenStart(_ raft: RaftNode) -> String? {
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
    func brokenDurability(in message: Message, of raft: RaftNode) -> String? {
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

/// Checks one group.
struct GroupChecker {
    private struct Slot {
        var entry: Entry
        var previous: Term?
    }

    /// Every committed entry, by index from 1.
    private(set) var truth: [Entry] = []
    /// For each committed entry, the term of the leader that committed it.
    private var committedIn: [Term] = []
    /// Every entry that was ever stored, by index and once for each term.
    private var slots: [[Slot]] = []
    /// Every committed membership, with the index of its entry. Never empty.
    private(set) var memberships: [(index: LogIndex, membership: Membership)]
    private var leaders: [Term: NodeID] = [:]
    /// The first entry of each term that had a leader.
    private(set) var beginnings: [Term: LogPosition] = [:]
    /// The time and term of each election that raised `highestTermLed`.
    private var elections: [(time: UInt64, term: Term)] = []
    /// The granted votes.
    private var votes: [Term: [(candidate: NodeID, voter: NodeID)]] = [:]
    private var digests: [UInt64?] = []

    /// Creates the checker. `first` is the initial membership of the group.
    init(first: Membership) {
        memberships = [(.zero, first)]
    }

    /// The membership that was committed last.
    var membership: Membership { memberships[memberships.count - 1].membership }

    var highestTermLed: Term { elections.last?.term ?? .zero }

    /// The highest index that was ever committed.
    var committed: LogIndex { LogIndex(UInt64(truth.count)) }

    func isCommitted(_ position: LogPosition) -> Bool {
        guard position.index > .zero, position.index <= committed else { return false }
        return truth[Int(position.index.rawValue) - 1].position == position
    }

    /// Whether `membership` may still form a quorum: no committed membership has superseded it.
    func isCurrent(_ membership: Membership) -> Bool {
        !memberships.dropLast().contains { $0.membership == membership }
    }

    /// Checks Log Matching: an index and a term uniquely identify an entry and its predecessor.
    mutating func stored(_ batch: PersistBatch, after before: Term?) -> String? {
        var previous = before
        for entry in batch.entries {
            let offset = Int(entry.index.rawValue)
            while slots.count <= offset { slots.append([]) }
            if let known = slots[offset].firstIndex(where: { $0.entry.term == entry.term }) {
                let slot = slots[offset][known]
                if slot.entry != entry { return "two different entries \(entry.position.text)" }
                if let left = slot.previous, let right = previous, left != right {
                    return "two different entries precede entry \(entry.position.text)"
                }
                if slot.previous == nil { slots[offset][known].previous = previous }
            } else {
                slots[offset].append(Slot(entry: entry, previous: previous))
            }
            previous = entry.term
        }
        return nil
    }

    /// Checks Election Safety and Leader Completeness.
    mutating func leads(_ raft: RaftNode, isNew: Bool, at time: UInt64 = 0) -> String? {
        if let known = leaders[raft.term], known != raft.id {
            return "two leaders in term \(raft.term.rawValue)"
        }
        leaders[raft.term] = raft.id
        if raft.term > highestTermLed {
            elections.append((time, raft.term))
        }
        guard isNew else { return nil }
        beginnings[raft.term] =
            raft.log.slice(after: raft.log.base.index, through: raft.log.last.index)
            .first { $0.term == raft.term }?.position
        var looked = 0
        for offset in truth.indices.reversed() where committedIn[offset] < raft.term {
            let entry = truth[offset]
            if entry.index <= raft.log.base.index { break }
            if !raft.log.contains(entry.position) {
                return "the new leader lacks entry \(entry.position.text), which is committed"
            }
            looked += 1
            if looked >= 64 { break }
        }
        return nil
    }

    /// Checks a quorum read requested at `time` (dissertation section 6.4). A majority confirmed
    /// the leader of `term` afterward, so no later term can have had a leader before `time`.
    func brokenRead(in term: Term, askedAt time: UInt64) -> String? {
        guard let last = elections.last(where: { $0.time < time }), last.term > term else {
            return nil
        }
        return
            "a quorum confirms a read in term \(term.rawValue), after another node became leader "
            + "in term \(last.term.rawValue)"
    }

    /// Records a granted vote when it is sent.
    mutating func voted(_ voter: NodeID, for candidate: NodeID, in term: Term) {
        votes[term, default: []].append((candidate, voter))
    }

    /// Returns the nodes whose votes `candidate` may have in `term`, including itself.
    func voters(for candidate: NodeID, in term: Term) -> [NodeID] {
        let others = (votes[term] ?? []).filter { $0.candidate == candidate }.map(\.voter)
        return others + [candidate]
    }

    /// Checks that entries are only dropped if others replace them.
    static func brokenTail(of raft: RaftNode, before: RaftNode) -> String? {
        let last = raft.log.last
        guard last.index < before.log.last.index, before.log.contains(last) else { return nil }
        return "drops the entries after \(last.text) without replacing them"
    }

    /// Checks that a leader commits only entries of its own term by counting replicas (figure 2).
    /// Entries covered by a snapshot are exempt, because they were already committed.
    static func brokenCount(of raft: RaftNode, before: RaftNode) -> String? {
        guard raft.isLeader, before.isLeader, before.term == raft.term, raft.commit > before.commit,
            raft.commit > raft.snapshot.position.index,
            let term = raft.log.term(at: raft.commit), term != raft.term
        else { return nil }
        return "commits an entry of term \(term.rawValue) by counting"
    }

    /// Checks State Machine Safety up to the node's commit index: each entry must match what other
    /// nodes committed at its index, and be durable on a majority. Only a leader can be the first
    /// to commit an entry.
    mutating func committed(
        _ raft: RaftNode,
        after checked: inout LogIndex,
        isLeading: Bool,
        isOnMajority: (Entry) -> Bool
    ) -> String? {
        while checked < raft.commit {
            let index = checked.next
            if index <= raft.log.base.index {
                checked = min(raft.commit, raft.log.base.index)
                guard checked.rawValue <= UInt64(truth.count) else {
                    return "a snapshot covers entries that were never committed"
                }
                if checked == raft.log.base.index, checked > .zero,
                    truth[Int(checked.rawValue) - 1].term != raft.log.base.term
                {
                    return "a snapshot covers another entry \(raft.log.base.text)"
                }
                continue
            }
            let entry = raft.log[index]
            if index.rawValue <= UInt64(truth.count) {
                let known = truth[Int(index.rawValue) - 1]
                if known != entry {
                    return
                        "commits \(entry.position.text) where \(known.position.text) is committed"
                }
            } else {
                truth.append(entry)
                committedIn.append(raft.term)
                if !isLeading {
                    return "commits \(entry.position.text), which no leader has committed"
                }
                if case .membership(let next) = entry.content {
                    guard Self.isStep(from: membership, to: next) else {
                        return "members change from \(membership.text) to \(next.text)"
                    }
                    memberships.append((index, next))
                }
                if !isOnMajority(entry) {
                    return "commits \(entry.position.text), which a majority does not have"
                }
            }
            checked = index
        }
        return nil
    }

    /// Checks Log Matching at the start of a log, where a snapshot has replaced earlier entries.
    func brokenStart(of log: LogWindow) -> String? {
        let index = log.base.index.next
        guard index <= log.last.index else { return nil }
        let entry = log[index]
        guard entry.term >= log.base.term else { return "terms fall after \(log.base.text)" }
        let offset = Int(index.rawValue)
        guard offset < slots.count,
            let slot = slots[offset].first(where: { $0.entry.term == entry.term }),
            let previous = slot.previous, previous != log.base.term
        else { return nil }
        return "\(entry.position.text) does not follow \(log.base.text)"
    }

    /// Whether `digest` matches the state recorded after applying the entry at `index`.
    func isState(_ index: LogIndex, digest: UInt64) -> Bool {
        let offset = Int(index.rawValue)
        return offset < digests.count && digests[offset] == digest
    }

    /// Checks that all replicas have the same state after applying the entry at `index`.
    mutating func applied(_ index: LogIndex, digest: UInt64) -> String? {
        let offset = Int(index.rawValue)
        while digests.count <= offset { digests.append(nil) }
        guard let known = digests[offset] else {
            digests[offset] = digest
            return nil
        }
        return known == digest ? nil : "another state after entry \(index.rawValue)"
    }
}

extension LogPosition {
    /// The position as traces print it: index, then term.
    var text: String { "\(index.rawValue)@\(term.rawValue)" }
}
