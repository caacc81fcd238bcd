// A client's request, from its arrival to its reply, and what the proxy must know of its command.

import Commands
import HoldfastWire
import Keyspace
import NIOCore

final class ProxyRequest {
    enum Kind {
        /// Changes nothing that a second attempt could change again.
        case read
        case write
        /// A write that a node may answer without the log (`LazyExpire`).
        case timeout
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
    var sendings = 0
    /// Whether it is a write that may have taken effect.
    var isInDoubt = false
    /// Whether it reads a key that may have a mark, and whether its reply may begin with that.
    private(set) var readsMark = false
    var awaitsMark = false
    /// The mark that the client had seen when it sent this save (`SeenMarks`).
    private(set) var seenMark: UInt64?

    init(refusing text: String, closes: Bool, tick: Int) {
        (frame, needsSeed, self.tick) = (nil, false, tick)
        kind = .refused(ErrorReply(text), closes: closes)
    }

    init(_ frame: RequestFrame, _ reader: RequestReader, _ marks: SeenMarks, tick: Int) {
        (self.frame, self.tick) = (frame, tick)
        guard let command = try? reader.command(frame) else {
            // A newer node may know the command.
            (kind, needsSeed) = (.loneWrite, true)
            return
        }
        (kind, needsSeed) = (Self.kind(of: command, frame, reader), command.scope == .sessions)
        readsMark = SeenMarks.isRead(frame, of: command)
        seenMark = marks.mark(for: frame, of: command)
    }

    /// The request for a node; `nil` for a refused one.
    var bytes: ByteBuffer? {
        let mark = awaitsMark ? 0 : seenMark
        guard envelope != nil || mark != nil else { return frame?.bytes }
        return frame?.bytes(
            after: (envelope?.onceArguments ?? []) + (mark.map(SeenMarks.arguments) ?? [])
        )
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
        case .write, .timeout, .loneWrite, .exec: true
        case .read, .setup, .queued, .subscribe, .quit, .refused: false
        }
    }

    /// Whether an attempt that has got no reply can be sent again.
    var isRepeatable: Bool { !isWrite || envelope != nil }

    /// How long it may wait without progress.
    var ticksMax: Int {
        if case .setup(.hello) = kind { ProxyLimits.helloTicks } else { ProxyLimits.requestTicks }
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

    /// Whether it may be in flight behind `other`. If both are sent again, a read must not see a
    /// later write, and a write without a receipt must not undo one.
    func mayFollow(_ other: ProxyRequest) -> Bool {
        switch (other.kind, kind) {
        case (.read, .read), (.queued, .queued): true
        case (.write, .write), (.timeout, .timeout): other.isRepeatable
        default: false
        }
    }
}
