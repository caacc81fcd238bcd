// Decides whether a client still wants a write that may have waited.
//
// A client that times out closes its connection and repeats the write elsewhere. The first copy
// must not run later: it could undo a logout. But `printf … | nc` closes its sending side too, and
// wants its write. So only a late write is dropped, and only if the client's input has ended.
//
// The end of the input can be hidden: the node was paused and has not polled its sockets since, or
// the end is behind data that the node has left unread. Then the write waits, while the node reads
// until a tick.

/// What a node knows about the client of one connection.
package struct Presence: Sendable {
    /// What the connection holds at a tick.
    package enum Input: Sendable {
        case none
        /// The start of a request, whose rest the client has yet to send.
        case partial
        /// Requests without a reply. `answered` counts those before them.
        case waiting(answered: UInt64)
    }

    package enum Verdict: Sendable {
        case run
        /// Ask again after the next tick, and read the socket meanwhile.
        case wait
        case drop
    }

    private enum Hearing: Equatable {
        /// The end of the input would be known.
        case current
        case outdated
        /// For so many ticks, with these bytes since the last.
        case listening(ticks: Int, bytes: Int)
    }

    /// A tick with fewer bytes has emptied the sender's buffers.
    private static let quietBytes = 32 * 1024
    /// The buffers of a closed socket are empty after so many ticks, so a busy one is open.
    private static let listeningTicksMax = 5

    /// Whether the client has closed its sending side.
    package var hasInputEnded = false
    /// Whether requests may have waited since the connection was last seen open.
    package private(set) var isLate = false
    private var hearing = Hearing.current
    private var answered: UInt64 = 0
    private var ticksWithoutAnswer = 0

    package init() {}

    package var isListening: Bool { if case .listening = hearing { true } else { false } }
    /// Whether the oldest request has had no reply for so long that it is late.
    package private(set) var isStalled = false
    package var hasGivenUp: Bool { isLate && hasInputEnded }

    package mutating func received(byteCount: Int) {
        guard case .listening(let ticks, let bytes) = hearing else { return }
        hearing = .listening(ticks: ticks, bytes: bytes + byteCount)
    }

    /// Notes that the requests so far may have waited in the socket.
    package mutating func doubt() {
        isLate = true
        if hearing == .current { hearing = .outdated }
    }

    /// Notes a pause of the node. What it heard before does not count.
    package mutating func paused() {
        isLate = true
        hearing = .outdated
    }

    /// Listens for the end of the input until the next tick, or the one after it if that is near.
    package mutating func listen(isTickNear: Bool) {
        if !isListening { hearing = .listening(ticks: isTickNear ? 0 : 1, bytes: 0) }
    }

    /// Requests are late after `patience` ticks without a reply.
    package mutating func tick(_ input: Input, isReading: Bool, patience: Int) {
        switch input {
        case .waiting(answered): ticksWithoutAnswer += 1
        case .waiting(let count): (answered, ticksWithoutAnswer) = (count, 0)
        case .partial: ticksWithoutAnswer = 0
        case .none: (isLate, hearing, ticksWithoutAnswer) = (false, .current, 0)
        }
        isStalled = ticksWithoutAnswer > patience
        if isStalled {
            if isReading { isLate = true } else { doubt() }
        }
        guard case .listening(let ticks, let bytes) = hearing else { return }
        let hasHeard = ticks > 0 && bytes < Self.quietBytes || ticks >= Self.listeningTicksMax
        hearing = hasHeard ? .current : .listening(ticks: ticks + 1, bytes: 0)
    }

    /// Decides about a write that is about to start, or to be forwarded or repeated.
    package mutating func verdictOnWrite(isTickNear: @autoclosure () -> Bool) -> Verdict {
        guard isLate else { return .run }
        guard !hasInputEnded else { return .drop }
        guard hearing == .current else {
            listen(isTickNear: isTickNear())
            return .wait
        }
        isLate = false
        return .run
    }
}

/// Notices that an event loop did not run for a while.
package struct PauseWatch: Sendable {
    private let pauseMilliseconds: UInt64
    private let patience: Int
    private var lastRun: UInt64?
    private var resumedAtTick: Int?

    /// A gap of more than `patience` ticks is a pause.
    package init(patience: Int, tickMilliseconds: Int) {
        self.patience = patience
        pauseMilliseconds = UInt64(patience * tickMilliseconds)
    }

    /// Notes that the loop runs, which it does at least once a tick. Returns whether it has paused.
    package mutating func hasPaused(before milliseconds: UInt64, tick: Int) -> Bool {
        defer { lastRun = milliseconds }
        guard let lastRun, milliseconds > lastRun + pauseMilliseconds else { return false }
        resumedAtTick = tick
        return true
    }

    /// Whether input at this tick may have arrived during a pause: accepting and reading all
    /// sockets takes a while.
    package func isResuming(at tick: Int) -> Bool {
        resumedAtTick.map { tick - $0 <= patience } ?? false
    }
}
