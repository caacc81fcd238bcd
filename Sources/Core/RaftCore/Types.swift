// Gives each basic Raft value its own type, so that the compiler rejects a term used as an index.

/// A term: Raft's logical clock. Terms only grow (Raft section 5.1).
package struct Term: Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(_ value: UInt64) { rawValue = value }

    /// The term before the first election.
    package static let zero = Term(0)

    package static func < (left: Term, right: Term) -> Bool { left.rawValue < right.rawValue }

    /// The term that a new election starts.
    package var next: Term { Term(rawValue + 1) }
}

/// The index of an entry in a group's log. The first entry has index 1; 0 means "before the log".
package struct LogIndex: Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(_ value: UInt64) { rawValue = value }

    package static let zero = LogIndex(0)

    package static func < (left: LogIndex, right: LogIndex) -> Bool {
        left.rawValue < right.rawValue
    }

    package var next: LogIndex { LogIndex(rawValue + 1) }

    /// The index before this one; zero stays zero.
    package var previous: LogIndex { LogIndex(rawValue == 0 ? 0 : rawValue - 1) }

    package func advanced(by count: Int) -> LogIndex {
        precondition(count >= 0)
        return LogIndex(rawValue + UInt64(count))
    }

    /// The number of entries in `(start, self]`; 0 if `start` is not before `self`.
    package func distance(from start: LogIndex) -> Int {
        rawValue <= start.rawValue ? 0 : Int(clamping: rawValue - start.rawValue)
    }
}

/// A node of the cluster. Ids start at 1 and are never reused.
package struct NodeID: Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(_ value: UInt64) { rawValue = value }

    package static func < (left: NodeID, right: NodeID) -> Bool { left.rawValue < right.rawValue }
}

/// The term and index of an entry. Together they identify it in every log of the group (Log
/// Matching, Raft section 5.3).
package struct LogPosition: Hashable, Sendable {
    package var term: Term
    package var index: LogIndex

    package init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    package static let origin = LogPosition(term: .zero, index: .zero)

    /// Raft section 5.4.1: the log with the later last term is more up-to-date; with equal last
    /// terms, the longer one is.
    package func isAtLeastAsUpToDate(as other: LogPosition) -> Bool {
        if term != other.term { return term > other.term }
        return index >= other.index
    }
}

/// A node's persistent state in one group, except the log (Raft figure 2).
package struct HardState: Hashable, Sendable {
    package var term: Term
    /// The candidate that got this node's vote in `term`.
    package var vote: NodeID?
    /// The highest index known to be committed when this was written. It only shortens a restart,
    /// and may be lost.
    package var commit: LogIndex
    /// Whether the log may lack entries that this node has acknowledged: see `LogRepair.swift`.
    package var isRepairing: Bool

    package init(
        term: Term = .zero,
        vote: NodeID? = nil,
        commit: LogIndex = .zero,
        isRepairing: Bool = false
    ) {
        self.term = term
        self.vote = vote
        self.commit = commit
        self.isRepairing = isRepairing
    }
}

/// A reading of the node's monotonic clock, in nanoseconds since an arbitrary moment before
/// startup. Readings from different nodes cannot be compared. The clock must keep running while the
/// host is suspended, because it measures leases.
package struct Instant: Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(_ nanoseconds: UInt64) { rawValue = nanoseconds }

    package static let zero = Instant(0)
    package static let distantFuture = Instant(.max)

    package static func < (left: Instant, right: Instant) -> Bool { left.rawValue < right.rawValue }

    /// Returns the time `nanoseconds` later, at most `distantFuture`.
    package func advanced(by nanoseconds: UInt64) -> Instant {
        let (sum, overflow) = rawValue.addingReportingOverflow(nanoseconds)
        return overflow ? .distantFuture : Instant(sum)
    }

    /// Whole milliseconds since `start`; 0 if `start` is later, which happens if another thread
    /// measured it.
    package func milliseconds(since start: Instant) -> UInt64 {
        (max(self, start).rawValue - start.rawValue) / 1_000_000
    }

    /// Whole microseconds since `start`; 0 if `start` is later.
    package func microseconds(since start: Instant) -> UInt64 {
        (max(self, start).rawValue - start.rawValue) / 1_000
    }
}

/// A shard group: one of the Raft groups of a cluster. Numbered from 0, without gaps.
package struct GroupID: Hashable, Comparable, Sendable {
    package var rawValue: UInt16

    package init(_ value: UInt16) { rawValue = value }

    package static func < (left: GroupID, right: GroupID) -> Bool { left.rawValue < right.rawValue }
}

/// The 128-bit id of a cluster. Every peer frame and every data directory contains it, so that
/// nodes of different clusters never communicate and no node opens the directory of another
/// cluster.
package struct ClusterID: Hashable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}
