// Limits how often recurring connection problems are logged.

package import NIOCore
import Synchronization

package final class LogRateLimiter: Sendable {
    private static let interval = TimeAmount.minutes(1)
    /// The last report of each kind of problem; there are few kinds.
    private let last = Mutex<[String: NIODeadline]>([:])

    package init() {}

    package func shouldLog(_ problem: String, at now: NIODeadline) -> Bool {
        last.withLock { last in
            if let last = last[problem], now < last + Self.interval { return false }
            last[problem] = now
            return true
        }
    }
}
