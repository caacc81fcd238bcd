// Turns most refreshes of a key's timeout into reads (`limits.expire-slack`), as `TouchRule` does
// for sessions. A plain EXPIRE or PEXPIRE first reads the key's time to live:
//
//     the key                                        reply
//     does not exist                                 0
//     lives as long as requested, or a slack longer  1
//     otherwise                                      that of a write of the timeout plus the slack
//
// So a key never ends earlier than requested.

package import HoldfastWire

/// An EXPIRE that may need no write.
package struct LazyExpire: Sendable {
    private let key: [UInt8]
    /// The times to live that satisfy the request, in milliseconds.
    private let accepted: ClosedRange<Int64>

    /// A key outlives its timeout by at most a sixteenth, so short timeouts stay nearly exact.
    private static let slackDivisor: Int64 = 16

    /// Returns `nil` for any other request, and if the timeout is invalid or too short for a slack.
    package init?(_ frame: RequestFrame, slackMax: Int) {
        guard frame.count == 3 else { return nil }
        let unit: Int64 = frame.equals(0, "EXPIRE") ? 1_000 : frame.equals(0, "PEXPIRE") ? 1 : 0
        // The bound, centuries in either unit, rules out overflows.
        guard unit > 0, let number = frame.integer(2), 0..<(1 << 43) / unit ~= number else {
            return nil
        }
        let timeout = number * unit
        let slack = min(Int64(slackMax), timeout / Self.slackDivisor)
        guard slack > 0 else { return nil }
        (key, accepted) = (frame.bytes(1), timeout...timeout + slack)
    }

    package var read: RequestFrame { RequestFrame(arguments: [Array("PTTL".utf8), key]) }

    package var write: RequestFrame {
        RequestFrame(arguments: [Array("PEXPIRE".utf8), key, Array("\(accepted.upperBound)".utf8)])
    }

    /// Returns the client's reply after that to `read`; `nil` if `write` is needed.
    package func reply(after timeToLive: RESPValue) -> RESPValue? {
        guard case .integer(let left) = timeToLive else { return timeToLive }
        if left == -2 { return .integer(0) }
        return accepted.contains(left) ? .integer(1) : nil
    }
}
