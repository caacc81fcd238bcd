// Runs the scripts and commands of a program in a sandbox, within the limits of one run.

import CLua
package import Commands
package import HoldfastWire
package import Keyspace

extension Program {
    /// Returns the reply. Throws if the run has met a limit, and its effects must be discarded.
    package func run(
        in sandbox: inout Sandbox,
        _ reader: RequestReader,
        _ limits: ScriptLimits = .init()
    )
        throws(ErrorReply) -> RESPValue
    {
        var run = Run(self, sandbox, reader, limits)
        defer { sandbox = run.sandbox }
        do { return try run.all() } catch { guard error == limits.outOfTime else { throw error } }
        // Processor time includes the kernel's work, such as freeing memory for a page, and can
        // include a pause of a virtual machine. So one late run does not show a slow script.
        run = Run(self, sandbox, reader, limits)
        return try run.all()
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
