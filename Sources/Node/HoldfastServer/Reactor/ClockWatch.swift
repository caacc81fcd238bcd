// Reports how this host's clock differs from those of the other hosts, and logs when a large
// difference begins.

import Logging
import NodeCore
import Replica
import Synchronization

struct ClockWatch {
    private enum Finding: String {
        case outvoted = """
            the machine's clock differs from those of the other nodes: dates follow theirs. \
            Correct the clock that is wrong
            """
        case disputed = """
            the clocks of the machines disagree, and no majority decides: correct them, and start \
            the nodes that are down
            """
    }

    /// After a pause, the reports of the other clocks are old for some seconds.
    private static let loggedSecondsMin = 60

    private var finding: Finding?

    mutating func tick(_ reactor: Reactor) {
        let (node, hosts) = (reactor.node, reactor.core.hostsTime)
        let now = reactor.now
        let (own, right, range) = (
            hosts.own(at: now), hosts.corrected(at: now), hosts.range(at: now)
        )
        let offset =
            (Int(own.milliseconds(since: right)) - Int(right.milliseconds(since: own))) / 1_000
        let spread = Int(range.upperBound.milliseconds(since: range.lowerBound) / 1_000)
        let dispute = hosts.agreement == .disputed ? spread : 0
        node.clockOffsetSeconds.store(offset, ordering: .relaxed)
        node.clockDisputeSeconds.store(dispute, ordering: .relaxed)
        let new = [(Finding.outvoted, offset), (.disputed, dispute)].first {
            abs($1) >= Self.loggedSecondsMin
        }
        defer { finding = new?.0 }
        guard let (kind, seconds) = new, kind != finding else { return }
        node.logger.warning(
            "\(kind.rawValue)",
            metadata: [kind == .disputed ? "seconds" : "seconds-ahead": "\(seconds)"]
        )
    }
}
