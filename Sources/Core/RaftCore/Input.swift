// The inputs of a Raft node: events, and requests to it. The driver (the code that owns the
// `RaftNode`) passes them one at a time and executes the effects. The core itself does no I/O and
// reads no clock.

/// An event or a request.
package enum Input: Sendable {
    /// One tick of the driver's clock has passed.
    case tick
    case received(Message)
    /// Proposes a client's command; answered by `Effects.accepted` or `Effects.refused`.
    case propose(ArraySlice<UInt8>, ProposalToken)
    /// Requests a barrier for linearizable reads; answered by `Effects.readable` or
    /// `Effects.unreadable`.
    case read(ReadToken)
    /// Requests such a barrier from the leader (`FollowerReads.swift`). Replaces a request that has
    /// no answer yet.
    case readAtFollower(ReadToken)
    /// The latest batch of `Effects.persist` is durable.
    case persisted(PersistMark)
    /// Transfers leadership to `to` as soon as that node has the whole log.
    case transferLeadership(to: NodeID)
    /// Requests a membership change; answered by `Effects.changes`.
    case changeMembership(MembershipChange, ChangeToken)
    /// The driver's own snapshot at `mark` is durable, so the log up to it can be removed.
    case snapshotStored(SnapshotMark)
    /// The disk must lose the entries through this index that the snapshot covers, even the
    /// trailing ones.
    case purge(through: LogIndex)
    /// A chunk of this node's snapshot that `Effects.fetch` requested.
    case fetched(SnapshotFetch, FetchedChunk)
    /// The driver has stored the incoming snapshot up to the byte offset `through`.
    case chunkStored(LogPosition, through: UInt64)
    /// The chunks of `mark` from `Effects.chunks` form a valid snapshot, which is durable. The
    /// driver loads it into the state machine when `Effects.restore` says so, not before.
    case snapshotReceived(SnapshotMark)
    /// The received snapshot is invalid; the transfer restarts.
    case snapshotDamaged(LogPosition)
    /// The fingerprint of this node's state machine, for its leader.
    case fingerprint(Fingerprint)
}

/// Identifies a membership change in its answer. Chosen by the caller, opaque here.
package struct ChangeToken: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The result of a `SnapshotFetch`.
package enum FetchedChunk: Hashable, Sendable {
    case bytes(ArraySlice<UInt8>, isLast: Bool)
    /// The snapshot was removed, is unreadable, or ends before the requested offset.
    case gone
}

/// Identifies a proposal in its answer. Chosen by the caller, opaque here.
package struct ProposalToken: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// Identifies a read barrier in its answer. Chosen by the caller, opaque here.
package struct ReadToken: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The number of a round of heartbeats that confirms a leader. Never reused within a term.
package struct ReadRound: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static let none = ReadRound(rawValue: 0)

    package static func < (left: ReadRound, right: ReadRound) -> Bool {
        left.rawValue < right.rawValue
    }

    var next: ReadRound { ReadRound(rawValue: rawValue + 1) }
}

/// Identifies a persist batch by its last entry and the term of its hard state. The index alone
/// would not distinguish an entry from a later one that replaced it.
package struct PersistMark: Hashable, Sendable {
    package var hardStateTerm: Term
    package var last: LogPosition

    package init(hardStateTerm: Term, last: LogPosition) {
        self.hardStateTerm = hardStateTerm
        self.last = last
    }
}
