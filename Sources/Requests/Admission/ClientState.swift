// What a client has set up on its connection, and what becomes of each request that it sends.
// `+Permissions` checks who may run a request, and `+Plans` chooses its steps.

import Bytes
package import Commands
package import HoldfastWire
import Keyspace
package import RaftCore
package import StateMachine

/// Which of a node's two RESP ports a client connected to.
package enum ClientPort: Sendable {
    /// Replies MOVED if another node leads the group.
    case cluster
    /// Serves all groups.
    case standalone
}

/// How a client has reached this node.
package struct ClientOrigin {
    package let port: ClientPort
    /// The client's address without the port.
    package var address = ""
    /// Whether the client is on this host.
    package var isLocal = false
    package var mayUseSentinels = false
    /// When the connection was accepted; `nil` for a call within the process.
    package var openedAt: Instant?

    package init(port: ClientPort) { self.port = port }
}

package final class ClientState {
    /// The identity that a client has proven.
    package enum Identity {
        case anonymous
        /// The user, with only the password of this login.
        case user(User)
        /// Another node, or the operator's tool: it has the secret keys that all nodes share.
        case cluster
    }

    /// The kind of connection. Beyond the client limit, only operators and other nodes are served
    /// (`ConnectionReserve`).
    package enum Category {
        /// Opened within the client limit.
        case client
        /// Opened beyond the client limit. Its next request, other than a login, must identify it
        /// as an operator's or a node's.
        case onTrial
        /// Beyond the client limit; may send only operators' commands and INFO.
        case operators
        /// Beyond the client limit; carries the requests that another node forwards.
        case node
    }

    package enum Admission {
        /// The request goes into the pipeline.
        case run(ClientRequest)
        /// It is a part of the open transaction.
        case queued
        /// It waits until the node knows where its keys are, and is then admitted again.
        case hold
        /// With `closes`, that is the last reply.
        indirect case refuse(RefusalReason, closes: Bool)
    }

    package let id: UInt64
    package let origin: ClientOrigin
    let node: NodeView
    let host: any RequestHost
    package var identity = Identity.anonymous
    /// It outlasts the end of a login, for the requests that are still running.
    package private(set) var application = ApplicationID.default
    package var category = Category.client
    package var version = RESPVersion.two
    /// The name from CLIENT SETNAME or HELLO.
    package var name: [UInt8] = []
    /// The number of SELECT. 0 means the application's first database.
    var selectedDatabase: UInt8 = 0
    package var transaction = ClientTransaction()
    package var isSubscriber = false
    package var isFromRemovedNode = false
    /// The name of `NodeNames` by which the client has announced itself as a node.
    private var nodeName: String?
    /// Whether a request was refused because the client had not logged in.
    package internal(set) var hasMissedLogin = false

    package init(_ origin: ClientOrigin, _ node: NodeView, _ host: any RequestHost) {
        id = node.clients.nextID()
        self.origin = origin
        self.node = node
        self.host = host
    }

    package var isAnonymous: Bool { if case .anonymous = identity { true } else { false } }

    package var hasClusterKeys: Bool { if case .cluster = identity { true } else { false } }

    /// Whether the client is a node. Nodes never log in as users, so a user cannot hide its
    /// requests behind a node's client name.
    package var isFromNode: Bool {
        guard nodeName != nil else { return false }
        return if case .user = identity { false } else { true }
    }

    var isForwarder: Bool { isFromNode && nodeName == NodeNames.forwarder }

    /// Notes a client name in HELLO, by which nodes announce themselves.
    package func greeted(as name: [UInt8]?) {
        nodeName =
            [NodeNames.forwarder, NodeNames.probe].first { name == Array($0.utf8) } ?? nodeName
    }

    package var transactionBytes: Int { transaction.memoryBytes }

    package func reset() {
        identity = .anonymous
        version = .two
        name = []
        (application, selectedDatabase) = (.default, 0)
        transaction = ClientTransaction()
    }

    /// Sets the application after a login, or an operator's choice.
    package func enter(_ id: ApplicationID) {
        guard id != application else { return }
        (application, selectedDatabase) = (id, 0)
        transaction = ClientTransaction()
    }

    package var reader: RequestReader { node.reader(for: application) }

    package var database: UInt8 { database(for: selectedDatabase) }

    private func database(for number: UInt8) -> UInt8 {
        guard number == 0, !application.isDefault else { return number }
        return node.applications[application]?.databases.first ?? 0
    }

    /// Where the selected database is. Another node forwards plain commands only if it is spread.
    var scope: KeyScope {
        KeyScope(
            database: database,
            isTogether: node.isTogether == true && !isFromNode,
            groupCount: node.groupCount
        )
    }

    private func scope(of command: CommandSpec) -> KeyScope {
        guard command.usesKeys else { return KeyScope() }
        guard node.isPlaced, command.handling == .message, !transaction.isOpen, !isFromNode else {
            return scope
        }
        return scope.atFirstGroup
    }

    // MARK: Admission

    /// Decides about a request that was read at `tick`. `localReply` answers a command such as
    /// TIME, for a transaction.
    package func admit(
        _ frame: consuming RequestFrame,
        readAt tick: Int,
        now: Instant,
        localReply: (LocalCommand, ClientRequest) -> RESPValue
    ) -> Admission {
        var frame = frame
        do throws(ErrorReply) {
            let isClusterPort = origin.port == .cluster
            let envelope = isClusterPort && isFromNode ? try Envelope(opening: &frame) : nil
            let reader = envelope.map { self.reader.reader(for: $0) } ?? self.reader
            let command = try reader.command(frame)
            guard isClusterPort || !command.access.requiresClusterPort else {
                return refuse(.wrongPort)
            }
            if command.usesKeys, node.isTogether == nil, !isFromNode {
                guard node.isOverdue(since: tick) else { return .hold }
                let reason: RefusalReason = node.loginRule == .unknown ? .usersUnknown : .newCluster
                noteRefusal(of: try? reader.read(frame, of: command), reason)
                return refuse(reason, closes: origin.mayUseSentinels)
            }
            let scope = scope(of: command)
            if mayLookUp, let lookup = reader.lookup(frame, of: command, in: scope) {
                let request = ClientRequest(lookup, frame, command, tick: node.ticks, at: now)
                if node.expireSlack > 0, command.usesKeys {
                    request.rule.key = Self.hash(ofKey: frame.bytes(1)[...])
                }
                return .run(request)
            }
            var operation = try reader.read(frame, of: command, in: scope)
            if isSubscriber, version == .two {
                guard let allowed = operation.forSubscriber(frame, command) else {
                    return refuse(.subscriber(command: CommandTable.names[command.number]))
                }
                operation = allowed
            }
            guard category == .client || mayExceedLimit(operation, command.access) else {
                return refuse(.tooManyClients, closes: true)
            }
            let request = ClientRequest(operation, frame, command, tick: node.ticks, at: now)
            if transaction.isOpen, operation.joinsTransaction {
                if let reason = authorize(request) { return refuse(reason) }
                try checkLevel(of: operation)
                try queue(operation) { localReply($0, request) }
                return .queued
            }
            if envelope != nil { request.envelope = envelope }
            // The node that has forwarded a request runs its plan.
            if !isFromNode { prepare(request, of: command) }
            return .run(request)
        } catch {
            return refuse(.invalid(error))
        }
    }

    /// Whether no rule of admission has to see the operation of a read.
    private var mayLookUp: Bool {
        !transaction.isOpen && !isSubscriber && category == .client && node.loginRule != .removed
    }

    /// Refuses a request, and with it the open transaction.
    private func refuse(_ reason: RefusalReason, closes: Bool = false) -> Admission {
        transaction.fail()
        return .refuse(reason, closes: closes)
    }

    /// Returns whether a connection beyond the client limit may send this request. A connection on
    /// trial gets a reservation if the request is an operator's or a node's.
    private func mayExceedLimit(_ operation: Operation, _ access: Access) -> Bool {
        let isNode = operation.isNodeHello
        // A login does not identify the kind of connection, so the connection stays on trial.
        if category == .node || access == .anyone && !isNode { return true }
        guard isNode || access.requiresClusterPort || operation.isInfo, node.reserve.admit(id)
        else { return false }
        category = isNode ? .node : .operators
        return true
    }

    /// Puts a connection with a reservation back on trial.
    package func withdrawReservation() {
        guard category == .operators || category == .node else { return }
        node.reserve.withdraw(id, at: node.ticks)
        category = .onTrial
    }

    // MARK: Transactions

    private func queue(
        _ operation: Operation,
        _ localReply: (LocalCommand) -> RESPValue
    ) throws(ErrorReply) {
        guard case .local(let command) = operation else {
            return try transaction.queue(operation, in: scope)
        }
        switch command {
        case .transaction: try transaction.queue(reply: .ok)
        case .select(let number) where UInt8(exactly: number).map(database(for:)) == database:
            try transaction.queue(reply: .ok)
        case .select:
            throw ErrorReply("ERR a transaction cannot change the database; SELECT before MULTI")
        case .reply, .time, .info, .configGet:
            let reply = localReply(command)
            try transaction.queue(reply: reply)
        default: try transaction.queue(operation, in: scope)
        }
    }

    /// Keeps the rest of a transaction from running on its own. Clients send it without waiting,
    /// and a node that was unavailable for one command may be available for the next.
    func noteRefusal(of operation: Operation?, _ reason: RefusalReason) {
        switch operation {
        case .local(.transaction(.exec)), .local(.transaction(.discard)):
            return transaction = ClientTransaction()
        case _ where !reason.isUnavailable: return
        case .local(.transaction(.multi)): try? transaction.begin()
        case .local(.transaction(.watch)): _ = transaction.watch([], RESPValue(reason.error))
        default: break
        }
        transaction.fail()
    }
}

extension Operation {
    /// Whether this is the HELLO with which another node's `Forwarder` identifies itself.
    fileprivate var isNodeHello: Bool {
        guard case .local(.hello(let hello)) = self else { return false }
        return hello.name == Array(NodeNames.forwarder.utf8)
    }

    fileprivate var isInfo: Bool { if case .local(.info) = self { true } else { false } }

    /// Whether an open transaction queues the request, as opposed to running it at once.
    fileprivate var joinsTransaction: Bool {
        switch self {
        case .local(.transaction(.unwatch)): true
        case .local(.transaction), .local(.quit), .local(.reset): false
        default: true
        }
    }

    /// In RESP2 a reply could be taken for a message, so a subscriber may send only a few commands.
    fileprivate func forSubscriber(_ frame: RequestFrame, _ command: CommandSpec) -> Operation? {
        switch self {
        case .local(.subscription(.add)), .local(.subscription(.remove)), .local(.quit),
            .local(.reset):
            self
        case _ where command.row.traits.contains(.pings):
            .local(
                .reply(.array([.text("pong"), .bulk(frame.count > 1 ? frame.bytes(1)[...] : [])]))
            )
        default: nil
        }
    }
}
