// The limits of a Raft node, each with its reason.

/// The limits of one group's queues, windows and messages.
package struct Limits: Sendable {
    /// Maximum payload bytes in one AppendEntries. Larger messages would delay the heartbeats
    /// behind them. An entry that exceeds the limit is sent on its own.
    package var appendBytesMax = 512 * 1024
    /// Maximum entries in one AppendEntries. The byte limit alone would allow any number of empty
    /// entries.
    package var appendEntriesMax = 1_024
    /// Maximum AppendEntries in flight to one follower. Covers a round trip of 250 ms at 1,000
    /// messages/s.
    package var inflightMessagesMax = 256
    /// Maximum payload bytes in flight to one follower. Bounds the memory that a slow peer can
    /// occupy in the send queues. It is checked before sending, so the last append can exceed it.
    package var inflightBytesMax = 8 * 1024 * 1024
    /// Maximum uncommitted payload bytes before a leader refuses proposals as overloaded. Bounds
    /// memory while the leader has lost its quorum but has not detected that yet.
    package var uncommittedBytesMax = 64 * 1024 * 1024
    /// Maximum pending read barriers (ReadIndex requests) per group. Callers batch many reads
    /// behind one barrier.
    package var waitingReadsMax = 65_536

    /// Maximum bytes in one snapshot chunk, so that it does not delay heartbeats. One chunk is in
    /// flight at a time, which gives 17 MB/s at a round trip of 30 ms.
    package var snapshotChunkBytesMax = 512 * 1024
    /// Maximum snapshot bytes that a group's leader sends per tick, across all followers: 80 MiB/s
    /// at a tick of 50 ms. A follower that is catching up must not use all the bandwidth. The
    /// driver limits how many of a node's groups send at once.
    package var snapshotBytesPerTickMax = 4 * 1024 * 1024
    /// Maximum concurrent snapshot transfers per group; further transfers are queued.
    package var snapshotStreamsMax = 2
    /// Maximum entries retained in the log after a snapshot covers them, so that a follower that is
    /// slightly behind needs no snapshot.
    package var trailingEntries = 4_096
    /// Maximum payload bytes of the trailing entries, which every group holds in memory. Enough for
    /// about 3,000 logins with 256 bytes of fields.
    package var trailingBytesMax = 1024 * 1024
    /// A learner at most this many entries behind counts as caught up. Under load a larger lag may
    /// be accepted; see `RaftNode.isCaughtUp`.
    package var promotionLagMax = 64

    /// A leader remembers the send times of at least this many heartbeat rounds, and at most twice
    /// as many. A response to a forgotten round does not extend the lease.
    package static let trackedRounds = 128
    /// The in-memory log is stored in chunks of this many entries (`EntryChunks.swift`).
    static let chunkEntries = 256
    /// Maximum log chunks freed per turn (one `RaftNode.flush`). Freeing them takes a fraction of a
    /// millisecond.
    static let chunksFreedPerTurnMax = 4
    /// Maximum members of a group, including learners. No cluster needs more than seven voters; the
    /// headroom allows replacing all of them at once.
    package static let membersMax = 16
    /// The same for a placed group: group 0 has every node of the cluster.
    package static let placedMembersMax = 40
    /// Maximum size of a member's contact address: a host name and a few ports.
    package static let contactBytesMax = 512
    /// The highest accepted term; messages of later terms are ignored. At a thousand elections per
    /// second it takes 146 million years to reach. A candidate may add one to it; that term still
    /// fits the wire format.
    package static let highestTerm = Term((1 << 62) - 1)
    /// Maximum amount by which a message's term may exceed this node's. No node misses that many
    /// elections, and one corrupt message must not use up the remaining terms.
    package static let termStepMax: UInt64 = 1 << 40

    /// The highest accepted index; messages that would extend the log further are ignored. This
    /// leaves room for the node's own appends without overflow. At a million entries per second it
    /// takes 146,000 years to reach.
    package static let highestIndex = LogIndex(UInt64(Int64.max) / 2)

    package init() {}
}
