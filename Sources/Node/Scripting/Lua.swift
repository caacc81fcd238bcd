// Runs a script in `CLua`, and turns its result into a reply with the error texts of Redis 7.0.

import CLua
package import Commands
import Glibc
package import HoldfastWire
import Keyspace
import NIOCore
import Secrets

package struct ScriptLimits: Sendable {
    /// Processor time. The node's event loop serves nothing else meanwhile, and a request needs a
    /// few of its turns.
    package var milliseconds = 10
    /// Memory of the Lua state, and size of the result: several copies of the largest value.
    package var bytes = 32 * 1024 * 1024

    package init() {}
}

package final class Lua {
    /// Runs a command. An error stops the script, which cannot catch it.
    typealias Handler = (RequestFrame) throws(ErrorReply) -> RESPValue

    private let handler: Handler
    private let limits: ScriptLimits
    private var stop: ErrorReply?
    /// What the latest callback has returned.
    private var returned = UnsafeMutableRawBufferPointer(start: nil, count: 0)

    private init(_ limits: ScriptLimits, _ handler: @escaping Handler) {
        (self.limits, self.handler) = (limits, handler)
    }

    deinit { returned.deallocate() }

    /// Returns the script's reply, which may be an error. Throws if its writes must be discarded.
    static func run(_ script: Script, _ limits: ScriptLimits, _ handler: @escaping Handler)
        throws(ErrorReply) -> RESPValue
    {
        try Lua(limits, handler).run(script, onlyCompiles: false)
    }

    /// Throws if the script does not compile.
    package static func check(_ script: Script) throws(ErrorReply) {
        let withoutValues = Script(sum: script.sum, source: script.source)
        _ = try Lua(ScriptLimits()) { _ in .null }.run(withoutValues, onlyCompiles: true)
    }

    private func run(_ script: Script, onlyCompiles: Bool) throws(ErrorReply) -> RESPValue {
        var source = (script.source ?? [])[...]
        if let flags = try script.flags() {
            guard onlyCompiles || !script.isReadOnly || flags.contains(.noWrites) else {
                return .error("ERR Can not execute a script with write flag using *_ro command.")
            }
            // The line break stays, so that errors name the right line.
            source = source.drop { $0 != UInt8(ascii: "\n") }
        }
        let result = Self.withBytes([source] + script.values) { all in
            var request = script_request(
                source: all[0],
                values: all + 1,
                value_count: script.values.count,
                key_count: script.keyCount,
                only_compiles: onlyCompiles,
                nanoseconds_max: UInt64(limits.milliseconds) * 1_000_000,
                memory_max: limits.bytes,
                context: Unmanaged.passUnretained(self).toOpaque(),
                call: { Lua.of($0).call(UnsafeBufferPointer(start: $1, count: $2)) },
                sha1: {
                    Lua.of($0).keep(Array(SystemSecrets().sum(ofScript: Array($1.buffer)).utf8))
                }
            )
            return script_run(&request)
        }
        defer { free(result.output) }
        let output = UnsafeRawBufferPointer(start: result.output, count: result.count)
        let hasMessage = result.status == .raised || result.status == .invalid
        let message = hasMessage ? String(decoding: output, as: UTF8.self) : ""
        switch result.status {
        case .returned:
            guard !onlyCompiles else { return .ok }
            guard let reply = RESPValue(parsing: output) else { throw large }
            guard !reply.hasDamagedStatus else { return .error("ERR a status must be UTF-8") }
            return reply
        case .raised:
            return .error("\(message) script: \(script.sum), on @user_script:\(result.line).")
        case .invalid: throw ErrorReply("ERR Error compiling script (new function): \(message)")
        case .out_of_time:
            throw limits.outOfTime
        case .out_of_memory:
            throw .notDone("ERR the script needed more than \(limits.bytes) bytes of memory")
        case .no_timer:
            throw .notDone(
                "ERR the node cannot create the timer that limits a script",
                advice: ". Raise its limit on pending signals (ulimit -i)"
            )
        case .large_result, .stopped: throw stop ?? large
        }
    }

    private var large: ErrorReply {
        .notDone("ERR the script's result is too large or too deeply nested")
    }

    private static func of(_ context: UnsafeMutableRawPointer?) -> Lua {
        guard let context else { preconditionFailure("each request has its context") }
        return Unmanaged.fromOpaque(context).takeUnretainedValue()
    }

    private func call(_ arguments: UnsafeBufferPointer<script_bytes>) -> script_bytes {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: .two)
        do throws(ErrorReply) {
            // One long string may be given thousands of times.
            guard arguments.reduce(0, { $0 + $1.count + 64 }) <= limits.bytes / 4 else {
                throw .largeTransaction
            }
            let reply =
                arguments.isEmpty
                ? .error("ERR Please specify at least one argument for this redis lib call")
                : try handler(RequestFrame(buffers: arguments.map(\.buffer)))
            guard reply.size <= limits.bytes / 4 else {
                throw .notDone("ERR a command's reply is too large for a script")
            }
            writer.value(reply)
            return keep(writer.buffer.readableBytesView)
        } catch {
            stop = error
            return script_bytes()
        }
    }

    private func keep(_ bytes: some Collection<UInt8>) -> script_bytes {
        returned.deallocate()
        returned = .allocate(byteCount: bytes.count, alignment: 1)
        let start = returned.initializeMemory(as: UInt8.self, fromContentsOf: bytes).baseAddress
        return script_bytes(
            start: UnsafeRawPointer(start)?.assumingMemoryBound(to: CChar.self),
            count: bytes.count
        )
    }

    private static func withBytes<Result>(
        _ values: [ArraySlice<UInt8>],
        _ body: (UnsafePointer<script_bytes>) -> Result
    ) -> Result {
        // The last byte gives even empty values an address.
        var all: [UInt8] = []
        all.reserveCapacity(values.reduce(1) { $0 + $1.count })
        for value in values { all += value }
        all.append(0)
        return all.withUnsafeBytes { bytes in
            var start = bytes.assumingMemoryBound(to: CChar.self).baseAddress
            return body(
                values.map { value in
                    defer { start = start?.advanced(by: value.count) }
                    return script_bytes(start: start, count: value.count)
                }
            )
        }
    }
}

extension script_bytes {
    fileprivate var buffer: UnsafeRawBufferPointer { .init(start: start, count: count) }
}

extension RESPValue {
    /// Whether the parser has replaced bytes of a status, which Redis would pass on unchanged.
    fileprivate var hasDamagedStatus: Bool {
        switch self {
        case .status(let text): text.unicodeScalars.contains("\u{FFFD}")
        case .array(let elements): elements.contains { $0.hasDamagedStatus }
        default: false
        }
    }
}

extension ScriptLimits {
    var outOfTime: ErrorReply { .notDone("ERR the script ran for more than \(milliseconds) ms") }
}
