// Limits and timeouts of the disk thread, the snapshot thread and recovery.

enum Limits {
    /// Maximum payload bytes per log write; the last batch may exceed the limit. A full disk lets
    /// batches wait in every group, and each write must fit into the disk's reserve.
    static let storeBytesMax = 8 * 1024 * 1024
    /// Nanoseconds between checks of free space during writes. At 1 GB/s this is 10 MB, a third of
    /// the default reserve.
    static let spaceCheckInterval: UInt64 = 10_000_000
    /// Nanoseconds between checks that the log's files are in their directory.
    static let journalCheckInterval: UInt64 = 150_000_000
    /// Nanoseconds from the loss of such a file until it is written again.
    static let journalSavePause: UInt64 = 1_000_000_000
    /// Nanoseconds between counts of the unused bytes in the log file, while free space is ample.
    static let reusableCountInterval: UInt64 = 1_000_000_000
    /// Nanoseconds between slices of log cleaning during writes, unless the cleaner would fall
    /// behind. A slice delays commits by about 2 ms.
    static let cleaningInterval: UInt64 = 50_000_000

    /// Maximum snapshots that the node sends at once, across all groups. Two saturate a disk and a
    /// gigabit link; more would slow down both the transfers and the clients.
    static let snapshotStreamsMax = 2
    /// Nanoseconds after which a stalled snapshot stream is closed: far longer than a healthy
    /// follower takes to store a chunk.
    static let snapshotStreamTimeout: UInt64 = 5_000_000_000
    /// Nanoseconds before a snapshot that could not be stored is requested again.
    static let snapshotRetryPause: Int64 = 5_000_000_000
    /// Nanoseconds without a new chunk after which a partly received snapshot is discarded, since
    /// it takes space and may need an old key. Longer than a transfer waits in the leader's queue.
    static let snapshotReceivingTimeout: UInt64 = 600_000_000_000
    /// The niceness of the thread that writes snapshots.
    static let snapshotNice: CInt = 10
    /// Maximum snapshot bytes per reply to a backup; as many as a connection may leave unsent.
    static let backupChunkBytes = 1024 * 1024
    /// A larger state is freed before a received snapshot is loaded, which reads that file twice.
    /// And its snapshot takes too long to write in one step.
    static let smallStateBytes = 16 * 1024 * 1024

    /// Microseconds before startup retries a failed read: a network disk may be briefly
    /// unavailable.
    static let rereadDelay: UInt32 = 1_000_000
    /// The number of founders from which a new cluster starts without its joining nodes: as many
    /// disks must be lost for a second, empty cluster as in the smallest cluster that can lose one.
    static let sufficientFounders = 3
    /// Maximum peer events that are remembered to suppress repeated log messages: two kinds per
    /// peer, with room to spare.
    static let reportsMax = 64
    /// Minimum nanoseconds between log messages about the same peer event.
    static let reportInterval: UInt64 = 60_000_000_000
    /// Nanoseconds for which a refused peer counts as running. It connects several times a second.
    static let outdatedTime: UInt64 = 3_000_000_000
    /// Maximum size of the file `progress`, which takes 16 bytes for each peer that the node has
    /// met.
    static let progressBytesMax = 128 * 1024
}
