// The limits of the peer protocol, each with its reason.

/// Limits for frames from peers, and for the table of known peers.
package enum Limits {
    /// Maximum length of a frame. Must hold `appendBytesMax` of payload, or the largest entry: a
    /// batch of commands plus one value of the largest configurable size, plus overhead.
    package static let frameBytesMax = 64 * 1024 * 1024
    /// Maximum entries in one append; above RaftCore's limit for senders.
    package static let entriesMax = 4_096
    /// Maximum length of a snapshot chunk; above RaftCore's limit for senders.
    package static let chunkBytesMax = 4 * 1024 * 1024
    /// Maximum length of an encoded membership; more than RaftCore's limits allow.
    package static let membershipBytesMax = 16 * 1024
    /// Maximum heartbeats, and maximum responses, in one frame: four times the maximum number of
    /// groups, or about 100 KiB.
    package static let heartbeatsMax = 4_096
    /// Maximum memory that a receiver reserves at once for an unverified frame length.
    package static let reserveBytesMax = 1024 * 1024
    /// Maximum peers whose incarnations are stored, including removed peers. Enough to replace a
    /// node every day for ten years. The file, up to 64 KiB, is rewritten for each new peer.
    package static let knownPeersMax = 4_096
}
