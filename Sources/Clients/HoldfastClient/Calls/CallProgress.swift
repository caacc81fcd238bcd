// Decides after each attempt whether a call finishes, fails or is retried. It does no I/O and reads
// no clock: the caller passes in each reply or failure, and the time.
//
// It must never:
// - report the outcome `notDone` if any attempt may have taken effect;
// - retry an `atMostOnce` call after such an attempt.

import HoldfastWire
import NIOCore

/// The retry state of one call. `CallEffect` defines which calls are safe to repeat.
struct CallProgress {
    /// What to do after an attempt.
    enum Action: Equatable {
        case finish(RESPValue)
        case fail(HoldfastError)
        case retry(Retry)
    }

    /// The next attempt.
    struct Retry: Equatable {
        /// The node named by a MOVED reply; `nil` to use the slot map.
        var target: NodeAddress?
        /// The node that just failed. It is skipped unless it is the only known node.
        var avoided: NodeAddress?
        var pause: TimeAmount
    }

    private let effect: CallEffect
    private let deadline: NIODeadline
    /// Whether an earlier attempt may have taken effect, or may still do so.
    private var mayHaveTakenEffect = false
    /// Redirections since the last pause.
    private var redirections = 0
    /// Number of failed attempts; determines the backoff.
    private var failures = 0

    init(effect: CallEffect, deadline: NIODeadline) {
        self.effect = effect
        self.deadline = deadline
    }

    /// The outcome to report if the call fails now.
    var outcome: HoldfastError.Outcome {
        mayHaveTakenEffect && effect != .read ? .unknown : .notDone
    }

    // MARK: Events

    /// Handles a server's reply. `jitter` is random, 0 to 1,023, and shortens the backoff.
    mutating func handleReply(
        _ reply: RESPValue,
        by address: NodeAddress,
        now: NIODeadline,
        jitter: Int
    ) -> Action {
        guard case .error(let text) = reply else { return .finish(reply) }
        switch ServerError(text, answeredBy: address) {
        case .moved(_, let leader):
            // Follows at once, or backs off if the nodes redirect in a loop.
            redirections += 1
            guard redirections <= Limits.redirectionsMax, leader != address else {
                return retry(avoiding: nil, text, now: now, jitter: jitter)
            }
            guard now < deadline else { return .fail(deadlineExceeded(text)) }
            return .retry(Retry(target: leader, avoided: nil, pause: .zero))
        case .notDone:
            return retry(avoiding: address, text, now: now, jitter: jitter)
        case .overloaded:
            let floor = TimeAmount(Limits.backoffOverloaded)
            return retry(avoiding: nil, text, now: now, jitter: jitter, atLeast: floor)
        case .unknown:
            return handleUnknownOutcome(avoiding: address, text, now: now, jitter: jitter)
        case .refused(let refusal, let message):
            return .fail(
                HoldfastError(.refused, outcome: outcome, message: message, refusal: refusal)
            )
        }
    }

    /// Handles an attempt that got no reply. `jitter` is as in `handleReply`.
    mutating func handleFailure(
        _ failure: AttemptFailure,
        at address: NodeAddress,
        now: NIODeadline,
        jitter: Int,
        isUnresolved: Bool = false
    ) -> Action {
        switch failure {
        case .notSent(let reason):
            return retry(avoiding: address, "\(address): \(reason)", now: now, jitter: jitter)
        case .lost(let reason):
            let text = "\(address): \(reason)"
            return handleUnknownOutcome(avoiding: address, text, now: now, jitter: jitter)
        case .expired(let sent):
            if sent { mayHaveTakenEffect = true }
            let cause = isUnresolved ? ": the lookup of its name has not succeeded" : ""
            return .fail(deadlineExceeded("no reply from \(address)\(cause)"))
        case .cancelled(let sent):
            if sent { mayHaveTakenEffect = true }
            return .fail(cancelled())
        }
    }

    func deadlineExceeded(_ lastFailure: String) -> HoldfastError {
        HoldfastError(
            .deadlineExceeded,
            outcome: outcome,
            message: "the deadline passed: \(lastFailure)"
        )
    }

    func cancelled() -> HoldfastError {
        HoldfastError(.cancelled, outcome: outcome, message: "the calling task was cancelled")
    }

    func shutDown() -> HoldfastError {
        HoldfastError(.shutdown, outcome: outcome, message: "the client is shut down")
    }

    // MARK: Decisions

    /// Handles an attempt that may have been executed: retries only if that is safe.
    private mutating func handleUnknownOutcome(
        avoiding address: NodeAddress,
        _ reason: String,
        now: NIODeadline,
        jitter: Int
    ) -> Action {
        mayHaveTakenEffect = true
        guard effect != .atMostOnce else {
            return .fail(HoldfastError(.outcomeUnknown, outcome: .unknown, message: reason))
        }
        return retry(avoiding: address, reason, now: now, jitter: jitter)
    }

    /// Retries after a backoff. Fails the call instead if the pause would reach its deadline.
    private mutating func retry(
        avoiding address: NodeAddress?,
        _ reason: String,
        now: NIODeadline,
        jitter: Int,
        atLeast floor: TimeAmount = .zero
    ) -> Action {
        let pause = max(Backoff.pause(after: failures, jitter: jitter), floor)
        failures += 1
        redirections = 0
        guard now + pause < deadline else { return .fail(deadlineExceeded(reason)) }
        return .retry(
            Retry(target: nil, avoided: address, pause: pause)
        )
    }
}

/// Exponential backoff between attempts; the first retry is immediate. Jitter shortens each pause
/// by up to half, so that callers that failed together do not retry together.
enum Backoff {
    static func pause(after failures: Int, jitter: Int) -> TimeAmount {
        guard failures > 0 else { return .zero }
        let first = TimeAmount(Limits.backoffFirst).nanoseconds
        let maximum = TimeAmount(Limits.backoffMax).nanoseconds
        // The exponent is capped so that the shift cannot overflow.
        let unjittered = min(first << Int64(min(failures - 1, 16)), maximum)
        return .nanoseconds(unjittered - unjittered / 2 * Int64(jitter) / 1_024)
    }
}
