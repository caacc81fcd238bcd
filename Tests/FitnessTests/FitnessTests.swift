// Tests the rules of fitness on nodes that exchange their vitals without delay. The simulator's
// `SickCluster` tests them together with Raft.

import RaftCore
import Testing

@testable import Fitness

@Suite("Fitness")
struct FitnessTests {
    private var nodes = (0..<3).map { Self.node($0, process: 1) }
    private var now = 0
    /// By node.
    private var syncMilliseconds = [2, 2, 2]
    private var bytesPerWrite = 0
    private var lateMilliseconds = [0, 0, 0]
    private var busyMilliseconds = 0
    private var lag = [0, 0, 0]
    private var olderRelease: Int?

    private static func id(_ index: Int) -> NodeID { NodeID(UInt64(index + 1)) }

    private static func node(_ index: Int, process: UInt64) -> Fitness {
        Fitness(
            of: id(index),
            process: process,
            tickMilliseconds: 50,
            electionTicks: 10,
            diskStallTicks: 60
        )
    }

    private var ailments: [Ailment?] { nodes.map(\.judgement.ailment) }
    private var away: [Ailment?] { nodes.map(\.judgement.sendsClientsAway) }
    private var standings: [Standing] { nodes.map(\.judgement.standing) }

    private mutating func run(seconds: Int, failingFromFirstTo failing: [Int] = []) {
        for _ in 0..<20 * seconds {
            now += 50
            for peer in failing { nodes[0].record(Traffic(failures: 1), to: Self.id(peer)) }
            for index in nodes.indices where index != olderRelease {
                let peers = nodes.indices.filter { $0 != index }
                lag[index] += lateMilliseconds[index]
                var sample = Fitness.Sample(
                    at: now + lag[index],
                    peers: peers.map { (Self.id($0), 0) }
                )
                sample.writes = (1, syncMilliseconds[index], bytesPerWrite)
                sample.threadMilliseconds = busyMilliseconds
                guard nodes[index].tick(sample) else { continue }
                for peer in peers { nodes[peer].receive(nodes[index].vitals, from: Self.id(index)) }
            }
        }
    }

    @Test("a disk is slow if it stays far behind the others, unless it writes that much more")
    mutating func disk() {
        for (times, bytes, seconds) in [
            ([90, 1, 1], 0, 9), ([300, 200, 2], 0, 9), ([300, 2, 2], 8 << 20, 20),
            ([900, 2, 2], 0, 2),
        ] {
            (syncMilliseconds, bytesPerWrite) = (times, bytes)
            run(seconds: seconds)
            #expect(standings == [.fit, .fit, .fit])
        }
        run(seconds: 3)
        #expect(ailments == [.slowDisk, nil, nil])
    }

    @Test("a node with a slow disk keeps its clients, unless the disk is stuck")
    mutating func servingWithSlowDisk() {
        for (time, isAway) in [(400, false), (2_000, true), (120, false)] {
            syncMilliseconds[0] = time
            run(seconds: 6)
            #expect(standings[0] == .unfit && away == [isAway ? .slowDisk : nil, nil, nil])
        }
    }

    @Test("a cured node takes clients within seconds, and shields no sick one")
    mutating func cure() {
        lateMilliseconds[0] = 60
        run(seconds: 5)
        #expect(away == [.stalls, nil, nil])
        (lateMilliseconds[0], syncMilliseconds[1]) = (0, 300)
        run(seconds: 12)
        #expect(standings == [.onProbation, .unfit, .fit] && away == [nil, nil, nil])
    }

    @Test("a node with a bad network returns when its test passes, however long that takes")
    mutating func test() {
        run(seconds: 8, failingFromFirstTo: [1, 2])
        #expect(away == [.network, nil, nil] && nodes[0].judgement.needsTest)
        nodes[0].recordTest(reaching: [])
        run(seconds: 60)
        #expect(away == [.network, nil, nil] && standings[0] == .unfit)
        for _ in 0..<5 {
            nodes[0].recordTest(reaching: [NodeID(2)])
            run(seconds: 1)
        }
        #expect(away == [nil, nil, nil] && standings[0] == .onProbation)
    }

    @Test("lost packets count only while no node fills a link", arguments: [0, 2])
    mutating func fullLink(timesFull: Int) {
        var bulk = Traffic(sentPackets: 700)
        bulk.timesFull = timesFull
        for _ in 0..<12 {
            nodes[1].record(bulk, to: NodeID(1))
            for peer in [1, 2] {
                nodes[0].record(Traffic(sentPackets: 50, lostPackets: 5), to: Self.id(peer))
            }
            run(seconds: 1)
        }
        #expect(ailments == [timesFull == 0 ? .network : nil, nil, nil])
    }

    @Test("late ticks are stalls only if the node was not busy", arguments: [0, 30])
    mutating func stalls(busy: Int) {
        (lateMilliseconds[1], busyMilliseconds) = (60, busy)
        run(seconds: 5)
        #expect(ailments == [nil, busy == 0 ? .stalls : nil, nil])
        #expect(nodes[0].judgement.shakyPeers == (busy == 0 ? [NodeID(2)] : []))
    }

    @Test("if most nodes are unfit, they report it, but keep leading")
    mutating func epidemic() {
        (syncMilliseconds[0], lateMilliseconds[1]) = (300, 60)
        run(seconds: 6)
        #expect(ailments == [.slowDisk, .stalls, nil])
        #expect(standings == [.fit, .fit, .fit])
    }

    @Test("clients are sent away only while a majority serves")
    mutating func needed() {
        (lateMilliseconds[0], nodes[1].bestStanding) = (60, .stopping)
        run(seconds: 6)
        #expect(ailments[0] == .stalls && away[0] == nil)
    }

    @Test("failing forwards demote both ends, until a second link shows which end is to blame")
    mutating func forwards() {
        run(seconds: 7, failingFromFirstTo: [1])
        #expect(standings == [.badLink, .badLink, .fit])
        run(seconds: 5, failingFromFirstTo: [2])
        #expect(ailments == [.network, nil, nil])
        run(seconds: 60, failingFromFirstTo: [1])
        #expect(standings == [.unfit, .fit, .fit])
    }

    @Test("the second crash makes a node unfit, and a planned restart clears its record")
    mutating func restarts() {
        run(seconds: 1)
        for (process, isPlanned, isUnfit) in [
            (2, false, false), (3, false, true), (4, true, false), (5, true, false),
        ] {
            if isPlanned { nodes[0].bestStanding = .stopping }
            run(seconds: 1)
            nodes[0] = Self.node(0, process: UInt64(process))
            run(seconds: 1)
            #expect(ailments == [isUnfit ? .unsteady : nil, nil, nil])
        }
    }

    @Test("a node of an older release is fit, and its missing vitals are no bad link")
    mutating func upgrade() {
        (olderRelease, nodes[1].bestStanding) = (2, .lastResort)
        run(seconds: 10)
        #expect(standings == [.fit, .lastResort, .fit])
        #expect(nodes[0].judgement.peerStandings == [NodeID(2): .lastResort])
    }

    @Test("each relapse doubles the wait, up to four minutes, until five calm minutes have passed")
    func probation() {
        var (probation, now) = (Probation(), 0)
        for (calm, wait) in [(0, 30), (1, 60), (1, 120), (1, 240), (299, 240), (300, 30)] {
            now += calm * 1_000
            probation.restart(at: now)
            now += wait * 1_000
            #expect(probation.isRunning(at: now - 1) && !probation.isRunning(at: now))
        }
    }
}
