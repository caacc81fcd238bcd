// Reports how this host's clock and the groups' clocks differ from those of the other hosts, and
// logs when a large difference begins.

import Logging
import NodeCore
import Replica
import Synchronization

struct ClockWatch {
    private enum Finding: String {
        case outvoted = """
            the machine's clock differs from those of the other nodes: sessions expire by theirs. \
            Correct the clock that is wrong
            """
        case disputed = """
            the clocks of the machines disagree, and no majority decides: correct them, and start \
            the nodes that are down
            """
        case apart = """
            the cluster's time differs from the machines' clocks, and approaches them slowly. See \
            docs/operations/clocks.md
            """
    }

    /// After a pause, the reports of the other clocks are old for some seconds.
    private static let loggedSecondsMin = 60

    private var finding: Finding?

    mutating func tick(_ reactor: Reactor) {
        let (node, hosts) = (reactor.node, reactor.core.hostsTime)
        let (own, now) = (reactor.timeOfDay, reactor.now)
        let (right, range) = (hosts.corrected(own, at: now), hosts.range(at: now))
        let offset =
            (Int(own.milliseconds(since: right)) - Int(right.milliseconds(since: own))) / 1_000
        let spread = Int(range.upperBound.milliseconds(since: range.lowerBound) / 1_000)
        let dispute = hosts.agreement == .disputed ? spread : 0
        node.clockOffsetSeconds.store(offset, ordering: .relaxed)
        node.clockDisputeSeconds.store(dispute, ordering: .relaxed)
        let ahead = reactor.core.groups[0]?.replica.inspect { $0.secondsAhead(of: hosts) } ?? 0
        let new = [(Finding.outvoted, offset), (.disputed, dispute), (.apart, ahead)]
            .first { abs($1) >= Self.loggedSecondsMin }
        defer { finding = new?.0 }
        guard let (kind, seconds) = new, kind != finding else { return }
        node.logger.warning(
            "\(kind.rawValue)",
            metadata: [kind == .disputed ? "seconds" : "seconds-ahead": "\(seconds)"]
        )
    }
}
