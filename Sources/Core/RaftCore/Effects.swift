// Describes the work that a Raft node asks its driver (the code that owns the `RaftNode`) to do.
// The driver can execute effects immediately and in any order, with two exceptions: `restore` comes
// before `applyThrough`, and `chunks` are handled in order. A message that depends on a write is
// held back until `.persisted` arrives.

/// A write that must be durable, in one transaction, before the driver passes `.persisted(mark)`.
package struct PersistBatch: Hashable, Sendable {
    package var mark: PersistMark
    package var hardState: HardState
    /// The new start of the log: a durable snapshot covers everything up to this position. If the
    /// stored log contains this entry, the entries before it can be removed at any time; if not,
    /// the whole stored log must be removed. `nil` if the start is unchanged. Apply this before
    /// appending `entries`.
    package var base: LogPosition?
    /// Consecutive entries. They replace all stored entries at or after their first index.
    package var entries: [Entry]
    /// Whether the whole stored log is removed, because the node drops its replica.
    package var dropsLog = false

    package init(
        mark: PersistMark,
        hardState: HardState,
        base: LogPosition? = nil,
        entries: [Entry]
    ) {
        self.mark = mark
        self.hardState = hardState
        self.base = base
        self.entries = entries
    }
}

/// Requests a chunk of this node's own snapshot for a follower. Answered by `Input.fetched`; a
/// late, repeated or missing answer does no harm.
package struct SnapshotFetch: Hashable, Sendable {
    package var follower: NodeID
    package var mark: SnapshotMark
    package var offset: UInt64
    /// The maximum size of the chunk.
    package var bytesMax: Int
}

/// A confirmed read barrier: the index at which the waiting reads are linearizable.
package struct Readable: Hashable, Sendable {
    package var token: ReadToken
    /// The read can be served as soon as all entries up to here are applied.
    package var index: LogIndex
    /// The lease deadline on the node's clock, if a lease confirmed the barrier. Read the state
    /// first, then check the clock, then reply. If the deadline has passed, request a new barrier.
    package var validUntil: Instant?
    /// The leader's `timeOfDay`, if this node is a follower.
    package var leaderTime: UInt64?
}

/// The answer to a membership change request.
package enum ChangeAnswer: Hashable, Sendable {
    /// The change was appended at this position. It is complete when that entry is applied or, if
    /// the change has a joint phase, when the membership is no longer joint.
    case begun(LogPosition)
    case refused(MembershipRefusal)
}

/// The reason for refusing a proposal. A refused proposal never takes effect.
package enum Refusal: Hashable, Sendable {
    /// Another node leads; its id, if known.
    case notLeader(NodeID?)
    /// Leadership is being transferred.
    case transferring
    /// The uncommitted entries would exceed `Limits.uncommittedBytesMax`.
    case overloaded
}

/// The role of a node in its group.
package enum Role: Hashable, Sendable {
    case follower
    case preCandidate
    case candidate
    case leader
}

/// The role of a node and the leader that it knows; for redirects and metrics.
package struct Leadership: Hashable, Sendable {
    package var role: Role
    package var term: Term
    package var leader: NodeID?
}

/// A violation of the group's safety by another node: this node must stop before it does harm.
package enum Violation: Hashable, Sendable {
    /// A leader tries to replace an entry that is committed here.
    case committedEntryReplaced(LogPosition)
    /// Two leaders in one term.
    case secondLeader(NodeID, Term)
}

/// The loss of entries that this node had acknowledged: its disk lost them, or an outdated disk
/// copy was restored.
package struct Loss: Hashable, Sendable {
    /// The highest entry that the leader knows this node to have acknowledged.
    package var acknowledged: LogIndex
    /// The last entry on this node's disk, whether it is in that leader's log or not.
    package var durable: LogIndex
}

/// A proposal that was appended to the leader's log.
package struct Accepted: Hashable, Sendable {
    package var token: ProposalToken
    package var position: LogPosition
}

/// The effects of one or more steps. The driver reuses one value and calls `removeAll` after it has
/// executed the effects of each `RaftNode.flush`.
package struct Effects: Sendable {
    /// Messages that can be sent at once.
    package var send: [Message] = []
    /// A batch to store; at most one is being written at a time.
    package var persist: PersistBatch?
    /// Proposals that were appended to the leader's log, with their positions.
    package var accepted: [Accepted] = []
    package var refused: [(token: ProposalToken, reason: Refusal)] = []
    /// Entries up to here are committed: apply those that are not applied yet.
    package var applyThrough: LogIndex?
    package var readable: [Readable] = []
    /// Barriers that failed, because this node cannot tell which state is current.
    package var unreadable: [ReadToken] = []
    /// Set when role, term or leader changed.
    package var leadership: Leadership?
    /// Answers to `changeMembership`.
    package var changes: [(token: ChangeToken, answer: ChangeAnswer)] = []
    /// The newest membership in the log, committed or not, if it changed.
    package var membership: Membership?
    /// Chunks to read from this node's snapshot.
    package var fetch: [SnapshotFetch] = []
    /// Chunks of a leader's snapshot to store. The chunks of one snapshot arrive in order and
    /// without gaps. Offset 0 starts a new snapshot; chunks received before it are obsolete. After
    /// the last chunk the driver checks the whole snapshot, makes it durable, and passes
    /// `snapshotReceived` or `snapshotDamaged`.
    package var chunks: [SnapshotChunk] = []
    /// Whether the driver should create a new snapshot soon, even at the same entry: the newest one
    /// is gone, or no follower can use it.
    package var isSnapshotWanted = false
    /// The snapshot to load into the state machine before anything else is applied.
    package var restore: SnapshotMark?
    /// Fingerprints of the state machines of this and other nodes. Only on a leader.
    package var fingerprints: [(node: NodeID, fingerprint: Fingerprint)] = []
    /// A newly detected loss. The node is repairing until it has recovered the lost entries.
    package var loss: Loss?
    package var violation: Violation?

    package init() {}

    package mutating func removeAll() {
        send.clear()
        persist = nil
        accepted.clear()
        refused.clear()
        applyThrough = nil
        readable.clear()
        unreadable.clear()
        leadership = nil
        changes.clear()
        membership = nil
        fetch.clear()
        chunks.clear()
        isSnapshotWanted = false
        restore = nil
        fingerprints.clear()
        loss = nil
        violation = nil
    }
}

extension Array {
    /// Removes all elements and keeps the storage. Faster than `removeAll` for an array of at most
    /// one element, where that calls the Swift runtime; most arrays in `Effects` are such.
    @inlinable
    package mutating func clear() {
        if count == 1 { removeLast() } else if !isEmpty { removeAll(keepingCapacity: true) }
    }
}
