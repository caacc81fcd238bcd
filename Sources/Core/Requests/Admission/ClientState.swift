// What a client has set up on its connection, and what becomes of each request that it sends.
// `+Access` checks who may run a request, and `+Plans` chooses its steps.

package import Commands
package import HoldfastWire
import Keyspace
package import RaftCore
package import StateMachine

/// How a client has reached this node.
package struct ClientOrigin {
    /// The client's address without the port.
    package var address = ""
    package var mayUseSentinels = false
    /// When the connection was accepted; `nil` for a call within the process.
    package var openedAt: Instant?

    package init() {}
}

package final class ClientState {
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
        indirect case refuse(ErrorReply, closes: Bool)
    }

    package let id: UInt64
    package let origin: ClientOrigin
    let node: NodeView
    let host: any RequestHost
    package private(set) var principal: Principal
    /// With only the password of this login.
    package private(set) var user: User?
    /// It outlasts the end of a login, for the requests that are still running.
    package private(set) var application = ApplicationID.default
    package var category = Category.client
    package var version = RESPVersion.two
    /// The name from CLIENT SETNAME or HELLO.
    package var name: [UInt8] = [] {
        didSet {
            guard principal.isAnonymous else { return }
            principal.proof = name.elementsEqual(NodeNames.forwarder.utf8) ? .nodeName : .anonymous
        }
    }
    /// The number of SELECT. 0 means the application's first database.
    var selectedDatabase: UInt8 = 0
    package var transaction = ClientTransaction()
    package var isSubscriber = false
    /// The name of `NodeNames` by which the client has announced itself as a node.
    private var nodeName: String?
    /// Whether a request was refused because the client had not logged in.
    package internal(set) var hasMissedLogin = false
    /// Whether a `ProxyWrite` has got UNAVAILABLE.
    var hasReturnedWrite = false
    var seenMarks = SeenMarks()

    package init(
        _ principal: Principal,
        _ origin: ClientOrigin,
        _ node: NodeView,
        _ host: any RequestHost
    ) {
        id = node.clients.nextID()
        self.principal = principal
        self.origin = origin
        self.node = node
        self.host = host
    }

    /// Records the login of a user; with `nil`, its end.
    package func logIn(as user: User?) {
        self.user = user
        principal.proof = user.map { .user($0.role) } ?? .anonymous
        if let user { enter(user.application) }
    }

    /// Records that the client has proven the cluster's keys.
    package func logInWithKeys(isRemovedNode: Bool = false) {
        user = nil
        principal.proof = isRemovedNode ? .removedNode : .keys
    }

    /// Whether the client is a node. Nodes never log in as users, so a user cannot hide its
    /// requests behind a node's client name.
    package var isFromNode: Bool { nodeName != nil && user == nil }

    var isForwarder: Bool { isFromNode && nodeName == NodeNames.forwarder }

    /// Notes a client name in HELLO, by which nodes announce themselves.
    package func greeted(as name: [UInt8]?) {
        nodeName =
            [NodeNames.forwarder, NodeNames.probe].first { name == Array($0.utf8) } ?? nodeName
    }

    package var transactionBytes: Int { transaction.memoryBytes }

    package func reset() {
        logIn(as: nil)
        version = .two
        (name, nodeName) = ([], nil)
        (application, selectedDatabase, seenMarks) = (.default, 0, SeenMarks())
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
        var once: ProxyWrite?
        var proxysMark: UInt64?
        do throws(ErrorReply) {
            if principal.port == .standalone {
                once = try ProxyWrite(opening: &frame, at: now, origin)
                proxysMark = SeenMarks.open(&frame)
            }
            let envelope =
                principal.port == .cluster && isFromNode ? try Envelope(opening: &frame) : nil
            let reader = envelope.map { self.reader.reader(for: $0) } ?? self.reader
            let command = try reader.command(frame)
            once?.isCommand = true
            guard principal.port != .standalone || !command.access.requiresClusterPort else {
                throw ErrorReply("ERR this command is for operators; send it to the cluster port")
            }
            if command.usesKeys, node.isTogether == nil, !isFromNode {
                guard node.isOverdue(since: tick) else { return .hold }
                let reason: ErrorReply =
                    node.access.stage == .starting
                    ? .usersUnknown : .notDone("UNAVAILABLE a new cluster needs all its nodes once")
                noteRefusal(of: try? reader.read(frame, of: command), reason)
                return refuse(finish(once, with: reason), closes: origin.mayUseSentinels)
            }
            if let once, case .timeout = command.handling, once.isLazyTimeout {
                once.confine(to: frame.bytes(1)[...])
            }
            let scope = scope(of: command)
            if mayLookUp, once == nil, let lookup = reader.lookup(frame, of: command, in: scope) {
                let request = ClientRequest(lookup, frame, command, tick: node.ticks, at: now)
                request.returnsMark = proxysMark != nil
                if node.expireSlack > 0, command.usesKeys {
                    request.rule.key = Self.hash(ofKey: frame.bytes(1)[...])
                }
                return .run(request)
            }
            var operation = try reader.read(frame, of: command, in: scope)
            if let mark = proxysMark ?? seenMarks.mark(for: frame, of: command),
                case .keyed(let save) = operation
            {
                operation = .keyed(save.naming(mark: mark))
            }
            if isSubscriber, version == .two {
                operation = try operation.forSubscriber(frame, command)
            }
            guard category == .client || mayExceedLimit(operation, command.access) else {
                return refuse(.tooManyClients, closes: true)
            }
            let request = ClientRequest(operation, frame, command, tick: node.ticks, at: now)
            if transaction.isOpen, operation.joinsTransaction {
                if let reason = authorize(request) { return refuse(reason) }
                try queue(operation) { localReply($0, request) }
                return .queued
            }
            if envelope != nil { request.envelope = envelope }
            if once != nil { request.once = once }
            request.returnsMark = proxysMark != nil
            // The node that has forwarded a request runs its plan.
            if !isFromNode { prepare(request, of: command) }
            return .run(request)
        } catch {
            return refuse(finish(once, with: error))
        }
    }

    /// Whether no rule of admission has to see the operation of a read.
    private var mayLookUp: Bool {
        !transaction.isOpen && !isSubscriber && category == .client && !node.access.stage.hasLeft
    }

    /// Refuses a request, and with it the open transaction.
    private func refuse(_ reason: ErrorReply, closes: Bool = false) -> Admission {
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
    func noteRefusal(of operation: Operation?, _ reason: ErrorReply) {
        switch operation {
        case .local(.transaction(.exec)), .local(.transaction(.discard)):
            return transaction = ClientTransaction()
        case _ where !reason.isUnavailable: return
        case .local(.transaction(.multi)): try? transaction.begin()
        case .local(.transaction(.watch)): _ = transaction.watch([], RESPValue(reason))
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
    fileprivate func forSubscriber(_ frame: RequestFrame, _ command: CommandSpec) throws(ErrorReply)
        -> Operation
    {
        switch self {
        case .local(.subscription(.add)), .local(.subscription(.remove)), .local(.quit),
            .local(.reset):
            return self
        case _ where command.row.traits.contains(.pings):
            return .local(
                .reply(.array([.text("pong"), .bulk(frame.count > 1 ? frame.bytes(1)[...] : [])]))
            )
        default:
            throw ErrorReply(
                "ERR Can't execute '\(CommandTable.names[command.number])': only "
                    + "(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
                    + "context"
            )
        }
    }
}
