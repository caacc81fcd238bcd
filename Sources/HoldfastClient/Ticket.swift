// The identity, cancellation flag and completion handler of a pending request.

import HoldfastWire
import NIOConcurrencyHelpers

/// A thread-safe cancellation flag for a request. A cancellation may reach the event loop before
/// the request does, so the connection checks this flag before it queues the request.
final class Ticket: Sendable {
    private let cancelled = NIOLockedValueBox(false)

    var id: RequestID { ObjectIdentifier(self) }
    var isCancelled: Bool { cancelled.withLockedValue { $0 } }

    func cancel() { cancelled.withLockedValue { $0 = true } }
}

/// The completion of a request. It keeps the ticket alive, so that no other request can get its id.
struct Reply: Sendable {
    var ticket: Ticket
    /// Must be called exactly once.
    var complete: @Sendable (Result<RESPValue, AttemptFailure>) -> Void
}
