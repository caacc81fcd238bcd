// Decides whether `holdfast members` keeps polling a membership change or exits. It has no clock
// and no connections: the caller passes the time and the result of each check.
//
//   --wait       checkAgain ... -> done | refused | stuck | notBegun
//   --no-wait    checkAgain ... -> done | refused | begun | partlyBegun | needsCommand | notBegun
//
// Even `--no-wait` allows a few checks, so that a leader that was just elected is asked again.

import ClusterStatus

package struct MembershipWatch {
    /// When to stop checking.
    package enum Limit: Hashable, Sendable {
        /// After this time without progress.
        case untilIdle(Duration)
        /// After this number of checks.
        case checks(Int)
    }

    package enum Verdict: Hashable, Sendable {
        case checkAgain
        /// All groups have the requested members.
        case done
        /// The change is impossible.
        case refused(group: Int, String)
        /// All groups have accepted the change; it continues without this command.
        case begun
        /// Some groups have accepted the change; the others will not be asked again.
        case partlyBegun
        /// A group needs a further command, which cannot be sent yet.
        case needsCommand
        /// A group has accepted the change, but there is no more progress.
        case stuck
        /// No group has accepted the change.
        case notBegun
    }

    /// The best progress of a group's new member so far.
    private struct BestProgress {
        var match: UInt64 = 0
        var snapshotBytes: UInt64 = 0
    }

    private let limit: Limit
    private var checks = 0
    /// The groups that have accepted the change at any check.
    private var accepted: Set<Int> = []
    /// The groups that do not finish without a further command.
    private var needingCommand: Set<Int> = []
    private var lastProgressAt: ContinuousClock.Instant
    /// The highest number of groups that were done at any check.
    private var doneMax = 0
    /// Indexed by group.
    private var best: [BestProgress] = []

    package init(_ limit: Limit, at now: ContinuousClock.Instant) {
        self.limit = limit
        lastProgressAt = now
    }

    /// Records the result of a check, and returns what to do next.
    package mutating func record(
        _ progress: [GroupProgress],
        at now: ContinuousClock.Instant
    ) -> Verdict {
        checks += 1
        for (group, state) in progress.enumerated() {
            if case .refused(let text) = state { return .refused(group: group, text) }
        }
        if progress.allSatisfy({ $0 == .done }) { return .done }
        for (group, state) in progress.enumerated() where state.isAccepted {
            accepted.insert(group)
            if case .needsCommand = state {
                needingCommand.insert(group)
            } else {
                needingCommand.remove(group)
            }
        }
        if hasAdvanced(progress) { lastProgressAt = now }
        switch limit {
        case .checks(let count):
            if accepted.count == progress.count, needingCommand.isEmpty { return .begun }
            guard checks >= count else { return .checkAgain }
            guard needingCommand.isEmpty else { return .needsCommand }
            return accepted.isEmpty ? .notBegun : .partlyBegun
        case .untilIdle(let limit):
            guard lastProgressAt.duration(to: now) >= limit else { return .checkAgain }
            return accepted.isEmpty ? .notBegun : .stuck
        }
    }

    /// Returns whether completed groups, replicated entries or received snapshot bytes have reached
    /// a new high. The number of missing entries does not count, since it grows with each write;
    /// nor does data that the member had before, lost, and now receives again.
    private mutating func hasAdvanced(_ progress: [GroupProgress]) -> Bool {
        if best.count < progress.count { best = progress.map { _ in BestProgress() } }
        let done = progress.count { $0 == .done }
        var hasAdvanced = done > doneMax
        doneMax = max(doneMax, done)
        for (group, state) in progress.enumerated() {
            guard let member = state.catchingUp else { continue }
            if member.match > best[group].match {
                // A later snapshot transfer starts from zero.
                best[group] = BestProgress(match: member.match)
                hasAdvanced = true
            }
            let bytes = member.snapshotBytes ?? 0
            if bytes > best[group].snapshotBytes {
                best[group].snapshotBytes = bytes
                hasAdvanced = true
            }
        }
        return hasAdvanced
    }
}

extension GroupProgress {
    /// The progress of the member that the group is waiting for, if any.
    fileprivate var catchingUp: CatchingUp? {
        switch self {
        case .waiting(let member), .needsCommand(let member): member
        case .done, .notBegun, .noLeader, .refused: nil
        }
    }

    fileprivate var isAccepted: Bool {
        switch self {
        case .done, .waiting, .needsCommand: true
        case .notBegun, .noLeader, .refused: false
        }
    }
}

extension [GroupProgress] {
    /// A one-line summary for terminals; it lists at most six groups.
    package var summary: String {
        var parts = ["\(count { $0 == .done }) of \(count) groups done"]
        let leaderless = count { $0 == .noLeader }
        if leaderless > 0 { parts.append("\(leaderless) without a leader") }
        let notBegun = count { $0 == .notBegun }
        if notBegun > 0 { parts.append("\(notBegun) not started") }
        let missing = enumerated().compactMap { group, state -> String? in
            guard let member = state.catchingUp, member.lacks > 0 else { return nil }
            let bytes = member.snapshotBytes.map { " (\($0) bytes of a snapshot received)" } ?? ""
            return "\(group): \(member.lacks)\(bytes)"
        }
        if !missing.isEmpty {
            let shown = missing.prefix(6).joined(separator: ", ")
            parts.append("missing entries by group: \(shown)\(missing.count > 6 ? ", ..." : "")")
        }
        return parts.joined(separator: "; ")
    }
}

package enum GroupProgress: Hashable, Sendable {
    case done
    /// In progress. Carries the new member's progress if the group is waiting for it to catch up.
    case waiting(CatchingUp?)
    /// Like `waiting`, but the group does not reach the goal unless the driver sends another
    /// command later.
    case needsCommand(CatchingUp?)
    /// The leader could not start the change now, and is asked again.
    case notBegun
    /// No leader is known, or the leader did not answer the command.
    case noLeader
    /// The change is impossible, for this reason.
    case refused(String)
}

/// How much of a group's data a new member has.
package struct CatchingUp: Hashable, Sendable {
    /// The last entry that is durable on the member.
    package var match: UInt64
    /// Entries that the member lacks. The number grows if clients write faster than it catches up.
    package var lacks: UInt64
    /// Bytes of a snapshot that the member has received so far, during a transfer.
    package var snapshotBytes: UInt64?

}

extension CatchingUp {
    /// Returns `nil` unless the report is a leader's.
    init?(_ member: ListedMember, in group: GroupMembers) {
        guard let match = member.match else { return nil }
        self.init(
            match: match,
            lacks: group.last - min(match, group.last),
            snapshotBytes: member.snapshotBytes
        )
    }
}
