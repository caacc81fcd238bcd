// Kills a new cluster at each moment of its first start.

import Bytes
import Replica
import StateMachine
import TestConditions
import Testing

@testable import Simulation

struct FirstStartTests {
    private func newCluster(seed: UInt64) -> Simulator {
        var options = Options(seed: seed)
        (options.faults.upgrade, options.startsTogether) = (nil, true)
        let simulator = Simulator(options: options, trace: nil)
        simulator.begin()
        return simulator
    }

    /// Runs until the leader has the latest level. Returns the number of events.
    private func finishStart(_ simulator: Simulator) -> Int {
        var count = 0
        while simulator.leadingNode?.process?.replica.machine.level != .latest,
            simulator.failure == nil, simulator.phase < .over, simulator.handleNextEvent()
        {
            count += 1
        }
        return count
    }

    @Test(
        "No restart changes what a new cluster becomes",
        .slow,
        arguments: 1...3 as ClosedRange<UInt64>
    )
    func killed(seed: UInt64) {
        let events = finishStart(newCluster(seed: seed))
        for moment in 0..<100 {
            let simulator = newCluster(seed: seed)
            for _ in 0..<events * moment / 99 { _ = simulator.handleNextEvent() }
            for node in simulator.nodes {
                simulator.crash(node, restartAfter: simulator.options.tick)
            }
            _ = finishStart(simulator)
            let machine = simulator.leadingNode?.process?.replica.machine
            #expect(simulator.failure == nil, "moment \(moment)")
            #expect(machine?.level == .latest && machine?.isTogether == true, "moment \(moment)")
        }
    }
}
