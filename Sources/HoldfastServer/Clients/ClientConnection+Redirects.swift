// Handles requests whose group another node leads:
//
//     cluster port       replies MOVED; forwards only commands without a key, such as policies
//     standalone port    forwards the request to the leader's cluster port
//
// A forwarded request that was certainly not executed is postponed and submitted again at the next
// tick (period of the Raft timer), until the parking timeout: the time that a request may wait for
// a leader. If the connection to the leader breaks, a read is retried in the same way. A write
// fails, because the leader may have executed it.
//
// A request that runs out of time is OVERLOADED if it waited behind other requests, and UNAVAILABLE
// if it waited for a leader: the first word decides where an operator looks for the cause.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore

/// A request to one group, with the frame to forward if another node leads the group.
struct Part {
    var slot: UInt16
    var action: Action
    var frame: RequestFrame

    var isWrite: Bool { if case .write = action { true } else { false } }
}

/// The result of a forwarded request.
enum ForwardResult {
    case reply(RESPValue)
    /// The request was certainly not executed.
    case notDone
    /// The request was not executed, because too many requests are queued for the leader.
    case busy
    /// The connection broke after the request was sent.
    case lost
}

extension ClientConnection {
    /// Replies MOVED, or forwards the request to `leader`.
    func redirected(_ target: ReplyTarget, to leader: NodeID) {
        guard let part = part(target) else { return }
        if isCount(target) { return failCount(target) }
        guard let address = reactor.address(of: leader) else { return retry(target) }
        let isAlwaysForwarded = target.part != nil && join?.kind.isAlwaysForwarded == true
        if port == .standalone || isAlwaysForwarded {
            return forward(part.frame, target, .init(peer: leader, isForWrites: part.isWrite))
        }
        let host = reactor.node.members.advertised(address, to: channel?.localAddress).host
        complete(target) {
            $0.error("MOVED \(part.slot) \(host):\(address.clusterPort)")
        }
    }

    func forward(_ frame: RequestFrame, _ target: ReplyTarget, _ lane: Forwarder.Lane) {
        guard let forwarder = reactor.forwarder(for: lane) else { return retry(target) }
        forwarder.send(frame.bytes, for: target)
    }

    /// Handles the result of a forwarded request.
    func forwarded(_ target: ReplyTarget, _ result: ForwardResult) {
        guard let part = part(target) else { return }
        switch result {
        case .reply(.error(let text)) where !isCount(target) && Self.isNotLeaderError(text):
            // MOVED names a leader. If the first attempt is already too late to follow it, the
            // request has spent its time in queues.
            let isFirstAttempt = pipeline.running(target.sequence)?.wasPostponed == false
            let isLate = isFirstAttempt && isOverdue(target)
            retry(target, isBusy: isLate && text.hasPrefix("MOVED "))
        case .reply(let value):
            complete(target) { $0.value(value) }
        case _ where isCount(target):
            failCount(target)
        case .notDone:
            retry(target)
        case .busy:
            retry(target, isBusy: true)
        case .lost:
            if part.isWrite {
                complete(target) {
                    $0.error(
                        "UNAVAILABLE the connection to the leader was lost; the outcome is unknown"
                    )
                }
            } else {
                retry(target)
            }
        }
    }

    /// Whether a node replied with this error because it does not lead, and did nothing.
    private static func isNotLeaderError(_ text: String) -> Bool {
        text.hasPrefix("MOVED ") || text.hasPrefix("UNAVAILABLE no leader")
    }

    /// Whether this is a part of DBSIZE. Its result depends on the node that counts, so it fails
    /// instead of being redirected or retried.
    private func isCount(_ target: ReplyTarget) -> Bool {
        guard target.part != nil, case .count? = join?.kind else { return false }
        return true
    }

    private func failCount(_ target: ReplyTarget) {
        complete(target) {
            $0.error("UNAVAILABLE leadership moved while the keys were counted; try again")
        }
    }

    /// Postpones the request to the next tick, when this node may know the new leader. Fails the
    /// request instead if it is older than the parking timeout; `isBusy` selects the error.
    func retry(_ target: ReplyTarget, isBusy: Bool = false) {
        guard let request = pipeline.running(target.sequence) else { return }
        guard isOverdue(target) else {
            request.wasPostponed = true
            return pipeline.postpone(.init(target: target, isBusy: isBusy))
        }
        let problem =
            isBusy
            ? "OVERLOADED too many requests wait for the leader"
            : "UNAVAILABLE no leader could be reached"
        complete(target) { $0.error("\(problem); nothing was done") }
    }

    /// Whether a running request is older than the parking timeout.
    private func isOverdue(_ target: ReplyTarget) -> Bool {
        guard let request = pipeline.running(target.sequence) else { return false }
        return reactor.ticks - request.tick > reactor.node.configuration.timing.parkingTicks
    }

    /// Submits postponed requests again, keeping the order of writes to each slot. Called each
    /// tick.
    func tick() {
        // A request that waits for the list of users must be checked again, too.
        if reactor.loginRule == .unknown { serveLater() }
        // Restore request order: they may have been postponed out of order.
        let postponed = pipeline.takePostponed().sorted { $0.target.sequence < $1.target.sequence }
        guard !postponed.isEmpty else { return }
        let sequences = Set(postponed.map(\.target.sequence))
        // If a later write to the same slot is still running, wait another tick: it may be
        // postponed, too, and then all can be submitted in their original order.
        let mustWait = postponed.contains {
            hasLaterWrite($0.target, excluding: sequences, isRunning: true)
        }
        for request in postponed {
            let target = request.target
            if mustWait {
                retry(target, isBusy: request.isBusy)
            } else if hasLaterWrite(target, excluding: sequences, isRunning: false) {
                // A later write has been answered. Executing this one now could undo it.
                let word = request.isBusy ? "OVERLOADED" : "UNAVAILABLE"
                complete(target) {
                    $0.error("\(word) a later write was executed first; nothing was done")
                }
            } else {
                submit(target)
            }
        }
        continueServing()
    }

    /// Whether a later write to the same slot is running or, if `isRunning` is false, has finished.
    /// Ignores the sequence numbers in `excluded`.
    private func hasLaterWrite(
        _ target: ReplyTarget,
        excluding excluded: Set<UInt64>,
        isRunning: Bool
    ) -> Bool {
        guard let part = part(target), part.isWrite else { return false }
        return pipeline.hasStartedWrite(after: target.sequence) { sequence, request in
            guard case .keyed(let later) = request.operation else { return false }
            return later.slot == part.slot && !excluded.contains(sequence)
                && (pipeline.running(sequence) != nil) == isRunning
        }
    }
}
