// Runs a program against a leader's state, without changing it. The caller logs the result, or
// confirms it with a read barrier; either way its guards must still hold.

import CLua
package import Commands
package import HoldfastWire
package import Keyspace
import NIOCore
package import StateMachine

/// The result of one run of a program.
package struct Evaluation: Sendable {
    package private(set) var effects = Transaction()
    package private(set) var reply: RESPValue
    /// Whether the run has met a limit or was refused, so that `reply` is the server's own error.
    package private(set) var isStopped = false
    /// The `Steps` of its commands.
    package private(set) var steps = 0
    /// The reply in RESP3, if the log needs it.
    private var loggedReply: ArraySlice<UInt8> = []

    /// `logsReply` is for a program that another node may send again.
    package init(
        of program: Program,
        in keyspace: Keyspace,
        now: MachineTime,
        reader: RequestReader,
        limits: ScriptLimits = ScriptLimits(),
        logsReply: (Transaction) -> Bool = { _ in false }
    ) {
        let run = Run(program, Sandbox(keyspace, now: now), reader, limits)
        do throws(ErrorReply) {
            reply = try run.all()
            var effects = run.sandbox.effects
            if logsReply(effects) {
                guard reply.size <= limits.bytes else { throw ErrorReply.largeTransaction }
                let bytes = Self.encoded(reply)
                try effects.reserve(bytes.count, after: 0)
                loggedReply = bytes
            }
            self.effects = effects
        } catch {
            (reply, isStopped) = (RESPValue(error), true)
            loggedReply = Self.encoded(reply)
        }
        steps = run.sandbox.meter.spent.steps
    }

    /// Creates the result of a program that may not run.
    package init(refusal: ErrorReply) {
        (reply, isStopped) = (RESPValue(refusal), true)
        loggedReply = Self.encoded(reply)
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

private final class Run {
    private static let largeCallBytes = 256 * 1024

    var sandbox: Sandbox
    private let program: Program
    private let reader: RequestReader
    private let limits: ScriptLimits
    /// The size of the replies so far.
    private var work = 0

    init(_ program: Program, _ sandbox: Sandbox, _ reader: RequestReader, _ limits: ScriptLimits) {
        (self.program, self.sandbox, self.reader, self.limits) = (program, sandbox, reader, limits)
    }

    func all() throws(ErrorReply) -> RESPValue {
        guard program.isTransaction else { return try run(program.scripts[0].script) }
        guard try sandbox.holds(program.transaction.guards) else { return .nullArray }
        // All steps together get twice the time of one script.
        let deadline = script_processor_time() + 2 * UInt64(limits.milliseconds) * 1_000_000
        var replies: [RESPValue] = []
        var (scripts, calls) = (program.scripts[...], program.transaction.calls[...])
        while true {
            if let next = scripts.first, next.position == calls.startIndex {
                scripts.removeFirst()
                replies.append(try run(next.script))
            } else if let call = calls.popFirst() {
                replies.append(try sandbox.run(call))
            } else {
                return .array(replies)
            }
            work += replies[replies.count - 1].size
            guard script_processor_time() < deadline, work <= limits.bytes else {
                throw .notDone(
                    "ERR a transaction with scripts took too long or read too much",
                    advice: ". Split it"
                )
            }
        }
    }

    private func run(_ script: Script) throws(ErrorReply) -> RESPValue {
        // A call cannot be interrupted, and copying a large one can use up the rest of the time.
        let deadline = script_processor_time() + UInt64(limits.milliseconds) * 1_000_000
        return try Lua.run(script, limits) { [self] frame throws(ErrorReply) in
            let call: Call
            do throws(ErrorReply) {
                switch try reader.read(fromScript: frame, in: program) {
                case .reply(let reply): return reply
                case .time:
                    let time = sandbox.date.millisecondsSince1970
                    return .array([.text("\(time / 1_000)"), .text("\(time % 1_000 * 1_000)")])
                case .call(let parsed): call = parsed
                }
            } catch {
                return RESPValue(error)
            }
            guard !script.isReadOnly || !call.command.isWrite else {
                return .error("ERR Write commands are not allowed from read-only scripts.")
            }
            if call.byteCount > Self.largeCallBytes, script_processor_time() > deadline {
                throw limits.outOfTime
            }
            return try sandbox.run(call)
        }
    }
}
