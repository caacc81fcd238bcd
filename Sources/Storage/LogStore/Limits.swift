// The limits of the log store, each with its reason. Most can be changed without a new format. The
// exceptions: `pageBytes` determines the layout of the vote file, and the maximums for groups,
// entries, rows, memberships and snapshot sections are also checked when data is read, so lowering
// one can make existing data unreadable.

enum Limits {
    /// Maximum shard groups per node. 16,384 hash slots are distributed over them, so there cannot
    /// be more.
    static let groupsMax = 16_384
    /// Maximum payload of an entry, far more than the commands batched in one reactor turn. A row
    /// that claims more is damaged.
    static let entryBytesMax = 16 * 1024 * 1024
    /// The size at which a batch continues in another row of the same transaction, so that reading
    /// needs the memory of one row at most.
    static let rowBytesTarget = 4 * 1024 * 1024
    /// An upper bound for the size of a row's body. A row can exceed its target, because an entry
    /// is never split.
    static let rowBytesMax = rowBytesTarget + entryBytesMax + 1024
    /// The size to which SQLite truncates the write-ahead log after a reset. Smaller logs are
    /// overwritten in place, so `fdatasync` does not need the file system's own journal.
    static let walBytesMax = 64 * 1024 * 1024
    /// The chunk size for reading and rewriting the journal's files at startup. It is a multiple of
    /// the page size, so that a write never has to read a page first.
    static let journalChunkBytes = 1024 * 1024
    /// The smallest unit in which the system reads from a disk.
    static let pageBytes = 4_096
    /// The number of pages at which the write-ahead log is copied into the database. Commits wait
    /// about 10 ms for this checkpoint. Each checkpoint writes partly filled pages again.
    static let checkpointPages = 2_048
    /// The size of a database without rows: a few pages.
    static let emptyDatabaseBytes: UInt64 = 64 * 1024
    /// Maximum entries in one `RowPart`.
    static let rowEntriesMax = 65_536
    /// Maximum size of the identity file, which has seven short lines.
    static let identityBytesMax = 512
    /// The number of rows between progress reports during recovery.
    static let progressRows = 256
    /// Maximum size of an encoded membership: 40 members with contacts of 512 bytes need less than
    /// 21 KiB.
    static let membershipBytesMax = 32 * 1024

    // The cleaner of the journal.

    /// The overhead of a row: SQLite's cell and the data in memory.
    static let rowOverheadBytes = 64
    /// The journal is cleaned when this many bytes are obsolete, and at least twice as many as are
    /// live. So its size is at most three times the live data, or the live data plus this amount.
    /// Small enough for small disks, and large enough to keep cleaning rare.
    static let cleaningObsoleteBytesMin = 64 * 1024 * 1024
    /// Maximum bytes read per cleaning step; this takes a millisecond or two.
    static let cleaningReadBytesMax = 512 * 1024
    /// Maximum time that a step spends reading rows: many small rows take far longer than their
    /// size suggests, and everything takes longer on a slow host. Writing the data takes as long
    /// again.
    static let cleaningStepTime = Duration.milliseconds(2)
    /// Maximum rows deleted per step: this takes a millisecond, unless they must be read from the
    /// disk.
    static let cleaningRemovedRowsMax = 1_024
    /// Maximum bytes deleted per step, because SQLite reads rows before it frees them.
    static let cleaningRemovedBytesMax = 256 * 1024

    // Snapshots.

    /// Maximum size of a snapshot section. The state machine ends sections at 256 KiB; in the worst
    /// case a record of 4 MiB follows.
    static let snapshotSectionBytesMax = 8 * 1024 * 1024
    /// The number of bytes between write-backs of a snapshot file. A single sync at the end would
    /// delay log syncs; even syncing 8 MiB delays them by 6 ms.
    static let snapshotWriteBackBytes = 256 * 1024
    /// The minimum pause after a write-back, which keeps the disk free for commits. A slower
    /// write-back is followed by an equally long pause. This caps snapshot writes at 64 MiB per
    /// second on any disk, until memory is short.
    static let snapshotPauseMin = Duration.milliseconds(4)
    /// The maximum pause. It is short because the same thread reads snapshots for followers.
    static let snapshotPauseMax = Duration.milliseconds(20)
    /// The number of bytes truncated at a time when deleting a file. Each step delays a commit by
    /// less than a millisecond.
    static let removalStepBytes = 1024 * 1024
    /// Snapshots kept for each group. If the newer one turns out to be unreadable or invalid, the
    /// older one is usable as long as the log reaches back to it.
    static let snapshotsKept = 2
}
