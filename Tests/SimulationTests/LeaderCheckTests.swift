import RaftCore
import Replica
import TestConditions
import Testing

@testable import Simulation

/// Plants faults in a valid run, which the checks of leaders must find.
struct LeaderCheckTests {
    private struct Scene {
        var simulator: Simulator
        var leader: SimNode
        var raft: RaftNode

        /// The result of the checks for the leader.
        var verdict: String? { simulator.checkLeader(raft, raft, leader) }
    }

    private static func calmOptions(seed: UInt64) -> Options {
        var options = Options(seed: seed)
        options.nodes = 3
        options.reads = .lease(driftPermille: 100)
        options.votesWithheldFor = options.electionTimeout
        options.exceedsDrift = false
        options.network.dropPermille = 0
        options.network.tailOneIn = 0
        options.disk.errorOneIn = 0
        options.stalls.oneIn = 0
        options.faults = FaultOptions()
        options.aimed.leaderPermille = 0
        options.aimed.scenarioInterval = nil
        return options
    }

    /// Returns a group of three without faults, whose leader has a lease and acknowledgements from
    /// all followers.
    private func scene() throws -> Scene {
        let options = Self.calmOptions(seed: 1)
        let simulator = Simulator(options: options, trace: nil)
        simulator.begin()
        while simulator.failure == nil, simulator.now < 20 * Time.second,
            simulator.handleNextEvent()
        {
            for node in simulator.nodes {
                guard let raft = node.process?.replica.raft, raft.isLeader,
                    let end = raft.leaseEnd, simulator.now > 5 * Time.second,
                    node.clock.instant(at: simulator.now) < end,
                    raft.progress.allSatisfy({ $0.id == raft.id || $0.match > raft.log.base.index })
                else { continue }
                return Scene(simulator: simulator, leader: node, raft: raft)
            }
        }
        throw NoScene(failure: simulator.failure)
    }

    @Test(
        "reset links, and refused ones at one node, cause no election",
        .slow,
        arguments: 1...5 as ClosedRange<UInt64>
    )
    func falseAlarms(seed: UInt64) {
        var options = Self.calmOptions(seed: seed)
        options.reads = .quorum
        options.clocks.driftPPMMax = 0
        options.disk.slowOneIn = 0
        options.diskStallTicks = .max
        options.network.corruptPermille = 0
        options.stalls.readOneIn = 0
        options.faults.falseAlarm = Fault(
            interval: 10 * Time.millisecond...200 * Time.millisecond,
            length: Time.millisecond...Time.second
        )
        options.faults.misledNode = 1 + Int(seed % 3)
        let simulator = Simulator(options: options, trace: nil)
        simulator.begin()
        func run(until end: UInt64) -> UInt64 {
            while simulator.failure == nil, simulator.now < end, simulator.handleNextEvent() {}
            return simulator.counts[.elections]
        }
        let elections = run(until: 5 * Time.second)
        #expect(run(until: 25 * Time.second) == elections && simulator.failure == nil)
        #expect(simulator.counts[.falseAlarms] > 100 && simulator.counts[.leaders] == 1)
    }

    private struct NoScene: Error { var failure: String? }

    /// Returns a leader of a separate group, in a later term than `before`.
    private func lone(_ id: NodeID, after before: Term) throws -> RaftNode {
        var raft = RaftNode(
            configuration: RaftConfiguration(id: id, seed: 1),
            hardState: HardState(term: before),
            snapshot: SnapshotMark(position: .origin, membership: Membership(voters: [id]))
        )
        for _ in 0..<200 where !raft.isLeader {
            var effects = Effects()
            raft.step(.tick, into: &effects)
            raft.flush(into: &effects)
            if let batch = effects.persist { raft.step(.persisted(batch.mark), into: &effects) }
        }
        #expect(raft.isLeader && raft.term > before)
        return raft
    }

    @Test("A valid leader passes all checks")
    func sound() throws {
        let scene = try scene()
        #expect(scene.verdict == nil)
    }

    @Test("A leader without a majority of the votes is found")
    func election() throws {
        let scene = try scene()
        scene.simulator.checker = GroupChecker(first: three)
        let before = try lone(NodeID(7), after: scene.raft.term)
        let verdict = scene.simulator.checkLeader(scene.raft, before, scene.leader)
        #expect(verdict?.contains("votes") == true, "\(verdict ?? "nothing")")
    }

    @Test("A leader that is elected while another holds a lease is found")
    func lease() throws {
        let scene = try scene()
        let other = try #require(scene.simulator.nodes.first { $0.id != scene.leader.id })
        let usurper = try lone(other.id, after: scene.raft.term)
        // Without committed entries: the new leader would lack them.
        scene.simulator.checker = GroupChecker(first: three)
        let before = try #require(other.process?.replica.raft)
        let verdict = scene.simulator.checkLeader(usurper, before, other)
        #expect(verdict?.contains("holds a lease") == true, "\(verdict ?? "nothing")")
    }

    @Test("A lease that outlasts the election of another leader is found")
    func outlived() throws {
        let scene = try scene()
        let usurper = try lone(NodeID(9), after: scene.raft.term)
        #expect(scene.simulator.checker.checkLeader(usurper, isNew: false) == nil)
        #expect(scene.verdict?.contains("another was elected") == true)
    }

    @Test("A leader that counts an entry that is not on a follower's disk is found")
    func match() throws {
        let scene = try scene()
        let follower = try #require(scene.simulator.nodes.first { $0.id != scene.leader.id })
        follower.shadow = DurableShadow()
        #expect(scene.verdict?.contains("believes") == true)
    }

    @Test("An acknowledgement of an entry that the leader does not have is found")
    func acknowledgement() throws {
        let scene = try scene()
        let follower = try #require(scene.simulator.nodes.first { $0.id != scene.leader.id })
        let last = scene.raft.log.last.index
        let message = Message(
            from: follower.id,
            to: scene.leader.id,
            term: scene.raft.term,
            body: .appendResponse(.accepted(match: last))
        )
        let term = scene.raft.term
        #expect(scene.simulator.checkAcknowledgement(in: message, of: scene.raft) == nil)
        let strange = RaftNode(
            configuration: RaftConfiguration(id: follower.id, seed: 1),
            hardState: HardState(term: term),
            snapshot: SnapshotMark(position: .origin, membership: three),
            entries: (1...last.rawValue).map { entry($0, 0) }
        )
        let verdict = scene.simulator.checkAcknowledgement(in: message, of: strange)
        #expect(verdict?.contains("not its leader's") == true, "\(verdict ?? "nothing")")
    }
}
