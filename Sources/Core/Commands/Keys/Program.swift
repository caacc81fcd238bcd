// A transaction that may contain scripts, or a single script. If it has a script, the leader runs
// it (`Scripting`), and logs only its effects.

import Bytes
package import HoldfastWire
package import Keyspace

package struct Program: Sendable {
    /// Whether the reply is that of EXEC. If not, the program is exactly one script.
    package let isTransaction: Bool
    /// The watched keys, and the commands between the scripts.
    package var transaction = Transaction()
    /// Each runs before the call at its position.
    package var scripts: [(position: Int, script: Script)] = []
    package private(set) var database: UInt8 = 0
    /// `nil` if the database is spread, and no key is named.
    private(set) var slot: UInt16?
    private var isSpread = false
    /// The number of keys and arguments of the scripts that were added.
    private(set) var valueCount = 0

    init(isTransaction: Bool) { self.isTransaction = isTransaction }

    package init(_ script: Script, in scope: KeyScope) throws(ErrorReply) {
        isTransaction = false
        try place(script.keys, in: scope)
        try add(script)
    }

    mutating func place(_ keys: some Sequence<ArraySlice<UInt8>>, in scope: KeyScope)
        throws(ErrorReply)
    {
        slot = try scope.slot(of: keys, besides: slot)
        (database, isSpread) = (scope.database, scope.homeSlot == nil)
    }

    mutating func add(_ script: Script) throws(ErrorReply) {
        let bytes = script.values.reduce(script.source?.count ?? 0) { $0 + $1.count + 4 }
        guard scripts.count < Self.scriptsMax else {
            throw ErrorReply("ERR a transaction has at most \(Self.scriptsMax) scripts; split it")
        }
        guard valueCount + script.values.count <= Self.valuesMax else {
            throw ErrorReply(
                "ERR the scripts of a transaction have at most \(Self.valuesMax) keys and "
                    + "arguments together; split it"
            )
        }
        try transaction.reserve(bytes, after: 0)
        valueCount += script.values.count
        scripts.append((transaction.calls.count, script))
    }

    /// With their longest sources they still fit one forwarded request.
    private static let scriptsMax = 256
    /// Far more than scripts can take in their time. Each is copied and looked up in one turn.
    private static let valuesMax = 4 * KeyspaceLimits.keysPerCall

    package var declaredKeys: [DatabaseKey] {
        scripts.flatMap(\.script.keys).map { DatabaseKey($0, in: database) }
    }

    /// The request to the group. The reply to one with scripts is wrapped in an array, so that no
    /// node takes a script's error for its leader's.
    package var operation: KeyedOperation {
        .pinned(to: slot ?? 0, scripts.isEmpty ? Action(transaction) : .script(self, nil))
    }

    package func unwrapping(_ reply: RESPValue) -> RESPValue {
        if !scripts.isEmpty, case .array(let one) = reply, one.count == 1 { one[0] } else { reply }
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(isTransaction)
        writer.write(database)
        writer.write(isSpread)
        writer.writeCount(slot.map { Int($0) + 1 } ?? 0)
        transaction.encode(into: &writer)
        writer.writeCount(scripts.count)
        for (position, script) in scripts {
            writer.writeCount(position)
            writer.write(script.isReadOnly)
            writer.writeLengthPrefixed((script.source ?? [])[...])
            writer.writeCount(script.values.count)
            writer.writeCount(script.keyCount)
            for value in script.values { writer.writeLengthPrefixed(value) }
        }
    }

    init(from reader: inout ByteReader, _ secrets: any SessionSecrets) throws(DecodeError) {
        isTransaction = try reader.readFlag()
        database = UInt8(try reader.readCount(limit: Database.selectable - 1))
        isSpread = try reader.readFlag()
        slot = UInt16(exactly: try reader.readCount(limit: HashSlot.count) - 1)
        transaction = try Transaction(from: &reader)
        for _ in 0..<(try reader.readCount(limit: Self.scriptsMax)) {
            let (position, isReadOnly) = (
                try reader.readCount(limit: transaction.calls.count), try reader.readFlag()
            )
            let source = Array(try reader.readLengthPrefixed(limit: Script.bytesMax))
            var script = Script(
                sum: secrets.sum(ofScript: source),
                source: source,
                isReadOnly: isReadOnly
            )
            let count = try reader.readCount(limit: KeyspaceLimits.keysPerCall)
            script.keyCount = try reader.readCount(limit: count)
            for _ in 0..<count {
                script.values.append(try reader.readLengthPrefixed(limit: reader.remaining))
            }
            scripts.append((position, script))
        }
        guard !scripts.isEmpty else { throw .invalid("no script") }
    }

    /// Throws if a script may not use the keys of this call.
    fileprivate func check(_ call: Call) throws(ErrorReply) {
        guard isSpread, call.keys.contains(where: { HashSlot.of($0.name) != slot }) else { return }
        throw ErrorReply(
            ErrorReply.crossSlot.text + "; in a spread database a script reaches "
                + "only the slot of the keys that it declares"
        )
    }
}

/// What a script asks for with `redis.call`.
package enum ScriptRequest: Sendable {
    case call(Call)
    case reply(RESPValue)
    case time
}

extension RequestReader {
    /// Only commands on keys are allowed, because only keys have guards.
    package func read(fromScript frame: RequestFrame, in program: Program) throws(ErrorReply)
        -> ScriptRequest
    {
        let forbidden = ErrorReply("ERR This Redis command is not allowed from script")
        let spec: CommandSpec
        do {
            spec = try command(frame)
        } catch {
            guard !knows(frame) else {
                throw ErrorReply("ERR Wrong number of args calling Redis command from script")
            }
            let text = "ERR Unknown Redis command called from script"
            let name = Self.excerpt(frame, 0, ErrorReply.excerptBytesMax)
            throw MissingCommands.refusal(of: name, after: text) ?? ErrorReply(text)
        }
        guard spec.row.redis != nil || spec.row.traits.contains(.runsInScripts) else {
            throw forbidden
        }
        let operation = try read(
            frame,
            of: spec,
            in: KeyScope(database: program.database, isTogether: true, groupCount: 1)
        )
        switch operation {
        case .local(.reply(let reply)): return .reply(reply)
        case .local(.time): return .time
        case .local(.select(Int64(program.database))): return .reply(.ok)
        default:
            guard let call = operation.call else { throw forbidden }
            try program.check(call)
            return .call(call)
        }
    }
}
