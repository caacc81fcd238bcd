// MULTI, EXEC, DISCARD and WATCH. The client's node collects the commands, and sends them to their
// group as one request. All keys, also the watched ones, must be in one database and one slot.

package import HoldfastWire
package import Keyspace

package enum TransactionCommand: Sendable {
    case multi, exec, discard, unwatch
    case watch([ArraySlice<UInt8>])
}

extension CommandTable {
    static let transactions: [CommandRow] = [
        CommandRow("MULTI", "Begins a transaction.", .app, local: .transaction(.multi))
            .cheap(in: .database),
        .init(
            "EXEC",
            "Runs the transaction, unless a watched key has changed.",
            .app,
            scope: .database,
            tariff: .commands,
            local: .transaction(.exec)
        ),
        CommandRow("DISCARD", "Drops the transaction.", .app, local: .transaction(.discard))
            .cheap(in: .database),
        .init(
            "WATCH key...",
            "Lets EXEC fail if one of the keys changes.",
            .app,
            scope: .database,
            tariff: .commands,
            RequestReader.watch,
            flags: "fast"
        ),
        CommandRow("UNWATCH", "Forgets the watched keys.", .app, local: .transaction(.unwatch))
            .cheap(in: .database),
    ]
}

extension RequestReader {
    func watch(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= KeyspaceLimits.keysPerCall,
            frame.byteCount <= KeyspaceLimits.valueBytes
        else {
            throw .largeTransaction
        }
        // A longer key cannot exist, and so it cannot change.
        let keys = (1..<frame.count).map { frame.bytes($0)[...] }.filter {
            $0.count <= RequestBounds.keyBytesMax
        }
        return .local(keys.isEmpty ? .reply(.ok) : .transaction(.watch(keys)))
    }
}

/// The watched keys and the queued commands of one client.
package struct ClientTransaction: Sendable {
    package private(set) var isOpen = false
    private var program = Program(isTransaction: true)
    private var watched: Set<DatabaseKey> = []
    private var hasScope = false
    /// The replies that need no group, by their positions.
    private var known: [(position: Int, reply: RESPValue)] = []
    /// The positions of the commands whose null is a null array.
    private var nullArrays: [Int] = []
    package private(set) var count = 0
    private var hasFailed = false
    /// Whether a WATCH has failed. Its client may have sent EXEC without waiting for the reply.
    private var hasLostWatch = false

    package init() {}

    /// About the memory of the watched keys and the queued commands. `mutating` spares a copy.
    package var memoryBytes: Int {
        mutating get {
            program.transaction.byteCount + 160 * (count + watched.count + program.valueCount)
        }
    }

    package mutating func begin() throws(ErrorReply) {
        guard !isOpen else { throw ErrorReply("ERR MULTI calls can not be nested") }
        isOpen = true
    }

    /// Notes that a request was refused, so that EXEC runs none.
    package mutating func fail() { hasFailed = isOpen }

    /// Returns the read whose reply `watch(_:)` needs.
    package mutating func beginWatch(_ keys: [ArraySlice<UInt8>], in scope: KeyScope)
        throws(ErrorReply) -> (read: KeyedOperation, keys: [DatabaseKey])
    {
        guard !isOpen else { throw ErrorReply("ERR WATCH inside MULTI is not allowed") }
        guard var call = Call([ArraySlice("WATCH".utf8)] + keys) else { throw .arity("watch") }
        call.database = scope.database
        do {
            try place(keys, in: scope)
        } catch {
            hasLostWatch = true
            throw error
        }
        return (.pinned(to: program.slot ?? 0, Action(call)), call.keys)
    }

    /// Stores the guards in the reply to that read, and returns the reply to WATCH.
    package mutating func watch(_ keys: [DatabaseKey], _ reply: RESPValue) -> RESPValue {
        do throws(ErrorReply) {
            guard case .array(let states) = reply, states.count == keys.count else {
                throw reply.asError ?? .syntax
            }
            for (key, state) in zip(keys, states) {
                guard let condition = KeyGuard(key, reply: state) else { throw .syntax }
                guard !watched.contains(condition.key) else { continue }
                try program.transaction.add(condition)
                watched.insert(condition.key)
            }
            return .ok
        } catch {
            hasLostWatch = true
            return RESPValue(error)
        }
    }

    /// Queues a command on keys or a script.
    package mutating func queue(_ operation: Operation, in scope: KeyScope) throws(ErrorReply) {
        if let call = operation.call {
            try place(call.keys.map(\.name), in: scope)
            try program.transaction.add(call)
            if call.hasNullArray { nullArrays.append(count) }
        } else if case .local(.script(.run(let script))) = operation {
            try place(script.keys, in: scope)
            try program.add(script)
        } else {
            throw ErrorReply("ERR Command not allowed inside a transaction")
        }
        count += 1
    }

    /// Queues a command whose reply is known already.
    package mutating func queue(reply: RESPValue) throws(ErrorReply) {
        try program.transaction.reserve(reply.size, after: known.count)
        known.append((count, reply))
        count += 1
    }

    private mutating func place(_ keys: some Sequence<ArraySlice<UInt8>>, in scope: KeyScope)
        throws(ErrorReply)
    {
        guard !hasScope || scope.database == program.database else {
            throw ErrorReply("ERR a transaction and its watched keys must be in one database")
        }
        try program.place(keys, in: scope)
        hasScope = true
    }

    /// Returns what EXEC runs; `nil` if a watched key may have changed.
    package func programToRun() throws(ErrorReply) -> Program? {
        guard isOpen else { throw ErrorReply("ERR EXEC without MULTI") }
        guard !hasFailed else { throw .failedTransaction }
        return hasLostWatch ? nil : program
    }

    /// Returns the plan for a proxy's repeat of EXEC; `nil` if no key is watched.
    package func planForLostWatch() -> (any Plan)? {
        guard hasLostWatch || !watched.isEmpty else { return nil }
        return MappedStep(LoggedRefusal.lostWatch.step(for: program)) { wrapped in
            guard case .array(let one) = wrapped, let own = one.first else { return wrapped }
            return reply(with: own)
        }
    }

    /// Returns the reply to EXEC from that of the program.
    package func reply(with reply: RESPValue) -> RESPValue {
        // The other errors say whether to retry, by their first words.
        if let error = reply.asError, ["ERR", "NOPERM", "NOSCRIPT", "OOM"].contains(error.code) {
            return .error("EXECABORT Transaction discarded because of: \(error.text)")
        }
        guard case .array(let replies) = reply, replies.count + known.count == count else {
            return reply.withNullArray
        }
        var (own, others) = (known[...], replies[...])
        var all = (0..<count).map {
            own.first?.position == $0 ? own.removeFirst().reply : others.removeFirst()
        }
        for position in nullArrays { all[position] = all[position].withNullArray }
        return .array(all)
    }
}

extension Call {
    package var hasNullArray: Bool { command.handling == .pop && count == 3 }
}

extension RESPValue {
    /// Restores the null array that a forwarded reply has lost.
    package var withNullArray: RESPValue { self == .null ? .nullArray : self }
}

extension ErrorReply {
    package static let failedTransaction = ErrorReply(
        "EXECABORT Transaction discarded because of previous errors."
    )
}
