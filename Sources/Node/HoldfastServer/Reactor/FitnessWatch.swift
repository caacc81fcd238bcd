// Measures the processor and the disk for `Fitness` at each tick of the first reactor, and logs its
// judgement.

import ClusterConfig
import Fitness
import Glibc
import Logging
import NIOConcurrencyHelpers
import NodeBasics
import NodeCore
import NodeStorage
import RaftCore

struct FitnessWatch {
    private var used = (thread: 0, process: 0)
    private var judgement = Judgement()

    mutating func tick(_ reactor: Reactor, diskTicks: Int) {
        let before = used
        used = (milliseconds(CLOCK_THREAD_CPUTIME_ID), milliseconds(CLOCK_PROCESS_CPUTIME_ID))
        let new = reactor.core.judgeFitness { sample in
            sample.threadMilliseconds = used.thread - before.thread
            sample.processMilliseconds = used.process - before.process
            (sample.writes, sample.diskTicks) = (reactor.node.disk.takeWrites(), diskTicks)
            sample.isCopy = reactor.node.space.faults.isCopy
        }
        guard let new else { return }
        log(new, reactor.node)
        judgement = new
    }

    private func milliseconds(_ clock: clockid_t) -> Int { readMicroseconds(of: clock) / 1_000 }

    private func log(_ new: Judgement, _ node: NodeContext) {
        if let cause = new.sendsClientsAway, judgement.sendsClientsAway == nil {
            node.logger.warning(
                "this node cannot serve well, and sends its clients away",
                metadata: ["cause": "\(cause.text)"]
            )
        } else if new.sendsClientsAway == nil, judgement.sendsClientsAway != nil {
            node.logger.notice("this node takes clients again")
        }
        guard new.ailment != judgement.ailment || new.badLinks != judgement.badLinks else { return }
        if let ailment = new.ailment {
            node.logger.warning(
                "this node is unfit to lead, and hands its groups to nodes that are fit",
                metadata: ["cause": "\(ailment.text)"]
            )
        } else if !new.badLinks.isEmpty {
            node.logger.warning(
                "this node has a bad link, and hands its groups to nodes that have none",
                metadata: ["peers": "\(new.badLinks.compactMap(node.members.node).names)"]
            )
        } else {
            node.logger.notice("this node is fit to lead again")
        }
    }
}

extension NodeContext {
    func record(_ traffic: Traffic, to peer: NodeID) {
        fitness.withLockedValue { $0.record(traffic, to: peer) }
    }
}
