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
import Keyspace

/// An EXPIRE that may need no write.
package final class LazyExpire: Plan {
    private let reader: RequestReader
    private let scope: KeyScope
    private let key: [UInt8]
    /// The times to live that satisfy the request, in milliseconds.
    private let accepted: ClosedRange<Int64>

    /// A key outlives its timeout by at most a sixteenth, so short timeouts stay nearly exact.
    private static let slackDivisor: Int64 = 16

    /// Returns `nil` for any other request, and if the timeout is invalid or too short for a slack.
    package init?(
        _ frame: RequestFrame,
        of command: CommandSpec,
        in scope: KeyScope,
        _ reader: RequestReader,
        slackMax: Int
    ) {
        guard case .timeout(let unit) = command.handling, frame.count == 3,
            let accepted = Self.timesToLive(frame.integer(2), unit, slackMax)
        else { return nil }
        (key, self.accepted, self.reader, self.scope) = (frame.bytes(1), accepted, reader, scope)
    }

    /// Returns those that satisfy a timeout of `number` times `unit` milliseconds.
    static func timesToLive(_ number: Int64?, _ unit: Int64, _ slackMax: Int) -> ClosedRange<Int64>?
    {
        // The bound, centuries in either unit, rules out overflows.
        guard let number, 0..<(1 << 43) / unit ~= number else { return nil }
        let timeout = number * unit
        let slack = min(Int64(slackMax), timeout / slackDivisor)
        return slack > 0 ? timeout...timeout + slack : nil
    }

    package func start() -> PlanMove { run("PTTL") }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        guard number == 0, case .integer(let left) = reply else { return .reply(reply) }
        // A running import must learn of a timeout that is short enough to be a logout.
        if left == -2, accepted.lowerBound >= KeyspaceLimits.logoutTimeout.count {
            return .reply(.integer(0))
        }
        return accepted.contains(left)
            ? .reply(.integer(1)) : run("PEXPIRE", "\(accepted.upperBound)")
    }

    private func run(_ name: String, _ more: String...) -> PlanMove {
        let frame = RequestFrame(arguments: [Array(name.utf8), key] + more.map { Array($0.utf8) })
        guard let step = reader.step(frame, in: scope) else {
            preconditionFailure("a valid command on a key that its request has named")
        }
        return .run(step)
    }
}
