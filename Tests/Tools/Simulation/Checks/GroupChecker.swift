// Checks what must always hold across all nodes of a group, over all restarts: the properties of
// figure 3 of the Raft paper, and equal states at equal indexes. It runs after every turn of any
// node and checks each entry once.

import RaftCore

/// Checks one group. Each `check` function returns the violation, or `nil`.
struct GroupChecker {
    /// How many of the newest committed entries a new leader is checked for. Log Matching covers
    /// the earlier ones.
    private static let completenessEntriesMax = 64

    private struct StoredEntry {
        var entry: Entry
        var previousTerm: Term?
    }

    /// Every committed entry, by index from 1.
    private(set) var committedEntries: [Entry] = []
    /// For each committed entry, the term of the leader that committed it.
    private var commitTerms: [Term] = []
    /// Every entry that was ever stored, by index and once for each term.
    private var storedEntries: [[StoredEntry]] = []
    /// Every committed membership, with the index of its entry. Never empty.
    private(set) var memberships: [(index: LogIndex, membership: Membership)]
    private var leaders: [Term: NodeID] = [:]
    /// The first entry of each term that had a leader.
    private(set) var firstEntryOfTerm: [Term: LogPosition] = [:]
    /// The time and term of each election that raised `highestLeaderTerm`.
    private var elections: [(time: UInt64, term: Term)] = []
    /// The granted votes.
    private var votes: [Term: [(candidate: NodeID, voter: NodeID)]] = [:]
    /// The state digest after each entry, by index, from the first replica that reported it.
    private var digests: [UInt64?] = []

    /// Creates the checker. `first` is the initial membership of the group.
    init(first: Membership) {
        memberships = [(.zero, first)]
    }

    /// The membership that was committed last.
    var membership: Membership { memberships[memberships.count - 1].membership }

    var highestLeaderTerm: Term { elections.last?.term ?? .zero }

    /// The highest index that was ever committed.
    var committed: LogIndex { LogIndex(UInt64(committedEntries.count)) }

    func isCommitted(_ position: LogPosition) -> Bool {
        guard position.index > .zero, position.index <= committed else { return false }
        return committedEntries[Int(position.index.rawValue) - 1].position == position
    }

    /// Whether `membership` may still form a quorum: no committed membership has superseded it.
    func isCurrent(_ membership: Membership) -> Bool {
        // A placed group may have returned to earlier members, or be about to.
        let last = self.membership
        if membership.isPlaced, membership == last || Self.isValidChange(from: last, to: membership)
        {
            return true
        }
        return !memberships.dropLast().contains { $0.membership == membership }
    }

    /// Checks Log Matching: an index and a term uniquely identify an entry and its predecessor.
    mutating func checkLogMatching(_ batch: PersistBatch, after before: Term?) -> String? {
        var previousTerm = before
        for entry in batch.entries {
            let offset = Int(entry.index.rawValue)
            while storedEntries.count <= offset { storedEntries.append([]) }
            if let known = storedEntries[offset].firstIndex(where: { $0.entry.term == entry.term })
            {
                let stored = storedEntries[offset][known]
                if stored.entry != entry { return "two different entries \(entry.position.text)" }
                if let recorded = stored.previousTerm, let observed = previousTerm,
                    recorded != observed
                {
                    return "two different entries precede entry \(entry.position.text)"
                }
                if stored.previousTerm == nil {
                    storedEntries[offset][known].previousTerm = previousTerm
                }
            } else {
                storedEntries[offset].append(StoredEntry(entry: entry, previousTerm: previousTerm))
            }
            previousTerm = entry.term
        }
        return nil
    }

    /// Checks Election Safety and Leader Completeness.
    mutating func checkLeader(_ raft: RaftNode, isNew: Bool, at time: UInt64 = 0) -> String? {
        if let known = leaders[raft.term], known != raft.id {
            return "two leaders in term \(raft.term.rawValue)"
        }
        leaders[raft.term] = raft.id
        if raft.term > highestLeaderTerm {
            elections.append((time, raft.term))
        }
        guard isNew else { return nil }
        firstEntryOfTerm[raft.term] =
            raft.log.slice(after: raft.log.base.index, through: raft.log.last.index)
            .first { $0.term == raft.term }?.position
        var checked = 0
        for offset in committedEntries.indices.reversed() where commitTerms[offset] < raft.term {
            let entry = committedEntries[offset]
            if entry.index <= raft.log.base.index { break }
            if !raft.log.contains(entry.position) {
                return "the new leader lacks entry \(entry.position.text), which is committed"
            }
            checked += 1
            if checked >= Self.completenessEntriesMax { break }
        }
        return nil
    }

    /// Checks a quorum read requested at `time` (dissertation section 6.4). A majority confirmed
    /// the leader of `term` afterward, so no later term can have had a leader before `time`.
    func checkQuorumRead(in term: Term, submittedAt time: UInt64) -> String? {
        guard let last = elections.last(where: { $0.time < time }), last.term > term else {
            return nil
        }
        return
            "a quorum confirms a read in term \(term.rawValue), after another node became leader "
            + "in term \(last.term.rawValue)"
    }

    /// Records a granted vote when it is sent.
    mutating func recordVote(_ voter: NodeID, for candidate: NodeID, in term: Term) {
        votes[term, default: []].append((candidate, voter))
    }

    /// Returns the nodes whose votes `candidate` may have in `term`, including itself.
    func voters(for candidate: NodeID, in term: Term) -> [NodeID] {
        let others = (votes[term] ?? []).filter { $0.candidate == candidate }.map(\.voter)
        return others + [candidate]
    }

    /// Checks that entries are only dropped if others replace them.
    static func checkTruncation(of raft: RaftNode, before: RaftNode) -> String? {
        let last = raft.log.last
        guard last.index < before.log.last.index, before.log.contains(last) else { return nil }
        return "drops the entries after \(last.text) without replacing them"
    }

    /// Checks that a leader commits only entries of its own term by counting replicas (figure 2).
    /// Entries covered by a snapshot are exempt, because they were already committed.
    static func checkCommitTerm(of raft: RaftNode, before: RaftNode) -> String? {
        guard raft.isLeader, before.isLeader, before.term == raft.term, raft.commit > before.commit,
            raft.commit > raft.snapshot.position.index,
            let term = raft.log.term(at: raft.commit), term != raft.term
        else { return nil }
        return "commits an entry of term \(term.rawValue) by counting replicas"
    }

    /// Checks State Machine Safety up to the node's commit index: each entry must match what other
    /// nodes committed at its index, and be durable on a majority. Only a leader can be the first
    /// to commit an entry.
    mutating func checkCommits(
        _ raft: RaftNode,
        after checked: inout LogIndex,
        isLeading: Bool,
        isOnMajority: (Entry) -> Bool
    ) -> String? {
        while checked < raft.commit {
            let index = checked.next
            if index <= raft.log.base.index {
                // Compacted: only the snapshot's last position can be checked.
                checked = min(raft.commit, raft.log.base.index)
                guard checked.rawValue <= UInt64(committedEntries.count) else {
                    return "a snapshot covers entries that were never committed"
                }
                if checked == raft.log.base.index, checked > .zero,
                    committedEntries[Int(checked.rawValue) - 1].term != raft.log.base.term
                {
                    return "a snapshot ends at the uncommitted entry \(raft.log.base.text)"
                }
                continue
            }
            let entry = raft.log[index]
            if index.rawValue <= UInt64(committedEntries.count) {
                // Already committed: this node must have the same entry.
                let known = committedEntries[Int(index.rawValue) - 1]
                if known != entry {
                    return
                        "commits \(entry.position.text) where \(known.position.text) is committed"
                }
            } else {
                // First commit of this index: it needs a leader and a majority.
                committedEntries.append(entry)
                commitTerms.append(raft.term)
                if !isLeading {
                    return "commits \(entry.position.text), which no leader has committed"
                }
                if case .membership(let next) = entry.content {
                    guard Self.isValidChange(from: membership, to: next) else {
                        return "invalid change from \(membership.text) to \(next.text)"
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
    func checkLogBase(of log: LogWindow) -> String? {
        let index = log.base.index.next
        guard index <= log.last.index else { return nil }
        let entry = log[index]
        guard entry.term >= log.base.term else {
            return "the term decreases after \(log.base.text)"
        }
        let offset = Int(index.rawValue)
        guard offset < storedEntries.count,
            let stored = storedEntries[offset].first(where: { $0.entry.term == entry.term }),
            let previousTerm = stored.previousTerm, previousTerm != log.base.term
        else { return nil }
        return "\(entry.position.text) does not follow \(log.base.text)"
    }

    /// Whether `digest` matches the state recorded after applying the entry at `index`.
    func matchesState(_ index: LogIndex, digest: UInt64) -> Bool {
        let offset = Int(index.rawValue)
        return offset < digests.count && digests[offset] == digest
    }

    /// Checks that all replicas have the same state after applying the entry at `index`.
    mutating func checkAppliedState(_ index: LogIndex, digest: UInt64) -> String? {
        let offset = Int(index.rawValue)
        while digests.count <= offset { digests.append(nil) }
        guard let known = digests[offset] else {
            digests[offset] = digest
            return nil
        }
        return known == digest ? nil : "replica states differ after entry \(index.rawValue)"
    }
}

extension LogPosition {
    /// The position as traces print it: index, then term.
    var text: String { "\(index.rawValue)@\(term.rawValue)" }
}
