// Counts and times the work of a reactor, for INFO, LATENCY, the metrics and the health check.
//
// A reactor is an event loop that runs some of the node's Raft groups and client connections. Each
// reactor has its own meter, so reactors do not contend for one lock. A report on the whole node
// combines the meters.

import ClusterStatus
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import RaftCore
import Requests
import StateMachine

/// The measurements of one reactor since startup.
final class ReactorMeter: Sendable {

    /// A user within an application. An operator may work in several.
    struct Account: Hashable, Sendable {
        let user: ArraySlice<UInt8>
        let application: ApplicationID

        /// An array would hash each of its bytes separately.
        func hash(into hasher: inout Hasher) { user.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    struct Counts: Sendable {
        /// In the order in which they have first sent a request.
        var users: [(account: Account, counts: UserLoad.Counts)] = []
        /// The statistics of each command, in the order of `CommandTable.names`.
        var commands = CommandTable.names.map { CommandReport(name: $0) }
        /// The number of answered requests, except those counted by `recordError`.
        var answered: UInt64 = 0
        /// The latency of requests that read keys or sessions.
        var readLatency = Histogram()
        /// The latency of requests that write keys or sessions.
        var writeLatency = Histogram()
        /// The time that each turn of the reactor spent advancing its groups.
        var turns = Histogram()
        /// The number of error replies, by their `ErrorLabel`.
        var errors: [String: UInt64] = [:]
        /// The TCP round-trip time to each peer, in microseconds.
        var roundTrips: [NodeID: UInt64] = [:]
        /// When the reactor's timer last ticked; `.zero` before the first tick. The health check
        /// uses it to detect a stuck reactor.
        var lastTick = Instant.zero
    }

    /// The first words of the errors that count as rejections: another node leads the group, the
    /// client has not logged in, or it has no permission.
    private static let rejectionWords: Set = ["MOVED", "NOAUTH", "NOPERM"]

    let counts = NIOLockedValueBox(Counts())

    /// Returns the position of a new account in `Counts.users`.
    func add(_ account: Account) -> Int {
        counts.withLockedValue { counts in
            counts.users.append((account, UserLoad.Counts()))
            return counts.users.count - 1
        }
    }

    /// Records the reply to a request. `command` is an index into `CommandTable.names`. `error` is
    /// the first word of the reply, or `ErrorLabel.script`, if the reply is an error.
    func recordReply(
        _ command: Int,
        _ kind: RequestKind,
        by account: Int,
        after microseconds: UInt64,
        error: String?
    ) {
        counts.withLockedValue { counts in
            counts.answered += 1
            if let error {
                // A request before the login has no user, and a redirection is no fault.
                if error != "NOAUTH" {
                    counts.users[account].counts.add(microseconds, isError: error != "MOVED")
                }
                Self.countError(error, in: &counts)
                if Self.rejectionWords.contains(error) {
                    // The command was not executed, so its time would distort the latencies.
                    counts.commands[command].rejections += 1
                    return
                }
                counts.commands[command].failures += 1
            } else {
                counts.users[account].counts.add(microseconds, isError: false)
            }
            counts.commands[command].times.add(microseconds: microseconds)
            switch kind {
            case .read: counts.readLatency.add(microseconds: microseconds)
            case .write: counts.writeLatency.add(microseconds: microseconds)
            case .local: break
            }
        }
    }

    /// Records the first word of an error reply that belongs to no command's statistics, such as
    /// the reply to an unknown command, to invalid arguments or to a malformed request.
    func recordError(_ word: String) { counts.withLockedValue { Self.countError(word, in: &$0) } }

    private static func countError(_ word: String, in counts: inout Counts) {
        counts.errors[ErrorLabel.of(word), default: 0] += 1
    }
}
