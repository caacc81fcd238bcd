// Runs a few short simulations. scripts/simulate runs many, and counts their events.

import RaftCore
import Replica
import TestConditions
import Testing

@testable import Simulation

struct RunTests {
    @Test("Leadership settles beside each sickness", .slow, arguments: SickCluster.Fault.allCases)
    func sickness(fault: SickCluster.Fault) {
        #expect(SickCluster(seed: 1, fault: fault).run() == nil)
    }

    @Test("A second sick machine shields no other", .slow, arguments: 1...4 as ClosedRange<UInt64>)
    func twoSicknesses(seed: UInt64) { #expect(TwiceSickCluster(seed: seed).run() == nil) }

    @Test("Copies of nodes do no harm", .slow, arguments: CopyCluster.Story.allCases)
    func copies(story: CopyCluster.Story) {
        for seed in 1...6 as ClosedRange<UInt64> {
            #expect(CopyCluster(seed: seed, story: story).run() == nil)
        }
    }

    @Test(
        "A full store stays within its host under each load",
        .slow,
        arguments: FullCluster.Load.allCases
    )
    func memory(load: FullCluster.Load) {
        let cluster = FullCluster(seed: 1, load: load)
        #expect(cluster.run() == nil)
        #expect(cluster.counts[.slowedTurns] > 0 && cluster.counts[.snapshotsStored] > 3)
        #expect(cluster.peak > cluster.hostBytes / 2)
        #expect((cluster.counts[.longCommands] > 0) == (load == .rewrites))
        #expect((cluster.counts[.evictedClients] > 0) == (load == .crowd))
    }

    @Test("A seed gives the same trace twice", .slow, arguments: [5, 7, 19] as [UInt64])
    func determinism(seed: UInt64) {
        var options = Options(seed: seed)
        options.duration = 8 * Time.second
        options.operations = 50
        var first: [String] = []
        var second: [String] = []
        let one = simulate(options) { first.append($0) }
        let other = simulate(options) { second.append($0) }
        #expect(first.count >= 400)
        #expect(first == second)
        #expect(one.fingerprint == other.fingerprint)
        #expect(one.counts == other.counts)
        #expect(simulate(options).fingerprint == one.fingerprint)
    }

    @Test(
        "A node that is not healed cannot send to the others, or not receive, or not store",
        .slow
    )
    func leftOut() {
        var leftOut: Set<[UInt64]> = []
        for seed in 1...30 as ClosedRange<UInt64> {
            var options = Options(seed: seed)
            options.duration = 4 * Time.second
            options.operations = 20
            let simulator = Simulator(options: options, trace: nil)
            simulator.begin()
            while simulator.phase <= .core, simulator.failure == nil, simulator.handleNextEvent() {
                guard simulator.phase == .core else { continue }
                let core = simulator.phases.core
                for node in simulator.nodes where node.status == .up && !core.contains(node.number)
                {
                    if node.diskFaults.hungUntil == .max { continue }
                    leftOut.insert([seed, node.id.rawValue])
                    guard !simulator.network.isApart(node.number, from: core) else { continue }
                    return #expect(Bool(false), "node \(node.number) of seed \(seed)")
                }
            }
        }
        #expect(leftOut.count >= 15)
    }

    @Test("A permanently stopped node stays down, even if its restart was scheduled")
    func stoppedForGood() {
        var options = Options(seed: 1)
        options.faults = FaultOptions()
        options.aimed.leaderPermille = 0
        options.aimed.scenarioInterval = nil
        let simulator = Simulator(options: options, trace: nil)
        simulator.begin()
        while simulator.now < Time.second, simulator.handleNextEvent() {}
        let node = simulator.nodes[0]
        simulator.crash(node, restartAfter: Time.second)
        simulator.stopPermanently(node)
        while simulator.now < 4 * Time.second, simulator.handleNextEvent() {}
        #expect(simulator.failure == nil)
        #expect(simulator.phase == .safety)
        #expect(node.status == .down)
    }

    @Test("Leaders that step down and promoted learners are counted", .slow)
    func counters() {
        var counts = Counts()
        for seed in 1...40 as ClosedRange<UInt64> {
            let options = Options(seed: seed)
            guard options.faults.membership != nil else { continue }
            counts.add(simulate(options).counts)
            if counts[.stepDowns] > 0, counts[.learnersPromoted] > 0 { break }
        }
        #expect(counts[.stepDowns] > 0)
        #expect(counts[.learnersPromoted] > 0)
    }

    @Test("Each class of fault is in some runs and absent from others")
    func swarm() {
        let runs = (0..<400 as Range<UInt64>).map { Options(seed: $0) }
        func isMixed(_ name: String, _ has: (Options) -> Bool) {
            let count = runs.count(where: has)
            #expect(count >= 10, "\(name): \(count) of \(runs.count)")
            #expect(count <= 390, "\(name): \(count) of \(runs.count)")
        }
        isMixed("crash") { $0.faults.crash != nil }
        isMixed("power loss") { $0.faults.powerLoss != nil }
        isMixed("pause") { $0.faults.pause != nil }
        isMixed("cut") { $0.faults.cut != nil }
        isMixed("clog") { $0.faults.clog != nil }
        isMixed("swizzle") { $0.faults.swizzle != nil }
        isMixed("slow disk") { $0.faults.slowDisk != nil }
        isMixed("hung disk") { $0.faults.hungDisk != nil }
        isMixed("full disk") { $0.faults.fullDisk != nil }
        isMixed("damage") { $0.faults.damage != nil }
        isMixed("wipe") { $0.faults.wipe != nil }
        isMixed("membership") { $0.faults.membership != nil }
        isMixed("transfer") { $0.faults.transfer != nil }
        isMixed("clock") { $0.faults.clock != nil }
        isMixed("upgrade") { $0.faults.upgrade != nil }
        isMixed("downgrade") { $0.faults.upgrade != nil && $0.allowsDowngrades }
        isMixed("drop") { $0.network.dropPermille > 0 }
        isMixed("order") { $0.network.isOrdered }
        isMixed("corruption") { $0.network.corruptPermille > 0 }
        isMixed("I/O error") { $0.disk.errorOneIn > 0 }
        isMixed("stall") { $0.stalls.oneIn > 0 }
        isMixed("stall at reads") { $0.stalls.readOneIn > 0 }
        isMixed("lease") { $0.reads != .quorum }
        isMixed("drift beyond the bound") { $0.exceedsDrift }
        isMixed("rise") { $0.faults.upgrade != nil && $0.risesByItself }
        isMixed("configurations of joiners") { $0.joinersKnowOthers }
        isMixed("snapshots") { $0.tuning.snapshotEntries <= 256 }
        isMixed("priority") { $0.preferred != nil }
        isMixed("stalled disk") { $0.diskStallTicks < .max }
        #expect(Set(runs.map(\.nodes)) == [1, 2, 3, 4, 5, 6, 7])
    }
}

extension Network {
    fileprivate func isApart(_ node: Int, from others: [Int]) -> Bool {
        others.allSatisfy { isCut(from: node, to: $0) }
            || others.allSatisfy { isCut(from: $0, to: node) }
    }
}
