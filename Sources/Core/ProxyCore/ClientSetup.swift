// What a client has set up on its connection, as far as a node has accepted it. A new link gets the
// same before the client's next request.

import Commands
import HoldfastWire
import NIOCore

struct ClientSetup {
    private(set) var version = RESPVersion.two
    private var credentials: Credentials?
    private var application: String?
    private var name: [UInt8] = []
    private(set) var database: Int64 = 0
    /// The requests for all of the above.
    private var settings: [ByteBuffer] = []
    private(set) var transaction = Transaction()
    /// No node holds these: each save names its own.
    var seenMarks = SeenMarks()
    /// These cannot be restored, because the client may have missed a message.
    var subscriptions = Subscriptions()

    struct Transaction {
        fileprivate var watches: [ByteBuffer] = []
        /// `nil` before MULTI.
        fileprivate var queued: [ByteBuffer]?
        fileprivate(set) var byteCount = 0
        /// Whether a watched key may have changed unnoticed.
        fileprivate(set) var hasLostWatch = false
        /// Whether a command was refused, so that EXEC runs none.
        fileprivate(set) var hasFailed = false
        /// With an old Redis: its side and its first key, and whether that side has got the MULTI.
        fileprivate(set) var owner: (side: Side, prefix: String)?
        fileprivate(set) var hasBegun = false

        var isOpen: Bool { queued != nil }
        var isEmpty: Bool { !isOpen && watches.isEmpty && !hasLostWatch }
        var isWatching: Bool { !watches.isEmpty && !hasLostWatch }
    }

    static func isChanged(by command: LocalCommand) -> Bool {
        switch command {
        case .authenticate, .hello, .select, .client(.setName), .transaction, .reset: true
        default: false
        }
    }

    private var settingsWithoutLogin: [ByteBuffer] {
        Array(settings.dropFirst(credentials == nil ? 0 : 1))
    }

    /// The requests that restore the setup at the old Redis.
    func othersRequests(withLogin: Bool) -> [ByteBuffer] {
        guard withLogin, let credentials else { return settingsWithoutLogin }
        let login = OldRedis.loginRequest(name: credentials.user, password: credentials.password)
        return [login] + settingsWithoutLogin
    }

    /// The requests that restore the setup at a node. A lost WATCH is among them, because its keys
    /// decide which group knows whether an EXEC has run.
    func requests(withLogin: Bool) -> [ByteBuffer] {
        let settings = withLogin ? settings : settingsWithoutLogin
        guard !transaction.isEmpty else { return settings }
        return settings + transaction.watches
            + (transaction.queued.map { [ByteBuffer(staticString: "MULTI\r\n")] + $0 } ?? [])
    }

    private var encodedSettings: [ByteBuffer] {
        var lines = credentials.map { [$0.request] } ?? []
        if version != .two || application != nil {
            lines.append(
                .words("HELLO", "\(version.rawValue)")
                    + (application.map { .words("APP", $0) } ?? [])
            )
        }
        if !name.isEmpty { lines.append(.words("CLIENT", "SETNAME") + [name]) }
        if database != 0 { lines.append(.words("SELECT", "\(database)")) }
        return lines.map(ByteBuffer.init(request:))
    }

    /// Takes the reply to a request.
    mutating func record(_ request: ProxyRequest, isRefused: Bool) {
        switch request.kind {
        case .queued where isRefused, .refused: transaction.hasFailed = transaction.isOpen
        case .queued where !transaction.hasFailed:
            if let bytes = keep(request) { transaction.queued?.append(bytes) }
        case .exec, .setup(.transaction(.discard)):
            if transaction.isOpen { transaction = Transaction() }
        case .setup(.transaction(.watch)) where !transaction.isOpen:
            if isRefused || transaction.byteCount > ProxyLimits.watchedBytesMax {
                transaction.hasLostWatch = true
            } else if let bytes = keep(request) {
                transaction.watches.append(bytes)
            }
        case .setup(let command) where !isRefused:
            record(command)
            settings = encodedSettings
        default: break
        }
    }

    /// Returns a copy: a slice would keep a whole read buffer.
    private mutating func keep(_ request: ProxyRequest) -> ByteBuffer? {
        guard request.side == .sessions else { return nil }
        transaction.byteCount += request.byteCount + 64
        return request.bytes.map { ByteBuffer(bytes: $0.readableBytesView) }
    }

    private mutating func record(_ command: LocalCommand) {
        switch command {
        case .authenticate(let new): credentials = new
        case .hello(let hello):
            (version, name) = (hello.version ?? version, hello.name ?? name)
            credentials = hello.credentials ?? credentials
            if let new = hello.application, new != application {
                (application, database) = (new, 0)
            }
        case .select(let number): database = number
        case .client(.setName(let new)): name = new
        case .transaction(.multi): transaction.queued = []
        case .transaction(.unwatch): transaction = Transaction()
        case .reset: self = ClientSetup()
        default: break
        }
    }

    mutating func linkEnded() {
        if !transaction.watches.isEmpty { transaction.hasLostWatch = true }
    }

    mutating func claimTransaction(for side: Side, by prefix: String) {
        transaction.owner = (side, prefix)
    }

    mutating func noteBegun() { transaction.hasBegun = true }

    /// Call this when the old Redis has forgotten the transaction, which is not restored.
    mutating func loseTransaction() {
        if transaction.isOpen {
            transaction.hasFailed = true
        } else {
            transaction.hasLostWatch = true
        }
        transaction.hasBegun = false
    }
}

extension Credentials {
    var request: [[UInt8]] { .words("AUTH") + [user ?? Array("default".utf8), password] }
}
