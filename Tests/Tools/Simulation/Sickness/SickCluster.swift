// Makes one machine or link of a simulated cluster sick, and checks that leadership settles:
//
//     healthy   every group is at its preferred leader
//     sick      after ten seconds the groups are where they should be, and no election follows
//     cured     the node takes clients within 15 s, and the preferred leaders return

import Fitness
import NodeCore
import RaftCore

final class SickCluster: SickMachines {
    private static let sickness = 8_000..<36_000

    private var fault: Fault { episodes[0].fault }
    private var sick: NodeID { episodes[0].sick }
    private var other: NodeID { episodes[0].other }

    init(seed: UInt64, fault: Fault? = nil) {
        var random = Stream(seed: seed, .sickness)
        let fault = fault ?? random.pick(Fault.allCases)
        let count = fault.hasDeath ? 3 : random.pick([3, 3, 5])
        let ids = (1...count).map { NodeID(UInt64($0)) }
        let first = random.below(3)
        let other = ids[(first + random.between(1...count - 1)) % count]
        let episode = Episode(fault: fault, sick: ids[first], other: other, time: Self.sickness)
        super.init([episode], nodeCount: count, random: random)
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
        advance(to: now + (fault.hasDeath ? 24_000 : 10_000))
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
            if now > Self.sickness.upperBound + 15_000, node(sick).judgement.sendsClientsAway != nil
            {
                return "the cured node takes no clients"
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
        // A test that meets a flapping link finds the network at fault.
        let names = fault == .flapping ? [ailment, .network] : [ailment]
        guard names.contains(where: { $0 == judgement.ailment }) else {
            return "the node does not report its ailment"
        }
        let mustLeave = ailment != .slowDisk && !fault.hasDeath
        return (judgement.sendsClientsAway != nil) == mustLeave
            ? nil : "clients must leave it just if they would wait, and a majority serves"
    }

    private var elapsed: Int { now - Self.sickness.lowerBound }

    private func scheduleStops() {
        if fault.hasDeath { after(6_000) { self.crash(self.other, for: 22_500) } }
        for round in 0..<(fault == .crashLoop ? 4 : fault.restartCount) {
            after(round * 7_000) { [self] in
                if fault != .crashLoop { _ = node(sick).core.drain() }
                after(200) { self.crash(self.sick, for: self.random.between(100...1_200)) }
            }
        }
    }
}
