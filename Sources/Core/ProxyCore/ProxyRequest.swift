// A client's request, from its arrival to its reply, and what the proxy must know of its command.

import Commands
import HoldfastWire
import Keyspace
import NIOCore

/// Holdfast, or the application's old Redis.
enum Side { case sessions, others }

final class ProxyRequest {
    enum Kind {
        /// Changes nothing that a second attempt could change again.
        case read
        case write
        /// A write that a node may answer without the log (`LazyExpire`).
        case timeout
        /// The same for a save (`LazySave`), if it has the connection to itself.
        case loneSave
        /// A script or a refresh (`Traits.goesAlone`).
        case loneWrite
        /// Changes the `ClientSetup`.
        case setup(LocalCommand)
        /// A command between MULTI and EXEC.
        case queued
        case exec
        case subscribe
        case quit
        /// Too large, or malformed. Only the proxy has seen it.
        case refused(ErrorReply, closes: Bool)
    }

    /// `nil` for a refused request.
    let frame: RequestFrame?
    private(set) var kind: Kind
    let needsSeed: Bool
    /// The tick of its arrival.
    let tick: Int
    /// Stays the same in all attempts of a numbered write.
    var envelope: Envelope?
    /// The ticks of its first and its latest attempt.
    var sentAt: (first: Int, last: Int)?
    /// The attempts that have failed although the cluster was ready.
    var setbacks = 0
    /// Whether it is a write that may have taken effect.
    var isInDoubt = false
    private var isTimedSave = false
    /// Whether it reads a key that may have a mark, and whether its reply may begin with that.
    private(set) var readsMark = false
    var awaitsMark = false
    /// The mark that the client had seen when it sent this save (`SeenMarks`).
    private(set) var seenMark: UInt64?

    var route = Route.sessions(key: 0)
    /// Where it goes, or is in flight.
    var side = Side.sessions
    /// Whether the old Redis has got it.
    var wasSent = false
    /// Whether it may have a login that is not for this side.
    var hidesLogin = false
    var listing: Listing?

    init(refusing text: String, closes: Bool, tick: Int) {
        (frame, needsSeed, self.tick) = (nil, false, tick)
        kind = .refused(ErrorReply(text), closes: closes)
    }

    /// Creates a request that the proxy need not understand.
    init(_ frame: RequestFrame, as kind: Kind, tick: Int) {
        (self.frame, self.kind, needsSeed, self.tick) = (frame, kind, false, tick)
    }

    init(_ frame: RequestFrame, _ reader: RequestReader, _ marks: SeenMarks, tick: Int) {
        (self.frame, self.tick) = (frame, tick)
        guard let command = try? reader.command(frame) else {
            // A newer node may know the command.
            (kind, needsSeed) = (.loneWrite, true)
            return
        }
        (kind, needsSeed) = (Self.kind(of: command, frame, reader), command.scope == .sessions)
        isTimedSave = command.row.redis.flatMap { LazySave.timeout(in: frame, of: $0) } != nil
        readsMark = SeenMarks.isRead(frame, of: command)
        seenMark = marks.mark(for: frame, of: command)
    }

    /// The request for a node; `nil` for a refused one.
    var bytes: ByteBuffer? {
        let mark = awaitsMark ? 0 : seenMark
        guard envelope != nil || mark != nil else { return withoutHiddenLogin ?? nodeLogin }
        return frame?.bytes(
            after: (envelope?.onceArguments ?? []) + (mark.map(SeenMarks.arguments) ?? [])
        )
    }

    /// Nodes without users accept any login that has a name, as one for the old Redis may lack.
    private var nodeLogin: ByteBuffer? {
        guard route == .either, case .setup(.authenticate(let login)) = kind else {
            return frame?.bytes
        }
        return ByteBuffer(request: login.request)
    }

    /// `nil` unless it is a HELLO whose login is hidden.
    var withoutHiddenLogin: ByteBuffer? {
        guard hidesLogin, hasLogin, case .setup(.hello(let hello)) = kind, let frame else {
            return nil
        }
        let name = hello.name.map { .words("SETNAME") + [$0] } ?? [[UInt8]]()
        return ByteBuffer(request: [frame.bytes(0), frame.bytes(1)] + name)
    }

    var hasLogin: Bool {
        switch kind {
        case .setup(.authenticate): true
        case .setup(.hello(let hello)): hello.credentials != nil
        default: false
        }
    }

    var needsNode: Bool { if case .sessions = route { true } else { route == .search } }

    /// The argument that has decided its route.
    var key: Int {
        switch route {
        case .sessions(let key), .others(let key): key
        default: 0
        }
    }

    /// Whether it must go to the side that has the transaction.
    var isInTransaction: Bool {
        switch kind {
        case .queued, .exec, .setup(.transaction(.watch)), .setup(.transaction(.multi)): true
        default: false
        }
    }

    private static func kind(
        of command: CommandSpec,
        _ frame: RequestFrame,
        _ reader: RequestReader
    )
        -> Kind
    {
        switch command.handling {
        case .lookup: return .read
        case .timeout: return .timeout
        default: if let redis = command.row.redis { return redis.isWrite ? .write : .read }
        }
        if command.row.traits.contains(.goesAlone) { return .loneWrite }
        switch try? reader.read(frame, of: command) {
        case .keyed(let step)?: return step.isWrite ? .write : .read
        case .multiGroup(let operation)?: return operation.isWrite ? .write : .read
        case .local(.transaction(.exec))?: return .exec
        case .local(.subscription(.add))?, .local(.subscription(.remove))?: return .subscribe
        case .local(.quit)?: return .quit
        case .local(let command)?:
            return ClientSetup.isChanged(by: command) ? .setup(command) : .read
        // The node has other limits, and may accept it.
        case nil: return .loneWrite
        }
    }

    var byteCount: Int { frame?.byteCount ?? 0 }

    var isWrite: Bool {
        switch kind {
        case .write, .timeout, .loneSave, .loneWrite, .exec: true
        case .read, .setup, .queued, .subscribe, .quit, .refused: false
        }
    }

    /// Whether an attempt that has got no reply can be sent again.
    var isRepeatable: Bool { !isWrite || envelope != nil }

    /// Whether it must be given up. `progress` is the tick of its client's latest reply.
    func isOverdue(at now: Int, progress: Int) -> Bool {
        guard setbacks < ProxyLimits.setbacksMax else { return true }
        let isHello = if case .setup(.hello) = kind { true } else { false }
        if now - max(tick, progress) > (isHello ? ProxyLimits.helloTicks : ProxyLimits.requestTicks)
        {
            return true
        }
        // Without codes, a node's final refusal of a repeat looks like any other.
        let limit = envelope?.wantsCode == true ? ProxyLimits.repeatTicks : ProxyLimits.stallTicks
        return isInDoubt && (envelope == nil || now - (sentAt?.first ?? now) > limit)
    }

    /// Returns the error for the client; `nil` if another attempt follows.
    ///
    ///     the node's error                   a write in doubt    any other request
    ///     is final, as from the log          gets it             gets it
    ///     is UNAVAILABLE, or too many clients  is repeated       is repeated, if that is safe
    ///     is OVERLOADED                      is repeated         gets it
    ///     is any other                       gets "unknown"      gets it
    ///
    /// A change of the setup is repeated after OVERLOADED too: the requests behind it would run in
    /// another database, or outside their transaction.
    func finalError(after received: ErrorReply) -> ErrorReply? {
        guard side == .sessions else { return received }
        let (error, seemsDecided) = received.withoutCode
        // An error without the wanted code is from the connection, which knows of no repeat.
        if seemsDecided, envelope?.wantsCode != true || error != received, !error.isTooManyClients {
            return error
        }
        if error.code == "UNAVAILABLE" || error.isTooManyClients {
            return isRepeatable || !error.leavesDoubt ? nil : error
        }
        if case .setup = kind, error.code == "OVERLOADED" { return nil }
        guard isInDoubt else { return error }
        return error.code == "OVERLOADED"
            ? nil : .unknown("a node has refused the repeat", detail: error.cause)
    }

    var isQueued: Bool { if case .queued = kind { true } else { false } }

    /// Call this when it is known whether the request follows an accepted MULTI.
    func place(inTransaction isOpen: Bool) {
        switch kind {
        case .exec where !isOpen: kind = .read
        case _ where !isOpen: break
        case .setup(.transaction(.unwatch)): kind = .queued
        case .setup(.transaction), .setup(.reset), .exec, .quit, .refused: break
        default: kind = .queued
        }
    }

    /// Call this before its first attempt. Only with a slack for timeouts is a write that may be a
    /// read worth the waiting of others.
    func place(withSlack hasSlack: Bool, isAlone: Bool) {
        switch kind {
        case .timeout where !hasSlack: kind = .write
        case .write where hasSlack && isAlone && isTimedSave: kind = .loneSave
        default: break
        }
    }

    var mayBeRead: Bool {
        switch kind {
        case .timeout, .loneSave: true
        default: false
        }
    }

    /// Whether it may be in flight behind `other`. If both are sent again, a read must not see a
    /// later write, and a write without a receipt must not undo one. The old Redis gets none again.
    func mayFollow(_ other: ProxyRequest) -> Bool {
        switch (other.kind, kind) {
        case _ where side != other.side || route == .search || other.route == .search: false
        case (.read, .read), (.queued, .queued): true
        case (.loneWrite, .loneWrite), (.loneWrite, .read), (.read, .loneWrite), (.queued, .exec):
            side == .others
        case (.write, .write), (.timeout, .timeout): other.isRepeatable
        default: false
        }
    }
}

extension ErrorReply {
    /// A node marks a refusal after its own lost attempt only in words.
    var leavesDoubt: Bool { failure == .unknown || effect == .unknown }
}
