// Collects the events that no replicated command causes: refused attempts, and new encryption keys.
// The first Raft group (group 0) records them. A running node sends it at most one report a minute,
// so that unauthenticated clients cannot cause a flood of writes or events.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests
import Sealing
import StateMachine

final class EventReports: Sendable {
    private let state = NIOLockedValueBox((refusals: RefusalTally(), events: [SessionEvent]()))
    /// The report that `deliver` could not send before its task was cancelled.
    private let unsent = NIOLockedValueBox([SessionEvent]())

    /// Counts `count` refused attempts.
    func record(
        _ kind: SessionEvent.Kind,
        by user: some Collection<UInt8> = [],
        from address: some Collection<UInt8>,
        count: UInt64 = 1
    ) {
        let (user, address) = (Array(user), Array(address))
        state.withLockedValue { $0.refusals.record(kind, by: user, from: address, count: count) }
    }

    /// Queues an event that is not a refused attempt.
    func add(_ event: SessionEvent) {
        state.withLockedValue { state in
            // Keep the newest events, because they show which keys are in use.
            state.events = state.events.suffix(Limits.queuedEventsMax - 1) + [event]
        }
    }

    /// Removes and returns the waiting events. `node` is the name of this node.
    func take(of node: String) -> [SessionEvent] {
        state.withLockedValue { state in
            defer { state.events = [] }
            return state.events + state.refusals.take(of: node)
        }
    }

    /// Calls `send` until it succeeds. If the task is cancelled first, keeps the events for
    /// `takeRemaining` and returns `false`.
    func deliver(
        _ events: [SessionEvent],
        retryingAfter pause: Duration,
        using send: ([SessionEvent]) async -> Bool
    ) async -> Bool {
        while await !send(events) {
            guard (try? await Task.sleep(for: pause)) != nil else {
                unsent.withLockedValue { $0 = events }
                return false
            }
        }
        return true
    }

    /// Returns the unsent report and a report of the newer events, unless they are empty. They stay
    /// separate, because together they may have too many events for one report.
    func takeRemaining(of node: String) -> [[SessionEvent]] {
        let older = unsent.withLockedValue { exchange(&$0, with: []) }
        return [older, take(of: node)].filter { !$0.isEmpty }
    }
}

extension NodeContext {
    /// Reports that the node has loaded new keys. The event has no requester, because a signal
    /// triggered the reload.
    func reportKeys() {
        guard let ring = keys.keys.ring else { return }
        reports.add(
            SessionEvent(
                .keyChanged,
                of: Array(localNode.name.utf8)[...],
                reason: Array("active \(ring.active), of \(ring.ids.count)".utf8)[...],
                by: Requester(user: [], address: [])
            )
        )
    }
}

/// The task that sends the waiting events to the first group's leader.
struct EventReporter {
    let context: NodeContext
    let reactors: [Reactor]

    /// The pause between checks for new events, and between attempts to send them.
    private static let retryInterval = Duration.seconds(1)
    /// The pause after a report. With `retryInterval` it adds up to a minute.
    private static let reportInterval = Duration.seconds(59)

    /// Sends the events until the task is cancelled. The first refused attempt after a quiet minute
    /// is reported within a second.
    func run() async {
        while (try? await Task.sleep(for: Self.retryInterval)) != nil {
            let events = context.reports.take(of: context.localNode.name)
            guard !events.isEmpty else { continue }
            // If the leader fails after writing the events, the retry records them twice.
            let isSent = await context.reports.deliver(events, retryingAfter: Self.retryInterval) {
                await send($0)
            }
            guard isSent else { return }
            guard (try? await Task.sleep(for: Self.reportInterval)) != nil else { return }
        }
    }

    /// Sends the events since the last report, with one attempt, before the node stops. Call this
    /// after `run` has returned.
    func sendRemaining() async {
        for events in context.reports.takeRemaining(of: context.localNode.name) {
            guard await send(events) else { return }
        }
    }

    private var firstGroup: GroupStatus { context.board.snapshot()[0] }

    private func send(_ events: [SessionEvent]) async -> Bool {
        // Submit directly if this node leads: it might be unable to reach itself at the address
        // that others use.
        if firstGroup.role == .leader {
            let first = reactors[0]
            let report = first.loop.submit {
                let group = first.core[GroupID(0)]
                defer { first.core.markDirty(group) }
                return !first.core.isStopped && group.replica.report(events)
            }
            return (try? await report.get()) ?? false
        }
        guard let leader = firstGroup.leader, let node = context.members.node(leader) else {
            return false
        }
        let arguments = ["HOLDFAST", "LOG", Command.report(events).text]
        let reply = try? await NodeProbe.send(node, arguments, using: context.encryption)
        return reply == .status("OK")
    }
}
