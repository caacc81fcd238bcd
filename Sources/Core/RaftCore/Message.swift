// The messages between the nodes of a group: one small struct for each RPC of the paper, without
// fields that only some messages use. The transport may drop, repeat and reorder messages.

/// One message between two nodes of a group.
package struct Message: Hashable, Sendable {
    package var from: NodeID
    package var to: NodeID
    /// The sender's term when it created this (Raft section 5.1).
    package var term: Term
    package var body: Body
    /// Set and read by the driver; Raft ignores it.
    package var time: GroupTime?

    package init(from: NodeID, to: NodeID, term: Term, body: Body, time: GroupTime? = nil) {
        self.from = from
        self.to = to
        self.term = term
        self.body = body
        self.time = time
    }

    package enum Body: Hashable, Sendable {
        case preVoteRequest(PreVoteRequest)
        case preVoteResponse(PreVoteResponse)
        case voteRequest(VoteRequest)
        case voteResponse(VoteResponse)
        case appendRequest(AppendRequest)
        case appendResponse(AppendResponse)
        case heartbeat(Heartbeat)
        case heartbeatResponse(HeartbeatResponse)
        /// Asks the receiver to start an election at once (Raft dissertation section 3.10).
        case timeoutNow
        case snapshotChunk(SnapshotChunk)
        case snapshotResponse(SnapshotResponse)
        case fingerprint(Fingerprint)
        case repairRequest(RepairRequest)
        case repairResponse(RepairResponse)
        case lossCheckRequest(LossCheckRequest)
        case lossCheckResponse(LossCheckResponse)
        case readRequest(ReadRequest)
        case readResponse(ReadResponse)
        /// Uses of sessions, for the leader's driver. Raft ignores them.
        case uses(ArraySlice<UInt8>)
    }
}

/// What a node knows of its group's clock: the milliseconds since 1970 that the leader of `term`
/// has reached at least and at most.
package struct GroupTime: Hashable, Sendable {
    package let term: Term
    package let earliest: UInt64
    package let latest: UInt64

    /// The limit leaves room to add any uptime.
    package init(term: Term, earliest: UInt64, latest: UInt64) {
        self.term = term
        self.earliest = min(earliest, UInt64(Int64.max))
        self.latest = min(max(earliest, latest), UInt64(Int64.max))
    }
}

/// Asks whether the receiver would vote for the sender (PreVote, Raft dissertation section 9.6).
/// Changes neither the receiver's term nor its vote.
package struct PreVoteRequest: Hashable, Sendable {
    /// The term that the sender would start.
    package var proposedTerm: Term
    /// The last entry of the sender's log.
    package var last: LogPosition

    package init(proposedTerm: Term, last: LogPosition) {
        self.proposedTerm = proposedTerm
        self.last = last
    }
}

package struct PreVoteResponse: Hashable, Sendable {
    /// The term of the request, so that a response to an earlier request is not counted.
    package var proposedTerm: Term
    package var granted: Bool

    package init(proposedTerm: Term, granted: Bool) {
        self.proposedTerm = proposedTerm
        self.granted = granted
    }
}

/// RequestVote (Raft figure 2).
package struct VoteRequest: Hashable, Sendable {
    package var last: LogPosition
    /// Whether the leader itself asked the sender to take over. Then the receiver must not refuse
    /// because it knows a live leader (Raft dissertation section 4.2.3).
    package var isTransfer: Bool

    package init(last: LogPosition, isTransfer: Bool) {
        self.last = last
        self.isTransfer = isTransfer
    }
}

package struct VoteResponse: Hashable, Sendable {
    package var granted: Bool

    package init(granted: Bool) { self.granted = granted }
}

/// AppendEntries (Raft figure 2).
package struct AppendRequest: Hashable, Sendable {
    /// The entry just before `entries`.
    package var previous: LogPosition
    /// Consecutive entries from `previous.index + 1`. Empty if the leader only checks whether a
    /// stalled follower has `previous`.
    package var entries: [Entry]
    package var commit: LogIndex

    package init(previous: LogPosition, entries: [Entry], commit: LogIndex) {
        self.previous = previous
        self.entries = entries
        self.commit = commit
    }
}

package enum AppendResponse: Hashable, Sendable {
    /// The follower's log equals the leader's up to and including `match`, and is durable.
    case accepted(match: LogIndex)
    /// The follower has no entry that matches `previous` of the request. `hint` is the last
    /// position in its log at or before that index with a term of at most `previous.term`: the
    /// leader can skip the positions between.
    case rejected(previous: LogIndex, hint: LogPosition)
    /// The request's term is outdated; the term of this response is the current one.
    case stale
}

/// Shows that the leader is alive. Also confirms its leadership for waiting reads (Raft
/// dissertation 6.4).
package struct Heartbeat: Hashable, Sendable {
    /// The leader's commit index, capped at the receiver's match index so that the receiver can
    /// commit without comparing logs.
    package var commit: LogIndex
    /// The read round that a response confirms.
    package var round: ReadRound
    /// Whether the leader may derive a lease from the response: then the receiver withholds its
    /// votes. Part of the message, so that the nodes can change their `ReadRule` one by one.
    package var isForLease: Bool

    package init(commit: LogIndex, round: ReadRound, isForLease: Bool = true) {
        self.commit = commit
        self.round = round
        self.isForLease = isForLease
    }
}

package struct HeartbeatResponse: Hashable, Sendable {
    package var round: ReadRound
    /// The sender's `RaftNode.logRoom`.
    package var logRoom: Int?

    package init(round: ReadRound, logRoom: Int? = nil) {
        (self.round, self.logRoom) = (round, logRoom)
    }
}

/// Asks the leader from which entry on a follower may serve its waiting reads
/// (`FollowerReads.swift`).
package struct ReadRequest: Hashable, Sendable {
    /// Echoed in the response.
    package var id: UInt64

    package init(id: UInt64) { self.id = id }
}

package struct ReadResponse: Hashable, Sendable {
    package var id: UInt64
    /// The leader's last committed entry; `nil` if it refuses.
    package var commit: LogPosition?
    /// The leader's `RaftNode.timeOfDay`.
    package var time: UInt64

    package init(id: UInt64, commit: LogPosition?, time: UInt64) {
        self.id = id
        self.commit = commit
        self.time = time
    }
}

/// What a snapshot covers: all entries up to `position`, and the members at that point.
package struct SnapshotMark: Hashable, Sendable {
    package var position: LogPosition
    package var membership: Membership

    package init(position: LogPosition, membership: Membership) {
        self.position = position
        self.membership = membership
    }
}

/// InstallSnapshot (Raft figure 13): one chunk of the leader's snapshot.
package struct SnapshotChunk: Hashable, Sendable {
    package var mark: SnapshotMark
    package var offset: UInt64
    package var bytes: ArraySlice<UInt8>
    package var isLast: Bool

    package init(mark: SnapshotMark, offset: UInt64, bytes: ArraySlice<UInt8>, isLast: Bool) {
        self.mark = mark
        self.offset = offset
        self.bytes = bytes
        self.isLast = isLast
    }
}

package struct SnapshotResponse: Hashable, Sendable {
    /// The snapshot that the response is about.
    package var position: LogPosition
    /// The next offset that the receiver needs; it has all earlier bytes. 0 restarts the transfer.
    /// A completed installation is reported separately, with `AppendResponse.accepted`.
    package var nextOffset: UInt64

    package init(position: LogPosition, nextOffset: UInt64) {
        self.position = position
        self.nextOffset = nextOffset
    }
}

/// Asks the leader how far a repairing node must catch up to recover every entry that it could have
/// acknowledged (`LogRepair.swift`).
package struct RepairRequest: Hashable, Sendable {
    /// Echoed in the response.
    package var token: UInt64
    /// The sender's log equals the leader's up to here. It may have lost any later entry, even an
    /// acknowledged one.
    package var agreed: LogIndex

    package init(token: UInt64, agreed: LogIndex) {
        self.token = token
        self.agreed = agreed
    }
}

/// The leader's response to a repairing node.
package struct RepairResponse: Hashable, Sendable {
    package var token: UInt64
    /// The last entry of the leader's log.
    package var last: LogIndex

    package init(token: UInt64, last: LogIndex) {
        self.token = token
        self.last = last
    }
}

/// Asks a new leader for the last entry that the sender has acknowledged (`LogRepair.swift`).
package struct LossCheckRequest: Hashable, Sendable {
    /// Echoed in the response.
    package var token: UInt64

    package init(token: UInt64) { self.token = token }
}

package struct LossCheckResponse: Hashable, Sendable {
    package var token: UInt64
    /// The highest entry of this leader's log that the receiver has acknowledged and not reported
    /// as lost since. The term is 0 if the leader has compacted the entry.
    package var acknowledged: LogPosition

    package init(token: UInt64, acknowledged: LogPosition) {
        self.token = token
        self.acknowledged = acknowledged
    }
}

/// A hash of the sender's state machine after `index`. State machines that applied the same entries
/// have the same hash. Sent to the leader, which compares them (`Effects.fingerprints`).
package struct Fingerprint: Hashable, Sendable {
    package var index: LogIndex
    package var value: UInt64

    package init(index: LogIndex, value: UInt64) {
        self.index = index
        self.value = value
    }
}
