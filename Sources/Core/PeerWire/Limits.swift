// The limits of the peer protocol, each with its reason.

/// Limits for frames from peers, and for the table of known peers. A receiver closes the connection
/// if a frame exceeds a limit, so the limits must allow everything that a correct peer sends.
package enum Limits {
    /// Maximum length of a frame. The largest frames are appends. An append carries up to
    /// `RaftCore.Limits.appendBytesMax` of entries, or a single larger entry: at worst a full batch
    /// of commands, followed by a command with the largest value that can be configured.
    package static let frameBytesMax = 64 * 1024 * 1024
    /// Maximum entries in one append. Senders stop earlier, at `RaftCore.Limits.appendEntriesMax`.
    package static let entriesMax = 4_096
    /// Maximum length of a snapshot chunk. Senders stop earlier, at
    /// `RaftCore.Limits.snapshotChunkBytesMax`.
    package static let chunkBytesMax = 4 * 1024 * 1024
    /// Maximum length of an encoded membership. The largest valid membership takes about 21 KiB.
    package static let membershipBytesMax = 32 * 1024
    /// Maximum heartbeats in one frame. The frame can hold as many heartbeat responses in addition.
    /// A cluster has at most 1,024 groups, so a full frame (about 100 KiB) has four per group.
    /// A sender that has more starts another frame.
    package static let heartbeatsMax = 4_096
    /// Maximum counts of events in a lead of a notice. Nodes send eleven.
    package static let eventKindsMax = 16
    /// Maximum applications in a notice, and the bytes of each: far from an overflow.
    package static let applicationsMax = 256
    package static let applicationBytesMax = 1 << 50
    /// Maximum memory that a receiver reserves ahead for the rest of an incomplete frame. The
    /// announced length may be damaged or forged, so it must not cause a large allocation.
    package static let reserveBytesMax = 1024 * 1024
    /// Maximum peers in `KnownPeers`, which never forgets a peer, even a removed one. Enough to
    /// replace a node every day for ten years. It also keeps the table's file at about 64 KiB,
    /// which matters because the whole file is rewritten for each new peer.
    package static let knownPeersMax = 4_096
    /// Nanoseconds for which a refused process counts as running. It connects again and again.
    static let rivalTime: UInt64 = 10_000_000_000
    /// Nanoseconds for which the notices of a process that has ended may still arrive.
    static let lateNoticeTime: UInt64 = 1_000_000_000
    /// More rows than a node stores in years.
    static let rowsSkipped: UInt64 = 1 << 40
}
