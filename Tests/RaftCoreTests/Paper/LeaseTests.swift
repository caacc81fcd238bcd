// Dissertation 6.4.1: reads by lease, with the corrections in Lease.swift.

import RaftCore
import Testing

@Suite("Leases (dissertation 6.4.1)")
struct LeaseTests {
    private static let withheldFor: UInt64 = 900_000_000
    private static let drift: UInt64 = 100
    /// withheldFor * (1 - drift) / (1 + drift)
    private static let length: UInt64 = 736_363_636

    private static func cluster(size: Int = 3, logs: Bool = false) -> Cluster {
        var cluster = Cluster(size: size) {
            $0.votesWithheldFor = withheldFor
            $0.reads = .lease(driftPermille: drift)
        }
        cluster.pass(nanoseconds: withheldFor)
        return cluster
    }

    private static func led() -> Cluster {
        var cluster = cluster()
        cluster.campaign(NodeID(1))
        cluster.tick(NodeID(1), count: 2)
        cluster.settle()
        return cluster
    }

    private static func read(_ cluster: inout Cluster) -> Instant? {
        let before = cluster.readable.count
        cluster.step(NodeID(1), .read(ReadToken(rawValue: 1)))
        return cluster.readable.count > before ? cluster.readable.last?.validUntil : nil
    }

    /// "The leader would use the normal heartbeat mechanism to maintain a lease. Once the leader's
    /// heartbeats were acknowledged by a majority of the cluster, it would extend its lease"
    @Test("a read under a lease needs no message, and returns the end of the lease")
    func readsByLease() {
        var cluster = Self.led()
        let until = Self.read(&cluster)
        #expect(cluster.network.isEmpty)
        #expect(until.map { $0 > cluster.members[0].clock } == true)
        #expect(cluster.readable.last?.index == cluster[1].commit)
    }

    @Test("a lease starts when the heartbeat is sent, not when the response arrives")
    func fromSendTime() {
        var cluster = Self.led()
        cluster.pass(nanoseconds: 2_000_000_000)
        cluster.tick(NodeID(1), count: 2)
        let sentAt = cluster.members[0].clock
        cluster.pass(nanoseconds: 300_000_000)
        cluster.settle()
        #expect(cluster[1].leaseEnd == sentAt.advanced(by: Self.length))
    }

    @Test("a response to an earlier heartbeat does not count for a later one")
    func fromItsOwnRound() {
        var cluster = Self.led()
        cluster.pass(nanoseconds: 2_000_000_000)
        cluster.tick(NodeID(1), count: 2)
        let (sentAt, earlier) = (cluster.members[0].clock, cluster.network)
        cluster.pass(nanoseconds: 300_000_000)
        cluster.tick(NodeID(1), count: 2)
        #expect(cluster.network.count > earlier.count)
        cluster.network = earlier
        cluster.settle()
        #expect(cluster[1].leaseEnd == sentAt.advanced(by: Self.length))
    }

    @Test("a read after the end of a lease uses a round of heartbeats")
    func fallsBack() {
        var cluster = Self.led()
        cluster.pass(nanoseconds: Self.length)
        cluster.step(NodeID(1), .read(ReadToken(rawValue: 7)))
        #expect(cluster.readable.isEmpty)
        #expect(cluster.sent(where: \.isHeartbeat).count == 2)
        cluster.settle()
        #expect(cluster.readable.map(\.validUntil) == [nil])
    }

    @Test("one response is enough in a group of three, but not in a group of five")
    func majority() {
        for size in [3, 5] {
            var cluster = Self.cluster(size: size)
            cluster.campaign(NodeID(1))
            for id in 3...UInt64(size) { cluster.isolate(NodeID(id)) }
            cluster.pass(nanoseconds: 2_000_000_000)
            cluster.tick(NodeID(1), count: 2)
            cluster.settle()
            let isLeased = cluster[1].leaseEnd.map { $0 > cluster.members[0].clock } == true
            #expect(isLeased == (size == 3))
        }
    }

    @Test("there is no lease if reads are configured to use the quorum")
    func quorumRule() {
        var cluster = Cluster(size: 3) { $0.votesWithheldFor = Self.withheldFor }
        cluster.pass(nanoseconds: Self.withheldFor)
        cluster.campaign(NodeID(1))
        cluster.tick(NodeID(1), count: 2)
        cluster.settle()
        #expect(cluster[1].isLeader)
        #expect(cluster[1].leaseEnd == nil)
    }

    @Test("there is no lease before the first commit of the term, whatever the responses")
    func notBeforeFirstCommit() {
        var cluster = Self.cluster()
        cluster.winElection(NodeID(1))
        cluster.network = []
        cluster.tick(NodeID(1), count: 2)
        cluster.settleWithoutAppends()
        #expect(cluster[1].commit == .zero)
        #expect(cluster[1].leaseEnd == nil)
        cluster.run(ticks: 4)
        #expect(cluster[1].commit > .zero)
        #expect(cluster[1].leaseEnd != nil)
    }

    @Test("a response to an old round does not extend the lease")
    func oldRound() {
        var cluster = Self.led()
        cluster.tick(NodeID(1), count: 2)
        let heartbeats = cluster.network
        cluster.settle()
        let end = cluster[1].leaseEnd
        cluster.pass(nanoseconds: 300_000_000)
        cluster.network = heartbeats
        cluster.settle()
        #expect(cluster[1].leaseEnd == end)
    }

    @Test("a response to a round that is no longer tracked proves nothing")
    func forgottenRound() {
        var cluster = Self.cluster()
        cluster.campaign(NodeID(1))
        cluster.losing = { $0.from == NodeID(2) }
        cluster.tick(NodeID(1), count: 2)
        let heartbeats = cluster.network.filter { $0.to == NodeID(2) && $0.isHeartbeat }
        // Node 3 keeps the leader in office meanwhile.
        cluster.run(ticks: 2 * 2 * Limits.trackedRounds + 2)
        #expect(cluster[1].isLeader)
        let confirmedAt = cluster[1].progress[1].confirmedAt
        cluster.losing = nil
        cluster.network = heartbeats
        cluster.settle()
        #expect(cluster[1].progress[1].round > .none)
        #expect(cluster[1].progress[1].confirmedAt == confirmedAt)
    }

    @Test("the lease of one leadership does not count in the next")
    func newLeadership() {
        var cluster = Self.led()
        cluster.step(NodeID(1), .received(heartbeat(from: 2, to: 1, term: 2)))
        #expect(cluster[1].leaseEnd == nil)
        cluster.pass(nanoseconds: Self.withheldFor)
        cluster.winElection(NodeID(1))
        #expect(cluster[1].isLeader)
        #expect(cluster[1].leaseEnd == nil)
    }

    // MARK: Leadership transfer

    @Test(
        "there is no lease during a transfer; it returns if no node was told to campaign"
    )
    func transferPending() {
        var cluster = Self.led()
        cluster.isolate(NodeID(3))
        cluster.commit(1)
        cluster.step(NodeID(1), .transferLeadership(to: NodeID(3)))
        #expect(cluster[1].leaseEnd == nil)
        cluster.run(ticks: cluster[1].configuration.electionTicks + 4)
        #expect(cluster[1].isLeader)
        #expect(!cluster[1].isTransferring)
        #expect(cluster[1].leaseEnd != nil)
    }

    /// The target may receive the message at any time, and then gets votes that are withheld from
    /// others.
    @Test("there is no lease for the rest of the term after a node was told to campaign")
    func transferForfeits() {
        var cluster = Self.led()
        cluster.step(NodeID(1), .transferLeadership(to: NodeID(3)))
        let order = cluster.network.filter { $0.body == .timeoutNow }
        #expect(order.count == 1)
        cluster.network = []
        cluster.run(ticks: cluster[1].configuration.electionTicks + 20)
        #expect(cluster[1].isLeader)
        #expect(!cluster[1].isTransferring)
        #expect(cluster[1].leaseEnd == nil)
        // The message finally arrives: the group follows, although it withheld votes a moment ago.
        cluster.network = order
        cluster.settle()
        #expect(cluster[3].isLeader)
    }

    @Test("a lease read is withdrawn if a node is told to campaign in the same turn")
    func readAndTransferInOneTurn() {
        let cluster = Self.led()
        var node = cluster[1]
        var effects = Effects()
        node.setClock(cluster.members[0].clock)
        node.step(.read(ReadToken(rawValue: 1)), into: &effects)
        #expect(effects.readable.count == 1)
        node.step(.transferLeadership(to: NodeID(3)), into: &effects)
        node.flush(into: &effects)
        #expect(effects.send.contains { $0.body == .timeoutNow })
        #expect(effects.readable.isEmpty)
        #expect(effects.unreadable == [ReadToken(rawValue: 1)])
    }

    // MARK: Withheld votes

    @Test("a node that received from a leader votes for no other node for a fixed time")
    func votesAreWithheld() {
        var cluster = Self.led()
        let heardAt = cluster.members[1].clock
        // The ticks of an election timeout alone are not enough.
        cluster.step(NodeID(2), .tick)
        for _ in 0..<40 { cluster.step(NodeID(2), .tick) }
        cluster.network = []
        #expect(cluster[2].role == .follower, "nor does it campaign itself")
        let last = cluster[2].log.last
        cluster.step(NodeID(2), .received(preVoteRequest(from: 3, to: 2, term: 1, last: last)))
        cluster.step(NodeID(2), .received(voteRequest(from: 3, to: 2, term: 2, last: last)))
        cluster.sync(NodeID(2))
        #expect(cluster.votesGranted(to: NodeID(3)) == 0)
        #expect(cluster[2].term == Term(1))
        cluster.members[1].clock = heardAt.advanced(by: Self.withheldFor)
        cluster.step(NodeID(2), .received(voteRequest(from: 3, to: 2, term: 2, last: last)))
        cluster.sync(NodeID(2))
        #expect(cluster.votesGranted(to: NodeID(3)) == 1)
    }

    @Test("a newer term from another source does not end the time without votes")
    func newTermDoesNotEndIt() {
        var cluster = Self.led()
        let stale = message(from: 3, to: 2, term: 5, .appendResponse(.stale))
        cluster.step(NodeID(2), .received(stale))
        #expect(cluster[2].term == Term(5))
        let last = cluster[2].log.last
        cluster.step(NodeID(2), .received(voteRequest(from: 3, to: 2, term: 5, last: last)))
        cluster.sync(NodeID(2))
        #expect(cluster.votesGranted(to: NodeID(3)) == 0)
    }

    @Test("a restarted node withholds its vote, and does not campaign, for the same time")
    func restart() {
        var cluster = Self.led()
        cluster.crash(NodeID(2))
        cluster.restart(NodeID(2))
        let startedAt = cluster.members[1].clock
        cluster.network = []
        for _ in 0..<40 { cluster.step(NodeID(2), .tick) }
        #expect(cluster[2].role == .follower)
        #expect(cluster.network.isEmpty)
        let last = position(9, 99)
        cluster.members[1].clock = startedAt.advanced(by: Self.withheldFor - 1)
        cluster.step(NodeID(2), .received(voteRequest(from: 3, to: 2, term: 9, last: last)))
        cluster.sync(NodeID(2))
        #expect(cluster.votesGranted(to: NodeID(3)) == 0)
        cluster.members[1].clock = startedAt.advanced(by: Self.withheldFor)
        cluster.step(NodeID(2), .tick)
        #expect(cluster[2].role == .preCandidate)
    }

    @Test("a candidate that the leader itself sent gets votes that are withheld from others")
    func transferIsExempt() {
        var cluster = Self.led()
        let last = cluster[2].log.last
        let request = voteRequest(from: 3, to: 2, term: 2, last: last, isTransfer: true)
        cluster.step(NodeID(2), .received(request))
        cluster.sync(NodeID(2))
        #expect(cluster.votesGranted(to: NodeID(3)) == 1)
    }

    @Test("only a heartbeat for a lease extends the time without votes", arguments: [true, false])
    func heartbeatRenews(isForLease: Bool) {
        var cluster = Self.led()
        cluster.pass(nanoseconds: Self.withheldFor)
        let beat = Heartbeat(commit: .zero, round: .none, isForLease: isForLease)
        cluster.step(NodeID(2), .received(message(from: 1, to: 2, term: 1, .heartbeat(beat))))
        cluster.pass(nanoseconds: Self.withheldFor - 1)
        for _ in 0..<40 { cluster.step(NodeID(2), .tick) }
        #expect(cluster[2].role == (isForLease ? .follower : .preCandidate))
    }
}
