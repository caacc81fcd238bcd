// Calls the store for web requests: limits the time of each call, and throws a 503 if the store
// cannot be reached. An outage must never look like "not logged in".

import HoldfastClient
import Hummingbird
import Logging
import NIOConcurrencyHelpers

/// Chooses the timeout of the next call. After a call has timed out, others wait only briefly until
/// the store answers again: otherwise an outage would fill the application with waiting requests.
struct CallTimeout {
    /// The timeout during an outage: enough for a healthy store, yet few requests accumulate.
    static let duringOutage = Duration.milliseconds(500)

    /// How long after a timeout the store is assumed to be down.
    private static let outageWindow = Duration.seconds(10)

    let configured: Duration
    private var timedOutAt: ContinuousClock.Instant?

    init(_ configured: Duration) { self.configured = configured }

    func next(at now: ContinuousClock.Instant) -> Duration {
        guard let timedOutAt, timedOutAt.duration(to: now) < Self.outageWindow else {
            return configured
        }
        return min(configured, Self.duringOutage)
    }

    /// Records the end of a call. `isAnswered` is true if the store replied, even with a refusal.
    mutating func recordResult(isAnswered: Bool, at now: ContinuousClock.Instant) {
        timedOutAt = isAnswered ? nil : now
    }
}

/// Runs client calls with an adaptive timeout, and converts outages to HTTP 503 errors.
final class StoreAccess: Sendable {
    /// The minimum time between two warnings: during an outage, every request fails.
    private static let warningInterval = Duration.seconds(10)

    let sessions: Sessions
    private let timeout: NIOLockedValueBox<CallTimeout>
    private let logger: Logger
    private let warnedAt = NIOLockedValueBox<ContinuousClock.Instant?>(nil)

    /// - Parameters:
    ///   - deadline: The timeout of each call, unless the client's own is shorter.
    ///   - logger: Receives the cause of a 503. The client's logger must not get warnings, and a
    ///     persist driver has no request with a logger.
    init(
        _ client: HoldfastClient,
        deadline: Duration,
        logger: Logger = Logger(label: "holdfast")
    ) {
        self.logger = logger
        sessions = client.sessions
        precondition(deadline > .zero, "the deadline must be above zero")
        timeout = NIOLockedValueBox(CallTimeout(min(deadline, client.configuration.deadline)))
    }

    /// Runs a call of the client, which must use the given deadline.
    ///
    /// - Throws: `HoldfastError` for a refusal, an invalid argument or undecodable fields; 503 for
    ///   any other error of the client, even a cancellation.
    nonisolated(nonsending) func perform<Result>(
        _ call: (_ deadline: Duration) async throws -> Result
    ) async throws -> Result {
        let deadline = timeout.withLockedValue { $0.next(at: .now) }
        do {
            let result = try await call(deadline)
            recordResult(isAnswered: true)
            return result
        } catch let error as HoldfastError {
            switch error.code {
            case .invalidArgument:
                // The client raised this error itself, so the store may still be down.
                throw error
            // A refused login is no fault of this request: the store is out of reach for all.
            case .refused where error.refusal?.isAboutLogin == true: break
            case .refused, .undecodable:
                recordResult(isAnswered: true)
                throw error
            case .deadlineExceeded: recordResult(isAnswered: false)
            default: break
            }
            logFailure(error, at: .now)
            throw HTTPError(.serviceUnavailable, message: "the session store cannot be reached")
        }
    }

    /// Logs the cause of a 503, at most once per `warningInterval`. Skips a cancellation, which is
    /// no failure of the store.
    func logFailure(_ error: HoldfastError, at now: ContinuousClock.Instant) {
        guard error.code != .cancelled else { return }
        let isDue: Bool = warnedAt.withLockedValue { last in
            if let last, last.duration(to: now) < Self.warningInterval { return false }
            last = now
            return true
        }
        guard isDue else { return }
        logger.warning(
            "a call to the session store failed; check the cluster and the client's settings",
            metadata: ["error": "\(error)"]
        )
    }

    private func recordResult(isAnswered: Bool) {
        timeout.withLockedValue { $0.recordResult(isAnswered: isAnswered, at: .now) }
    }
}
