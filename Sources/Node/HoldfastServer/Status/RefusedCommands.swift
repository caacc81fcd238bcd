// Counts the commands of Redis that clients have sent and Holdfast lacks, for `holdfast doctor`.
// Their senders often hide the error: a queue's worker only waits, and tries again.

import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore

struct RefusedCommands: Sendable {
    /// A command is forgotten a day after its last refusal.
    private static let keptMilliseconds: UInt64 = 86_400_000

    private var all: [String: (count: Int, last: Instant)] = [:]

    mutating func record(_ command: String, at now: Instant) {
        all[command] = ((counts(at: now)[command] ?? 0) + 1, now)
    }

    func counts(at now: Instant) -> [String: Int] {
        all.filter { now.milliseconds(since: $1.last) < Self.keptMilliseconds }.mapValues(\.count)
    }
}

extension NodeContext {
    func noteIfCommandIsMissing(_ error: ErrorReply) {
        guard let command = MissingCommands.command(refusedBy: error) else { return }
        refusedCommands.withLockedValue { $0.record(command, at: MonotonicClock.now()) }
    }
}
