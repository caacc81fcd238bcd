// Makes one machine or link of a simulated cluster sick, and checks that leadership settles:
//
//     healthy   every group is at its preferred leader
//     sick      after ten seconds the groups are where they should be, and no election follows
//     cured     the preferred leaders return

import Fitness
import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import StateMachine

final class SickCluster: BareCluster {
    enum Fault: CaseIterable {
        case slowDisk, stutter, loss, cutLink, flapping, crashLoop
        /// These must not make any node unfit.
        case allDisksSlow, allLinksLossy, restarts, outage, slowDisksAndRestart
        case slowDiskAndDeath

        var restartCount: Int { self == .restarts ? 4 : self == .slowDisksAndRestart ? 1 : 0 }
        var slowsAllDisks: Bool { self == .allDisksSlow || self == .slowDisksAndRestart }

        var ailment: Ailment? {
            switch self {
            case .slowDisk, .slowDiskAndDeath: .slowDisk
            case .stutter: .stalls
            case .loss: .network
            case .flapping, .crashLoop: .unsteady
            case .cutLink, .allDisksSlow, .allLinksLossy, .restarts, .outage, .slowDisksAndRestart:
                nil
            }
        }
    }

    private static let sickness = 8_000..<36_000
    private static let groups = 0..<3

    private let fault: Fault
    private let sick: NodeID
    private let other: NodeID
    private let slowSync: Int
    /// The processes that have ended.
    private var ended: [BareNode] = []

    init(seed: UInt64, fault: Fault? = nil) {
        var random = Stream(seed: seed, .sickness)
        let fault = fault ?? random.pick(Fault.allCases)
        let count = fault == .slowDiskAndDeath ? 3 : random.pick([3, 3, 5])
        let ids = (1...count).map { NodeID(UInt64($0)) }
        let first = random.below(3)
        (sick, other) = (ids[first], ids[(first + random.between(1...count - 1)) % count])
        slowSync = random.between(120...350)
        self.fault = fault
        super.init(nodeCount: count, random: random)
        nodes = ids.map { BareNode($0, Self.groups.map { _ in PlainDisk() }, in: self) }
        write()
    }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer { end() }
        return (firstProblem() ?? failure).map {
            "\(fault) at node \(sick.rawValue) of \(ids.count), after \(now) ms: \($0)"
        }
    }

    private func firstProblem() -> String? {
        advance(to: Self.sickness.lowerBound)
        guard isBalanced else { return "the preferred leaders do not lead" }
        let first = Self.groups.map { node(other).raft($0).term.rawValue }
        scheduleStops()
        advance(to: now + (fault == .slowDiskAndDeath ? 24_000 : 10_000))
        let terms = leaders.map { $0?.term }
        while now < Self.sickness.upperBound, fault.restartCount == 0 {
            if let problem { return problem }
            guard terms == leaders.map({ $0?.term }) else {
                return "leadership does not settle"
            }
            advance(to: now + 500)
        }
        advance(to: Self.sickness.upperBound)
        // A restart needs two elections, and a vote can be split.
        let elections =
            Self.groups.map { node(other).raft($0).term.rawValue - first[$0] }.max() ?? 0
        if fault.restartCount > 0, elections > 6 * fault.restartCount {
            return "elections keep failing"
        }
        while !isBalanced || nodes.contains(where: { $0.judgement.standing > .fit }) {
            guard now < Self.sickness.upperBound + 60_000 else {
                return "the leaders do not return"
            }
            advance(to: now + 500)
        }
        return (nodes + ended).first { $0.wasUnfit && ($0.id != sick || fault.ailment == nil) }.map
        {
            "node \($0.id.rawValue) was unfit without a cause"
        }
    }

    private var problem: String? {
        let leaders = leaders.map { $0?.id }
        if leaders.contains(nil) { return "a group has no leader" }
        if fault == .allDisksSlow, !isBalanced { return "leaders pile up" }
        if fault.ailment != nil || fault == .cutLink, leaders.contains(sick) {
            return "the sick node leads"
        }
        if fault == .cutLink, leaders.contains(other) { return "an end of the cut link leads" }
        let judgement = node(sick).judgement
        // A node that is down or cut off cannot know what its peers think of it.
        guard let ailment = fault.ailment, ailment != .unsteady || elapsed % 7_000 > 3_000 else {
            return nil
        }
        if judgement.ailment != ailment { return "the node does not report its ailment" }
        return judgement.sendsClientsAway == (fault == .slowDiskAndDeath)
            ? "clients must leave it just if a majority is fit" : nil
    }

    private var leaders: [RaftNode?] { Self.groups.map { leader(of: $0)?.raft($0) } }
    private var isBalanced: Bool { zip(leaders, ids).allSatisfy { $0?.id == $1 } }

    /// Writes to each group twice a second.
    private func write() {
        after(500, write)
        let command = Command.call(Call(plain: "SET", "key", value: [1]))
        for node in nodes {
            node.after(0) {
                for group in Self.groups where node.raft(group).isLeader {
                    node.submit(command, of: 0, to: group)
                }
            }
        }
    }

    // MARK: Faults

    private var current: Fault? { Self.sickness.contains(now) ? fault : nil }
    private var elapsed: Int { now - Self.sickness.lowerBound }

    private func scheduleStops() {
        if fault == .slowDiskAndDeath { after(6_000) { self.crash(self.other, for: 22_500) } }
        for round in 0..<(fault == .crashLoop ? 4 : fault.restartCount) {
            after(round * 7_000) { [self] in
                if fault != .crashLoop { _ = node(sick).core.drain() }
                after(200) { self.crash(self.sick, for: self.random.between(100...1_200)) }
            }
        }
    }

    private func crash(_ id: NodeID, for milliseconds: Int) {
        let old = node(id)
        old.core.isStopped = true
        ended.append(old)
        after(milliseconds) { self.nodes[Int(id.rawValue) - 1] = BareNode(id, old.disks, in: self) }
    }

    override func syncTime(at id: NodeID) -> Int {
        current?.slowsAllDisks == true || id == sick && current?.ailment == .slowDisk ? slowSync : 2
    }

    override func pause(of id: NodeID) -> Int {
        current == .stutter && id == sick ? max(0, 300 - now % 600) : 0
    }

    override func delay(from source: BareNode, to id: NodeID) -> Int? {
        let link = [source.id, id]
        var isLost = false
        switch current {
        case .cutLink where link.contains(sick) && link.contains(other): return nil
        case .flapping where link.contains(sick) && elapsed % 7_000 < 1_200: return nil
        case .outage where link.contains(sick): return nil
        case .loss where link.contains(sick), .allLinksLossy: isLost = random.oneIn(8)
        default: break
        }
        let traffic = Traffic(sentPackets: 1, lostPackets: isLost ? 1 : 0)
        source.core.shared.fitness.withLockedValue { $0.record(traffic, to: id) }
        return isLost ? 100 : 1
    }
}
