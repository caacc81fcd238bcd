// The result of one run of a program at its leader, whose state it has not changed. The leader logs
// the result, or confirms it with a read barrier; either way its guards must still hold.

package import HoldfastWire
package import Keyspace
import NIOCore
package import StateMachine

package struct Evaluation: Sendable {
    package private(set) var effects = Transaction()
    package private(set) var reply: RESPValue
    /// Whether the run has met a limit or was refused, so that `reply` is the server's own error.
    package private(set) var isStopped = false
    /// The `Steps` of its commands.
    package private(set) var steps = 0
    /// The keys that it may have written.
    package private(set) var written: Set<DatabaseKey> = []
    /// The reply in RESP3, if the log needs it.
    private var loggedReply: ArraySlice<UInt8> = []

    /// `logsReply` is for a program that another node may send again.
    package init(
        _ result: Result<RESPValue, ErrorReply>,
        in sandbox: Sandbox,
        logsReply: (Transaction) -> Bool
    ) {
        do throws(ErrorReply) {
            reply = try result.get()
            var effects = sandbox.effects
            if logsReply(effects) {
                guard reply.size <= KeyspaceLimits.transactionBytes else {
                    throw ErrorReply.largeTransaction
                }
                let bytes = Self.encoded(reply)
                try effects.reserve(bytes.count, after: 0)
                loggedReply = bytes
            }
            self.effects = effects
            if !effects.calls.isEmpty { written = sandbox.copied }
        } catch {
            (reply, isStopped) = (RESPValue(error), true)
            loggedReply = Self.encoded(reply)
        }
        steps = sandbox.meter.spent.steps
    }

    private static func encoded(_ reply: RESPValue) -> ArraySlice<UInt8> {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: .three)
        writer.value(reply)
        return ArraySlice(writer.buffer.readableBytesView)
    }

    package var command: Command { .script(effects, reply: loggedReply) }

    /// Returns the reply from the outcome of `command`, which may be that of an earlier attempt.
    package func reply(logged: ArraySlice<UInt8>) -> RESPValue {
        logged.elementsEqual(loggedReply) ? reply : RESPValue(parsing: logged) ?? reply
    }
}
