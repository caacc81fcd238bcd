// Counts the commands of Redis that clients have sent and Holdfast lacks, for `holdfast doctor`.
// Their senders often hide the error: a queue's worker only waits, and tries again.

import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore

struct RefusedCommands: Sendable {
    /// A command is forgotten a day after its last refusal.
    private static let keptNanoseconds: UInt64 = 86_400 * 1_000_000_000

    private var all: [String: (count: Int, end: Instant)] = [:]

    mutating func record(_ command: String, at now: Instant) {
        let count = all[command].map { now < $0.end ? $0.count : 0 } ?? 0
        all[command] = (count + 1, now.advanced(by: Self.keptNanoseconds))
    }

    func counts(at now: Instant) -> [String: Int] { all.filter { now < $1.end }.mapValues(\.count) }
}

extension NodeContext {
    func noteIfCommandIsMissing(_ error: ErrorReply) {
        guard error.code == "ERR" else { return }
        guard let name = MissingCommands.command(refusedBy: error) else { return }
        refusedCommands.withLockedValue { $0.record(name, at: MonotonicClock.now()) }
    }
}
