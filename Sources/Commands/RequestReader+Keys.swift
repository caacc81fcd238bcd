// Turns a request for a Redis command into a call for one group or several. The command's function
// in `Keyspace` reads the options; only sizes are checked here, before they reach the log.

import HoldfastWire
import Keyspace
import StateMachine

extension RequestReader {
    func call(_ command: RedisCommand, _ frame: RequestFrame) throws(ErrorReply) -> Operation {
        if frame.count == 2, command.flags.contains(.getsWithoutOptions) {
            return try read(RequestFrame(arguments: [Array("GET".utf8), frame.bytes(1)]))
        }
        guard frame.count - 1 <= KeyspaceLimits.keysPerCall else {
            throw ErrorReply("ERR more than \(KeyspaceLimits.keysPerCall) keys in one command")
        }
        let call = Call(command, frame, valueBytesMax: bounds.valueBytesMax)
        var keyCount = 0
        var hasLongKey = false
        for position in call.keyPositions {
            keyCount += 1
            if frame.byteCount(position) > RequestBounds.keyBytesMax { hasLongKey = true }
        }
        if hasLongKey { return try absent(call, keyCount: keyCount) }
        if command.isWrite, frame.byteCount > bounds.valueBytesMax {
            try checkSize(of: call)
        }
        if keyCount == 1 {
            return .keyed(slot: frame.slot(command.syntax.shape.keys.first), action: Action(call))
        }
        if command.flags.contains(.sumsGroups) { return .multiGroup(.count(call)) }
        guard command.flags.contains(.scansGroups) else { return .multiGroup(.keys(call)) }
        guard let cursor = ScanCursor(frame.string(1)) else { throw ScanCursor.invalid }
        return .multiGroup(.scan(cursor, call))
    }

    private func checkSize(of call: Call) throws(ErrorReply) {
        let keys = Set(call.keyPositions)
        for index in call.indices where !keys.contains(index) {
            try call.check(valueBytes: call[index].count)
        }
        guard keys.reduce(0, { $0 + call[$1].count }) <= KeyspaceLimits.valueBytes else {
            throw ErrorReply(
                "ERR the keys have more than \(KeyspaceLimits.valueBytes) bytes together; "
                    + "delete them in several commands"
            )
        }
        // No valid options are this long.
        if call.reduce(0, { $0 + $1.count }) > KeyspaceLimits.argumentBytes { throw .syntax }
    }

    /// Answers a command on a key that is too long to exist, as an empty group would. With several
    /// keys that reply could be wrong, because the others may exist.
    private func absent(_ call: Call, keyCount: Int) throws(ErrorReply) -> Operation {
        guard keyCount == 1, !call.command.flags.contains(.grows) else {
            throw ErrorReply("ERR key is longer than \(RequestBounds.keyBytesMax) bytes")
        }
        var empty = Keyspace(seed: HashSeed(low: 0, high: 0))
        return .local(.reply(empty.apply(call)))
    }
}

extension Action {
    init(_ call: Call) {
        if !call.command.isWrite {
            self = .readKeys(call)
        } else if call.command.name == "setnx" {
            self = .write(.call(call)) { OldCall.setnxReply($0.reply) }
        } else {
            self = .write(.call(call)) { $0.reply }
        }
    }
}
