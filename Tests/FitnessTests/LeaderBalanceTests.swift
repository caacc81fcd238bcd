import RaftCore
import Testing

@testable import Fitness

@Suite("Balancing of leaders")
struct LeaderBalanceTests {
    private var nodes = (1...3).map {
        RaftNode(
            configuration: .init(id: NodeID($0), seed: $0),
            snapshot: .init(
                position: .origin,
                membership: .init(voters: (1...3).map { NodeID($0) })
            )
        )
    }
    private var balance = LeaderBalance()

    /// Elects node 1.
    init() { for _ in 0..<30 { step(NodeID(1), .tick) } }

    private mutating func step(_ id: NodeID, _ input: Input) {
        var effects = Effects()
        nodes[Int(id.rawValue) - 1].step(input, into: &effects)
        nodes[Int(id.rawValue) - 1].flush(into: &effects)
        if let batch = effects.persist { step(id, .persisted(batch.mark)) }
        for message in effects.send { step(message.to, .received(message)) }
    }

    private mutating func target(of group: UInt16, at tick: Int = 0, alive: Int = 3_000) -> UInt64 {
        balance.transfer(GroupID(group), nodes[0], at: tick) { _ in .init(aliveMilliseconds: alive)
        }?.rawValue ?? 0
    }

    @Test("groups go to the best voters, and among those to their preferred leaders")
    mutating func standings() {
        let table: [(standings: [Standing], targets: [UInt64])] = [
            ([.fit, .fit, .fit], [0, 2, 3, 0]), ([.fit, .lastResort, .unfit], [0, 0, 0, 0]),
            ([.lastResort, .fit, .fit], [2, 2, 3, 3]),
            ([.badLink, .badLink, .lastResort], [3, 3, 3, 3]),
            ([.unfit, .unfit, .lowOnSpace], [0, 0, 0, 0]),
            ([.lowOnSpace, .unfit, .stopping], [2, 2, 2, 2]),
        ]
        for (standings, targets) in table {
            balance = LeaderBalance()
            balance.judgement.standing = standings[0]
            balance.judgement.peerStandings = [NodeID(2): standings[1], NodeID(3): standings[2]]
            #expect((0..<4).map { target(of: $0) } == targets)
        }
    }

    @Test("a node that has just returned gets groups only from an unfit one")
    mutating func steady() {
        #expect(target(of: 1, alive: 2_000) == 0)
        balance.judgement.standing = .unfit
        #expect(target(of: 1, alive: 2_000) == 2)
    }

    @Test("a failed transfer is repeated after a pause, or at once in a new term or at shutdown")
    mutating func pause() {
        #expect([0, 10, 40, 50].map { target(of: 1, at: $0) } == [2, 0, 0, 2])
        step(NodeID(1), .transferLeadership(to: NodeID(2)))
        step(NodeID(2), .transferLeadership(to: NodeID(1)))
        #expect(target(of: 1, at: 60) == 2)
        balance.isStopping = true
        #expect(target(of: 1, at: 61) == 2)
    }

    @Test("an unfit node campaigns later, but it does campaign")
    mutating func campaignsLast() {
        balance.judgement.standing = .unfit
        var (follower, effects, ticks) = (nodes[1], Effects(), 0)
        follower.electionHints = balance.judgement.electionHints(for: follower)
        follower.succeedLeader(rotation: 0, into: &effects)
        while follower.role == .follower, ticks < 100 {
            follower.step(.tick, into: &effects)
            ticks += 1
        }
        #expect(ticks == 11)
    }
}
