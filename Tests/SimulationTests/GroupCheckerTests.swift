import RaftCore
import Testing

@testable import Simulation

struct GroupCheckerTests {
    private func commit(
        _ checker: inout GroupChecker,
        _ node: RaftNode,
        isLeading: Bool = true,
        isOnMajority: Bool = true
    ) -> String? {
        var checkedCommit = LogIndex.zero
        return checker.checkCommits(node, after: &checkedCommit, isLeading: isLeading) { _ in
            isOnMajority
        }
    }

    @Test("A second leader of a term is found")
    func leaders() {
        var checker = GroupChecker(first: three)
        #expect(checker.checkLeader(raft(1, term: 3, []), isNew: true) == nil)
        #expect(checker.checkLeader(raft(1, term: 3, []), isNew: false) == nil)
        #expect(checker.checkLeader(raft(2, term: 4, []), isNew: true) == nil)
        #expect(checker.checkLeader(raft(2, term: 3, []), isNew: true) != nil)
    }

    @Test("A new leader without a committed entry is found, unless it is of an older term")
    func completeness() {
        var checker = GroupChecker(first: three)
        #expect(commit(&checker, raft(1, term: 3, [entry(1, 1), entry(2, 3)])) == nil)
        #expect(checker.checkLeader(raft(2, term: 4, [entry(1, 1)]), isNew: true) != nil)
        #expect(
            checker.checkLeader(raft(2, term: 5, [entry(1, 1), entry(2, 2)]), isNew: true) != nil
        )
        #expect(checker.checkLeader(raft(2, term: 2, [entry(1, 1)]), isNew: true) == nil)
        #expect(
            checker.checkLeader(raft(3, term: 6, [entry(1, 1), entry(2, 3)]), isNew: true) == nil
        )
    }

    @Test("Two committed entries at one index are found, whether their terms or their bytes differ")
    func safety() {
        var checker = GroupChecker(first: three)
        #expect(commit(&checker, raft(1, term: 3, [entry(1, 1), entry(2, 3)])) == nil)
        #expect(commit(&checker, raft(2, term: 3, [entry(1, 1), entry(2, 3)])) == nil)
        #expect(commit(&checker, raft(2, term: 3, [entry(1, 1), entry(2, 2)])) != nil)
        #expect(commit(&checker, raft(2, term: 3, [entry(1, 1, [8])])) != nil)
    }

    @Test("A commit without a majority is found")
    func majority() {
        var checker = GroupChecker(first: three)
        #expect(commit(&checker, raft(1, term: 1, [entry(1, 1)]), isOnMajority: false) != nil)
    }

    @Test("A follower that commits first is found")
    func follower() {
        var checker = GroupChecker(first: three)
        #expect(commit(&checker, raft(1, term: 1, [entry(1, 1)]), isLeading: false) != nil)
    }

    @Test("Voters change only through a joint phase, and no id is reused")
    func steps() {
        func members(_ roles: [(UInt64, MemberRole)], highest: UInt64 = 0) -> Membership {
            Membership(
                members: roles.map { Member(id: NodeID($0.0), role: $0.1) },
                highestID: NodeID(highest)
            )
        }
        let learning = members([(1, .voter), (2, .voter), (3, .voter), (4, .joining)])
        let joint = members([(1, .outgoing), (2, .voter), (3, .voter), (4, .incoming)])
        let done = members([(2, .voter), (3, .voter), (4, .voter)])
        #expect(GroupChecker.isValidChange(from: three, to: learning))
        #expect(GroupChecker.isValidChange(from: learning, to: joint))
        #expect(GroupChecker.isValidChange(from: joint, to: done))
        #expect(!GroupChecker.isValidChange(from: learning, to: done))
        #expect(!GroupChecker.isValidChange(from: joint, to: learning))
        #expect(!GroupChecker.isValidChange(from: three, to: members([(1, .voter), (2, .voter)])))
        let back = members([(1, .joining), (2, .voter), (3, .voter), (4, .voter)])
        #expect(!GroupChecker.isValidChange(from: done, to: back))
    }

    @Test("Entries that are dropped without a replacement are found")
    func tail() {
        let long = raft(1, term: 3, [entry(1, 1), entry(2, 1), entry(3, 1)])
        #expect(
            GroupChecker.checkTruncation(of: raft(1, term: 3, [entry(1, 1)]), before: long) != nil
        )
        #expect(
            GroupChecker.checkTruncation(
                of: raft(1, term: 3, [entry(1, 1), entry(2, 3)]),
                before: long
            )
                == nil
        )
        #expect(GroupChecker.checkTruncation(of: long, before: long) == nil)
    }

    @Test("A log that does not follow its snapshot is found")
    func conflict() {
        var checker = GroupChecker(first: three)
        #expect(
            checker.checkLogMatching(batch([entry(2, 1), entry(3, 1)], term: 1), after: Term(1))
                == nil
        )
        func after(_ base: LogPosition) -> RaftNode {
            RaftNode(
                configuration: RaftConfiguration(id: NodeID(1), seed: 1),
                hardState: HardState(term: Term(3)),
                snapshot: SnapshotMark(position: base, membership: three),
                base: base,
                entries: [entry(3, 1)]
            )
        }
        #expect(checker.checkLogBase(of: after(entry(2, 1).position).log) == nil)
        #expect(checker.checkLogBase(of: after(entry(2, 0).position).log) != nil)
    }

    @Test("A read that a quorum confirms for a former leader is found")
    func reads() {
        var checker = GroupChecker(first: three)
        #expect(checker.checkLeader(raft(1, term: 3, []), isNew: true, at: 10) == nil)
        #expect(checker.checkLeader(raft(2, term: 4, []), isNew: true, at: 20) == nil)
        #expect(checker.checkQuorumRead(in: Term(3), submittedAt: 15) == nil)
        #expect(
            checker.checkQuorumRead(in: Term(3), submittedAt: 20) == nil,
            "the read may have been requested first"
        )
        #expect(checker.checkQuorumRead(in: Term(3), submittedAt: 21) != nil)
        #expect(checker.checkQuorumRead(in: Term(4), submittedAt: 21) == nil)
    }

    @Test("Only votes that were sent are counted, and only for their candidate and term")
    func votes() {
        var checker = GroupChecker(first: three)
        checker.recordVote(NodeID(2), for: NodeID(1), in: Term(4))
        checker.recordVote(NodeID(3), for: NodeID(2), in: Term(4))
        #expect(checker.voters(for: NodeID(1), in: Term(4)) == [NodeID(2), NodeID(1)])
        #expect(checker.voters(for: NodeID(1), in: Term(5)) == [NodeID(1)])
    }

    @Test("Log matching is violated by a different entry, or a different previous entry")
    func matching() {
        var checker = GroupChecker(first: three)
        let first = batch([entry(1, 1), entry(2, 2)], term: 2)
        #expect(checker.checkLogMatching(first, after: .zero) == nil)
        #expect(checker.checkLogMatching(first, after: .zero) == nil)
        #expect(checker.checkLogMatching(batch([entry(2, 2, [9])], term: 2), after: Term(1)) != nil)
        #expect(checker.checkLogMatching(batch([entry(2, 2)], term: 2), after: Term(2)) != nil)
        #expect(checker.checkLogMatching(batch([entry(2, 3)], term: 3), after: Term(2)) == nil)
    }

    @Test("Another state after the same entry is found")
    func digest() {
        var checker = GroupChecker(first: three)
        #expect(checker.checkAppliedState(LogIndex(5), digest: 1) == nil)
        #expect(checker.checkAppliedState(LogIndex(5), digest: 1) == nil)
        #expect(checker.checkAppliedState(LogIndex(6), digest: 2) == nil)
        #expect(checker.checkAppliedState(LogIndex(5), digest: 2) != nil)
    }

    @Test("A membership counts until a later one is committed")
    func memberships() {
        var checker = GroupChecker(first: three)
        let learner = Member(id: NodeID(4), role: .learner)
        let two = Membership(members: three.members + [learner])
        let change = Entry(term: Term(1), index: LogIndex(1), content: .membership(two))
        #expect(checker.isCurrent(three))
        #expect(commit(&checker, raft(1, term: 1, [change])) == nil)
        #expect(!checker.isCurrent(three))
        #expect(checker.isCurrent(two))
    }
}

struct DurableShadowTests {
    private func message(_ term: UInt64, _ body: Message.Body) -> Message {
        Message(from: NodeID(1), to: NodeID(2), term: Term(term), body: body)
    }

    @Test("A vote may only be sent when it is durable")
    func votes() {
        var shadow = DurableShadow()
        let node = raft(1, term: 2, [])
        let grant = message(2, .voteResponse(VoteResponse(granted: true)))
        let ask = message(2, .voteRequest(VoteRequest(last: .origin, isTransfer: false)))
        #expect(shadow.checkDurability(in: grant, of: node) != nil)
        #expect(shadow.checkDurability(in: ask, of: node) != nil)
        shadow.stored(batch([], term: 2, vote: 2))
        #expect(shadow.checkDurability(in: grant, of: node) == nil)
        #expect(shadow.checkDurability(in: ask, of: node) != nil)
        shadow.stored(batch([], term: 4))
        // It can no longer vote in term 3, so this vote is final.
        let late = message(3, .voteResponse(VoteResponse(granted: true)))
        #expect(shadow.checkDurability(in: late, of: node) == nil)
        #expect(shadow.checkDurability(in: ask, of: node) != nil)
    }

    @Test("An acknowledgement may only be sent when the entry is durable")
    func acknowledgements() {
        var shadow = DurableShadow()
        let node = raft(1, term: 2, [entry(1, 1), entry(2, 2)])
        let one = message(2, .appendResponse(.accepted(match: LogIndex(1))))
        let two = message(2, .appendResponse(.accepted(match: LogIndex(2))))
        #expect(shadow.checkDurability(in: one, of: node) != nil)
        shadow.stored(batch([entry(1, 1)], term: 1))
        #expect(shadow.checkDurability(in: one, of: node) == nil)
        #expect(shadow.checkDurability(in: two, of: node) != nil)
        // Another entry at this index: the acknowledged one was cut off.
        shadow.stored(batch([entry(2, 1)], term: 1))
        #expect(shadow.checkDurability(in: two, of: node) != nil)
        shadow.stored(batch([entry(2, 2)], term: 2))
        #expect(shadow.checkDurability(in: two, of: node) == nil)
    }

    @Test("A node that starts without its durable data is found")
    func start() {
        var shadow = DurableShadow()
        shadow.stored(batch([entry(1, 1), entry(2, 2)], term: 2))
        #expect(shadow.checkRestart(raft(1, term: 2, [entry(1, 1), entry(2, 2)])) == nil)
        #expect(shadow.checkRestart(raft(1, term: 2, [entry(1, 1)])) != nil)
        #expect(shadow.checkRestart(raft(1, term: 2, [entry(1, 1), entry(2, 1)])) != nil)
        shadow.stored(batch([], term: 3, vote: 2))
        #expect(shadow.checkRestart(raft(1, term: 3, [entry(1, 1), entry(2, 2)])) != nil)
        #expect(shadow.checkRestart(raft(1, term: 2, [entry(1, 1), entry(2, 2)])) != nil)
        #expect(shadow.checkRestart(raft(1, term: 4, [entry(1, 1), entry(2, 2)])) == nil)
    }

    @Test(
        "A node that ends its repair without earlier entries or its leader's first one is found"
    )
    func repair() {
        var shadow = DurableShadow()
        shadow.stored(batch([entry(1, 1), entry(2, 1), entry(3, 1)], term: 1))
        shadow.recordLoss(base: .zero, [entry(1, 1)])
        let leader = raft(1, term: 2, [entry(1, 1), entry(2, 1), entry(3, 2), entry(4, 2)])
        func verdict(_ entries: [Entry]) -> String? {
            shadow.checkRepair(
                of: raft(2, term: 2, entries),
                beginning: LogPosition(term: Term(2), index: LogIndex(3)),
                isNeeded: leader.log.contains
            )
        }
        #expect(verdict([entry(1, 1)])?.contains("entry 2, which it had") == true)
        #expect(verdict([entry(1, 1), entry(2, 1)])?.contains("beginning") == true)
        let other = [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)]
        #expect(verdict(other)?.contains("beginning") == true)
        #expect(verdict([entry(1, 1), entry(2, 1), entry(3, 2)]) == nil)
    }

    @Test("After two losses the entries of both must be repaired")
    func secondLoss() {
        var shadow = DurableShadow()
        shadow.stored(batch([entry(1, 1), entry(2, 1)], term: 1))
        shadow.recordLoss(base: .zero, [entry(1, 1)])
        // Acknowledged during the repair.
        var acknowledged = batch([entry(2, 1), entry(3, 1)], term: 1)
        acknowledged.hardState.isRepairing = true
        shadow.stored(acknowledged)
        shadow.recordLoss(base: .zero, [])
        #expect(shadow.isRepairing)
        #expect(shadow.hasLost(LogIndex(3), of: Term(1)))
        #expect(!shadow.hasLost(LogIndex(3), of: Term(2)))
        func verdict(_ entries: [Entry]) -> String? {
            shadow.checkRepair(of: raft(2, term: 1, entries), beginning: nil) { _ in true }
        }
        #expect(verdict([entry(1, 1)])?.contains("entry 2") == true)
        #expect(verdict([entry(1, 1), entry(2, 1)])?.contains("entry 3") == true)
        #expect(verdict([entry(1, 1), entry(2, 1), entry(3, 1)]) == nil)
        shadow.stored(batch([], term: 1))
        #expect(!shadow.isRepairing)
        #expect(!shadow.hasLost(LogIndex(3), of: Term(1)))
    }

    @Test("Entries in an outdated disk copy may be acknowledged")
    func oldImage() {
        var shadow = DurableShadow()
        let log = [entry(1, 1), entry(2, 1), entry(3, 1)]
        shadow.stored(batch(log, term: 1))
        shadow.recordLoss(base: .zero, [entry(1, 1)])
        #expect(!shadow.has(LogIndex(2), of: Term(1)))
        shadow.recordReappeared([entry(1, 1), entry(2, 1)])
        #expect(shadow.has(LogIndex(2), of: Term(1)))
        #expect(!shadow.has(LogIndex(3), of: nil))
        // The log continues from there.
        shadow.stored(batch([entry(3, 2)], term: 2))
        #expect(shadow.has(LogIndex(3), of: Term(2)))
        // A copy that has less than the log removes nothing.
        shadow.recordReappeared([entry(1, 1)])
        #expect(shadow.has(LogIndex(3), of: Term(2)))
    }

    @Test("A snapshot covers the entries that it replaced")
    func base() {
        var shadow = DurableShadow()
        shadow.stored(batch([entry(1, 1), entry(2, 1), entry(3, 1)], term: 1))
        shadow.stored(batch([], term: 1, base: LogPosition(term: Term(1), index: LogIndex(2))))
        #expect(shadow.has(LogIndex(2), of: Term(9)))
        #expect(shadow.has(LogIndex(3), of: Term(1)))
        #expect(!shadow.has(LogIndex(3), of: Term(2)))
        shadow.stored(batch([], term: 1, base: LogPosition(term: Term(1), index: LogIndex(9))))
        #expect(!shadow.has(LogIndex(10), of: nil))
    }
}
