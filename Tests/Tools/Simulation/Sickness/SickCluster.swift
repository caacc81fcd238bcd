// Makes one machine or link of a simulated cluster sick, and checks that leadership settles:
//
//     healthy   every group is at its preferred leader
//     sick      after ten seconds the groups are where they should be, and no election follows
//     cured     the preferred leaders return
//
// `SickNode` runs the server's `Fitness` and `LeaderBalance` on bare Raft groups.

import Fitness
import RaftCore

final class SickCluster {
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

    /// All times are milliseconds.
    private static let sickness = 8_000..<36_000

    let ids: [NodeID]
    var random: Stream
    private(set) var now = 0
    private(set) var nodes: [SickNode] = []
    private let fault: Fault
    private let sick: NodeID
    private let other: NodeID
    private let slowSync: Int
    private var queue = EventQueue<() -> Void>()
    private var lastArrivals: [[NodeID]: Int] = [:]

    init(seed: UInt64, fault: Fault? = nil) {
        var random = Stream(seed: seed, .sickness)
        let fault = fault ?? random.pick(Fault.allCases)
        let count = fault == .slowDiskAndDeath ? 3 : random.pick([3, 3, 5])
        ids = (1...count).map { NodeID(UInt64($0)) }
        let first = random.below(3)
        (sick, other) = (ids[first], ids[(first + random.between(1...count - 1)) % count])
        slowSync = random.between(120...350)
        (self.random, self.fault) = (random, fault)
        nodes = ids.map { SickNode($0, in: self) }
    }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer { queue = EventQueue() }
        return firstProblem().map {
            "\(fault) at node \(sick.rawValue) of \(ids.count), after \(now) ms: \($0)"
        }
    }

    private func firstProblem() -> String? {
        advance(to: Self.sickness.lowerBound)
        guard isBalanced else { return "the preferred leaders do not lead" }
        let first = node(other).rafts.map(\.term.rawValue)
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
        let elections = zip(node(other).rafts, first).map { $0.term.rawValue - $1 }.max() ?? 0
        if fault.restartCount > 0, elections > 6 * fault.restartCount {
            return "elections keep failing"
        }
        while !isBalanced || nodes.contains(where: { $0.judgement.standing > .fit }) {
            guard now < Self.sickness.upperBound + 60_000 else {
                return "the leaders do not return"
            }
            advance(to: now + 500)
        }
        return nodes.first { $0.wasUnfit && ($0.id != sick || fault.ailment == nil) }.map {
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

    private var leaders: [RaftNode?] {
        SickNode.groups.map { group in
            nodes.filter(\.isUp).map { $0.rafts[group] }.filter(\.isLeader).max {
                $0.term < $1.term
            }
        }
    }

    private var isBalanced: Bool { zip(leaders, ids).allSatisfy { $0?.id == $1 } }

    private func node(_ id: NodeID) -> SickNode { nodes[Int(id.rawValue) - 1] }

    // MARK: Time

    func after(_ delay: Int, _ event: @escaping () -> Void) {
        queue.schedule(event, at: UInt64(now + delay))
    }

    private func advance(to end: Int) {
        while now < end, let (time, event) = queue.next() {
            now = Int(time)
            event()
        }
    }

    // MARK: Faults

    private var current: Fault? { Self.sickness.contains(now) ? fault : nil }
    private var elapsed: Int { now - Self.sickness.lowerBound }

    private func scheduleStops() {
        if fault == .slowDiskAndDeath { after(6_000) { self.node(self.other).crash(for: 22_500) } }
        for round in 0..<(fault == .crashLoop ? 4 : fault.restartCount) {
            after(round * 7_000) { [self] in
                if fault != .crashLoop { node(sick).drain() }
                after(200) { self.node(self.sick).crash(for: self.random.between(100...1_200)) }
            }
        }
    }

    func syncTime(at id: NodeID) -> Int {
        current?.slowsAllDisks == true || id == sick && current?.ailment == .slowDisk ? slowSync : 2
    }

    /// For how long the node's process is still stopped.
    func pause(of id: NodeID) -> Int {
        current == .stutter && id == sick ? max(0, 300 - now % 600) : 0
    }

    /// Delivers a packet in order, as TCP does.
    func send(from source: SickNode, to id: NodeID, _ deliver: @escaping (SickNode) -> Void) {
        let link = [source.id, id]
        var isLost = false
        switch current {
        case .cutLink where link.contains(sick) && link.contains(other): return
        case .flapping where link.contains(sick) && elapsed % 7_000 < 1_200: return
        case .outage where link.contains(sick): return
        case .loss where link.contains(sick), .allLinksLossy: isLost = random.oneIn(8)
        default: break
        }
        source.fitness.record(Traffic(sentPackets: 1, lostPackets: isLost ? 1 : 0), to: id)
        let arrival = max(lastArrivals[link] ?? 0, now + (isLost ? 100 : 1))
        lastArrivals[link] = arrival
        let target = node(id)
        target.after(arrival - now) {
            target.received(from: source.id)
            deliver(target)
        }
    }
}
