// Selects a connection's database, and serves MULTI, EXEC and WATCH (`ClientTransaction`).

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import Routing

extension ClientConnection {
    /// Where the selected database is. Another node forwards plain commands only if it is spread.
    var scope: KeyScope {
        KeyScope(
            database: database,
            isTogether: reactor.isTogether == true && !isFromNode,
            groupCount: reactor.groupCount
        )
    }

    func scope(of command: CommandSpec) -> KeyScope {
        guard command.usesKeys else { return KeyScope() }
        guard reactor.isPlaced, command.row.redis === Self.publish, !transaction.isOpen, !isFromNode
        else { return scope }
        // Of placed groups only the first reaches the subscribers of every node.
        return KeyScope(database: 0, isTogether: true, groupCount: reactor.groupCount)
    }

    func select(_ number: Int64) throws(ErrorReply) -> RESPValue {
        guard 0..<Int64(Database.selectable) ~= number else {
            throw ErrorReply("ERR DB index is out of range")
        }
        database = UInt8(number)
        return .ok
    }

    /// Queues a request of an open transaction. Returns `false` if it runs at once instead.
    func queue(_ request: Received) throws(ErrorReply) -> Bool {
        switch request.operation {
        case .local(.transaction(.unwatch)): break
        case .local(.transaction), .local(.quit), .local(.reset): return false
        default: break
        }
        if let text = authorize(request) { throw ErrorReply(text) }
        guard case .local(let command) = request.operation else {
            try transaction.queue(request.operation, in: scope)
            return true
        }
        switch command {
        case .transaction, .select(Int64(database)): try transaction.queue(reply: .ok)
        case .select:
            throw ErrorReply("ERR a transaction cannot change the database; SELECT before MULTI")
        case .reply, .time, .info, .configGet:
            try transaction.queue(reply: try start(command, request.frame) ?? .null)
        default: try transaction.queue(request.operation, in: scope)
        }
        return true
    }

    /// Returns the reply; `nil` if the command is answered later.
    func start(_ command: TransactionCommand) throws(ErrorReply) -> RESPValue? {
        switch command {
        case .multi: try transaction.begin()
        case .discard:
            guard transaction.isOpen else { throw ErrorReply("ERR DISCARD without MULTI") }
            transaction = ClientTransaction()
        case .unwatch: transaction = ClientTransaction()
        case .watch(let names):
            let (read, keys) = try transaction.beginWatch(names, in: scope)
            run(read) { [unowned self] in transaction.watch(keys, $0) }
            return nil
        case .exec:
            let ended = transaction
            if ended.isOpen { transaction = ClientTransaction() }
            guard let program = try ended.programToRun() else { return .nullArray }
            run(program, then: ended.reply)
            return nil
        }
        return .ok
    }

    /// Refuses a request on keys that has waited in vain.
    func refuse(waitedFor frame: RequestFrame) {
        let text =
            reactor.loginRule == .unknown
            ? Self.usersUnknownError
            : ErrorReply.notDone("UNAVAILABLE a new cluster needs all its nodes once").text
        noteRefusal(of: frame, text)
        refuse(text)
        if mayUseSentinels { closeWhenDone() }
    }

    /// Keeps the rest of a transaction from running on its own. Clients send it without waiting,
    /// and a node that was unavailable for one command may be available for the next.
    func noteRefusal(of frame: RequestFrame, _ text: String) {
        if frame.equals(0, "EXEC") || frame.equals(0, "DISCARD") {
            transaction = ClientTransaction()
        } else if ErrorReply(text).code == "UNAVAILABLE" {
            if frame.equals(0, "MULTI") { try? transaction.begin() }
            if frame.equals(0, "WATCH") { _ = transaction.watch([], .error(text)) }
            transaction.fail()
        }
    }
}
