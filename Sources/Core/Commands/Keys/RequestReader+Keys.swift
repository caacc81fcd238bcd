// Turns a request for a Redis command into a call for one group or several. The command's function
// in `Keyspace` reads the options; only sizes are checked here, before they reach the log.

import HoldfastWire
package import Keyspace
import StateMachine

extension RequestReader {
    func call(_ command: RedisCommand, _ frame: RequestFrame, in scope: KeyScope) throws(ErrorReply)
        -> Operation
    {
        if frame.count == 2, command.flags.contains(.getsWithoutOptions) {
            return try read(
                RequestFrame(arguments: [Array("GET".utf8), frame.bytes(1)]),
                in: scope
            )
        }
        guard frame.count - 1 <= KeyspaceLimits.keysPerCall else {
            let items =
                command.syntax.shape.keys.last < 0 && command.syntax.shape.keys.step == 1
                ? "keys" : "arguments"
            throw ErrorReply("ERR more than \(KeyspaceLimits.keysPerCall) \(items) in one command")
        }
        var call = Call(command, frame, valueBytesMax: bounds.valueBytesMax)
        call.database = scope.database
        if command.flags.contains(.random) {
            call.seed = UInt32(truncatingIfNeeded: secrets.mintRequest().rawValue)
        }
        var keyCount = 0
        var hasLongKey = false
        for position in call.keyPositions {
            keyCount += 1
            if frame.byteCount(position) > RequestBounds.keyBytesMax { hasLongKey = true }
        }
        if hasLongKey { return try absent(call, keyCount: keyCount) }
        // At a home group even a read may travel in the log's format.
        if frame.byteCount > bounds.valueBytesMax {
            if command.isWrite || scope.homeSlot != nil { try call.checkValues() }
            try checkSize(of: call)
        }
        if command.flags.contains(.wholeDatabase) { return .multiGroup(try .init(call, in: scope)) }
        if let home = scope.homeSlot { return .keyed(.pinned(to: home, Action(call))) }
        // PUBLISH has no key. Its channel decides, so that one client's messages keep their order.
        if keyCount == 0 { return .keyed(.pinned(to: frame.slot(1), Action(call))) }
        guard keyCount == 1 else { return .multiGroup(.keys(call)) }
        return .keyed(slot: frame.slot(command.syntax.shape.keys.first), action: Action(call))
    }

    private func checkSize(of call: Call) throws(ErrorReply) {
        guard call.keyPositions.reduce(0, { $0 + call[$1].count }) <= KeyspaceLimits.valueBytes
        else {
            throw ErrorReply(
                "ERR the keys have more than \(KeyspaceLimits.valueBytes) bytes together; "
                    + "\(call.command.isWrite ? "delete" : "read") them in several commands"
            )
        }
        guard call.reduce(0, { $0 + $1.count }) > KeyspaceLimits.argumentBytes else { return }
        // No valid options are this long.
        guard call.command.syntax.arguments.last?.isRepeated == true else { throw .syntax }
        throw ErrorReply(
            "ERR the arguments have more than \(KeyspaceLimits.valueBytes) bytes together; send "
                + "several commands"
        )
    }

    /// Answers a command on a key that is too long to exist, as an empty group would. With several
    /// keys that reply could be wrong, because the others may exist.
    private func absent(_ call: Call, keyCount: Int) throws(ErrorReply) -> Operation {
        guard keyCount == 1, !call.command.flags.contains(.grows) else { throw .longKey }
        var empty = Keyspace(seed: HashSeed(low: 0, high: 0))
        return .local(.reply(empty.apply(call)))
    }
}

extension Action {
    package var call: Call? {
        switch self {
        case .readKeys(let call), .write(.call(let call), _): call
        default: nil
        }
    }

    init(_ transaction: Transaction) {
        self =
            transaction.isWrite
            ? .write(.transaction(transaction)) { $0.reply } : .readTransaction(transaction)
    }

    init(_ call: Call) {
        self = call.command.isWrite ? .write(.call(call)) { $0.reply } : .readKeys(call)
    }
}

extension MultiGroupOperation {
    fileprivate init(_ call: Call, in scope: KeyScope) throws(ErrorReply) {
        switch call.command.handling {
        case .page:
            guard let cursor = ScanCursor(String(decoding: call[1], as: UTF8.self)) else {
                throw ScanCursor.invalid
            }
            self = .scan(cursor, call)
        case .allPages:
            guard call[1].count <= KeyspaceLimits.patternBytes else { throw .longPattern }
            self = .list(call)
        case .count where scope.homeSlot == nil: self = .count(call)
        default: self = .database(call)
        }
    }
}

extension Operation {
    /// The command on keys that this is, if it can be a step of a transaction or a script.
    var call: Call? {
        switch self {
        case .multiGroup(.keys(let call)): call
        case .keyed(let keyed):
            keyed.action.call.flatMap { $0.command.flags.contains(.imports) ? nil : $0 }
        case .multiGroup, .local: nil
        }
    }
}

extension ErrorReply {
    static let longKey = ErrorReply("ERR key is longer than \(RequestBounds.keyBytesMax) bytes")
}
