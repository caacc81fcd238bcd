// Counts a node's requests and measures them, for INFO, the metrics and SLOWLOG. Each reactor has
// its own meter, so they never wait for each other; a reader adds them up.

import Links
import NIOConcurrencyHelpers
import RaftCore
import SessionMachine

/// The measurements of one reactor since startup.
final class ReactorMeter: Sendable {
    struct Command: Sendable {
        var failures: UInt64 = 0
        /// Refused without being executed: another node leads, or the client has no permission.
        var rejections: UInt64 = 0
        var times = Histogram()
    }

    struct Counts: Sendable {
        /// By the number of the command.
        var commands: [Command]
        /// All requests.
        var answered: UInt64 = 0
        /// Requests for keys and sessions.
        var reads = Histogram()
        var writes = Histogram()
        /// The time that each turn of the reactor spent advancing its groups.
        var turns = Histogram()
        /// By the first word of the error.
        var errors: [String: UInt64] = [:]
        /// By peer, in microseconds.
        var roundTrips: [NodeID: UInt64] = [:]
        /// The reactor's last tick; zero before the first.
        var lastTick = Instant.zero
    }

    let counts: NIOLockedValueBox<Counts>

    init(commandCount: Int) {
        let none = Array(repeating: Command(), count: commandCount)
        counts = NIOLockedValueBox(Counts(commands: none))
    }

    /// Counts an answered request. `error` is the first word of the reply if it is an error.
    func answered(
        _ command: Int,
        _ kind: RequestKind,
        after microseconds: UInt64,
        error: String?
    ) {
        counts.withLockedValue { counts in
            counts.answered += 1
            if let error, Self.rejections.contains(error) {
                counts.commands[command].rejections += 1
                return Self.count(error, in: &counts)
            }
            counts.commands[command].times.add(microseconds: microseconds)
            switch kind {
            case .read: counts.reads.add(microseconds: microseconds)
            case .write: counts.writes.add(microseconds: microseconds)
            case .local: break
            }
            guard let error else { return }
            counts.commands[command].failures += 1
            Self.count(error, in: &counts)
        }
    }

    private static let rejections: Set = ["MOVED", "NOAUTH", "NOPERM"]

    /// Counts an error that belongs to no command's statistics, such as the reply to a malformed
    /// request or to a connection above the client limit.
    func refused(_ error: String) { counts.withLockedValue { Self.count(error, in: &$0) } }

    /// Counts an error by its first word, for up to `Limits.errorWordsMax` distinct words. Clients
    /// cannot choose that word, so the limit is rarely reached.
    private static func count(_ error: String, in counts: inout Counts) {
        guard counts.errors[error] != nil || counts.errors.count < Limits.errorWordsMax else {
            return
        }
        counts.errors[error, default: 0] += 1
    }
}

/// The kind of a request.
enum RequestKind: Sendable {
    case read
    case write
    /// The node answers it without a group.
    case local
}

/// A slow request. Keys, values and ids are secret, so it contains none of them.
struct SlowRequest: Sendable {
    /// Set by `SlowLog`.
    var id: Int64 = 0
    var at: MachineTime
    var microseconds: UInt64
    var command: String
    /// The slot of the key or session, if the request has one.
    var slot: UInt16?
    var byteCount: Int
    var address: String
    var clientName: [UInt8]
}

/// The latest slow requests, the newest first.
final class SlowLog: Sendable {
    private struct State {
        var requests: [SlowRequest] = []
        var next: Int64 = 0
    }

    private let state = NIOLockedValueBox(State())

    func add(_ request: SlowRequest) {
        state.withLockedValue { state in
            var request = request
            request.id = state.next
            state.next += 1
            state.requests.insert(request, at: 0)
            if state.requests.count > Limits.slowRequestsKept { state.requests.removeLast() }
        }
    }

    var requests: [SlowRequest] { state.withLockedValue { $0.requests } }

    func removeAll() { state.withLockedValue { $0.requests = [] } }
}
