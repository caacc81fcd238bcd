// Treats a save that changes nothing as the refresh of a timeout (`LazyExpire`), which it is:
//
//     the key has                                       the save
//     this value, and lives as long as requested        is a read
//     this value, with another time to live             is written with the slack
//     another value, or none                            is written as it came
//
// A replica compares before it waits for a barrier, so a save that must be written costs no further
// round. That guess may be outdated, which does no harm: a write is always right.

package import HoldfastWire
package import Keyspace
import StateMachine

/// A SETEX, a PSETEX, or a SET with only a timeout, that may need no write.
package final class LazySave: Plan {
    private let save: KeyedOperation
    private let call: Call
    private let timeout: Timeout
    private var comparison: KeyedOperation

    private struct Timeout {
        var position: Int
        /// In milliseconds.
        var unit: Int64
        var accepted: ClosedRange<Int64>
    }

    private static let hasOtherTimeout = RESPValue.integer(1)

    /// Returns `nil` for any other request, and if the timeout is invalid or too short for a slack.
    package init?(
        _ save: KeyedOperation,
        _ frame: RequestFrame,
        in scope: KeyScope,
        _ reader: RequestReader,
        slackMax: Int
    ) {
        guard let call = save.action.call, let key = call.key,
            let value = call.command.savedArgument,
            let (position, unit) = Self.timeout(in: frame, of: call.command),
            let accepted = LazyExpire.timesToLive(frame.integer(position), unit, slackMax),
            // A node that lacks the group asks the leader this instead, and then writes.
            let type = reader.step(
                RequestFrame(arguments: [Array("TYPE".utf8), frame.bytes(1)]),
                in: scope
            )
        else { return nil }
        (self.save, self.call, comparison) = (save, call, type)
        timeout = Timeout(position: position, unit: unit, accepted: accepted)
        (comparison.frame, comparison.isPinned) = (type.forwarded(for: frame), false)
        comparison.action = .confirm { machine, now in
            let left = machine.keyspace.timeToLive(of: key, holding: call[value], now: now)
            return left.map { accepted.contains($0) ? .ok : Self.hasOtherTimeout } ?? .null
        }
    }

    /// Returns the position and the unit of a save's timeout, if that is its only option.
    package static func timeout(in frame: RequestFrame, of command: RedisCommand) -> (Int, Int64)? {
        if command.savedArgument == 3 { return (2, command.name == "setex" ? 1_000 : 1) }
        guard command.savedArgument != nil, frame.count == 5 else { return nil }
        return frame.equals(3, "EX") ? (4, 1_000) : frame.equals(3, "PX") ? (4, 1) : nil
    }

    package func start() -> PlanMove { .run(comparison) }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        guard number == 0, reply != .ok, reply.asError == nil else { return .reply(reply) }
        guard reply == Self.hasOtherTimeout else { return .run(save) }
        let longer = String(timeout.accepted.upperBound / timeout.unit)
        return .run(
            save.pinned(Action(call.replacing(timeout.position, with: [ArraySlice(longer.utf8)])))
        )
    }
}
