// The identity, cancellation flag and completion handler of a pending request.

import HoldfastWire
import NIOConcurrencyHelpers

/// A thread-safe cancellation flag for a request. A cancellation may reach the event loop before
/// the request does, so the connection checks this flag before it queues the request.
final class CancellationToken: Sendable {
    private let cancelled = NIOLockedValueBox(false)

    var id: RequestID { ObjectIdentifier(self) }
    var isCancelled: Bool { cancelled.withLockedValue { $0 } }

    func cancel() { cancelled.withLockedValue { $0 = true } }
}

/// The completion handler of a request. It retains the cancellation token, whose address is the
/// request's id, so that the id cannot be reused while the request is pending.
struct RequestCompletion: Sendable {
    var cancellation: CancellationToken
    /// Must be called exactly once.
    var complete: @Sendable (Result<RESPValue, AttemptFailure>) -> Void
}
