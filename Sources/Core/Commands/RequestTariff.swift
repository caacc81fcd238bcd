// The prices of the commands that are not on keys. They follow from the size of the request, so one
// that is too expensive is refused before it is parsed. A write is priced again by its group, which
// knows the state (`StateMachine/Prices.swift`).

package import HoldfastWire
package import Keyspace
import StateMachine

/// The price of a command as a function of the number and size of its arguments.
package struct RequestTariff: Sendable {
    private var fixed = Price(reply: 4 * 1024)
    private var perArgument = Price()

    /// Returns a word, a number, or its own arguments.
    static let arguments = RequestTariff(
        perArgument: Price(reply: 4 * KeyspaceLimits.elementBytes, steps: 512)
    )
    /// Describes the node or the cluster. Each argument is compared with hundreds of names.
    static let report = RequestTariff(
        fixed: Price(reply: 16 * 1024 * 1024, steps: 16 * 1024 * 1024),
        perArgument: Price(reply: 4 * 1024, steps: 128 * 1024)
    )
    /// Creates, changes or returns one session. Each argument may name its largest field.
    static let session = RequestTariff(
        fixed: Price(added: 2 * Limits.sessionBytes, reply: 3 * Limits.sessionBytes),
        perArgument: Price(reply: Limits.sessionBytes)
    )
    /// Changes or lists all sessions of a subject.
    static let subject = RequestTariff(
        fixed: Price(added: Limits.subjectChangeBytes, reply: 32 * 1024 * 1024)
    )
    /// Returns a short entry or an error for each handle. The groups look them up in short steps.
    static let handles = RequestTariff(
        perArgument: Price(reply: 5 * KeyspaceLimits.elementBytes, steps: Steps.record)
    )
    /// Collects or runs commands on keys. Those have prices of their own, and share one budget.
    static let commands = RequestTariff(
        fixed: Price(added: Price.budget.added, reply: Price.budget.reply)
    )

    /// The steps of a request before it reaches a group: all are in one turn of the event loop.
    package static let stepsMax = 2 * Steps.inTurn

    package func price(of frame: RequestFrame) -> Price {
        fixed
            + Price(
                reply: frame.count * perArgument.reply + frame.byteCount,
                steps: frame.count * perArgument.steps
                    + Steps.request(arguments: frame.count, bytes: frame.byteCount)
            )
    }

    /// Throws if a request has too many arguments, or too long ones.
    func check(_ frame: RequestFrame) throws(ErrorReply) {
        guard price(of: frame).steps > Self.stepsMax else { return }
        let steps = Self.stepsMax - fixed.steps
        throw ErrorReply(
            "ERR the request is too large: this command takes up to "
                + "\(steps / (perArgument.steps + Steps.argument)) short arguments, or "
                + "\((steps / Steps.requestByte) >> 20) MiB in a few long ones"
        )
    }
}
