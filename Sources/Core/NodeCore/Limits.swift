// The limits of a reactor's turns and of its memory, each with its reason.

enum Limits {
    // MARK: Turns

    /// Maximum nanoseconds per turn for parsing and starting client requests. This limit and the
    /// next two add up to a tenth of the default heartbeat interval.
    static let servingTime: UInt64 = 2_000_000
    /// Maximum nanoseconds per turn for advancing groups.
    static let groupTime: UInt64 = 4_000_000
    /// Maximum nanoseconds per turn for writing replies.
    static let answerTime: UInt64 = 4_000_000
    /// Maximum nanoseconds per turn for starting scripts. The last one may take its whole time.
    static let scriptTime: UInt64 = 2_000_000
    /// Beyond so many unanswered scripts of a group, further ones leave no `Draft`: no budget
    /// counts that memory. It is more than run during a commit.
    static let draftsMax = 256
    /// Maximum nanoseconds per turn for delivering messages to subscribers.
    static let deliveryTime: UInt64 = 2_000_000
    /// Maximum nanoseconds per turn for passing replies to sockets.
    static let flushTime: UInt64 = 4_000_000
    /// Replaces `servingTime` while the reactor is behind: enough to pass connections that have no
    /// request.
    static let servingTimeWhenBehind: UInt64 = 100_000
    /// The lookups that are answered between two readings of the clock.
    static let lookupsInRow = 16

    // MARK: Memory

    /// Ticks between two comparisons of the logs, and of the histories, of all groups.
    static let logCheckTicks = 5
    /// Maximum long reads that wait at a reactor.
    static let longReadsMax = 4_096
    /// Ticks between long reads while the clients are short of memory.
    static let longReadPauseTicks = 5
    /// Ticks after which a long read is overdue, once snapshots can free no more.
    static let longReadRoomTicks = 20
    /// A long read that fits passes at most so many that do not.
    static let passedLongReadsMax = 64
    /// Ticks after which the turn of a large request passes to the next client, and if it runs.
    static let largeRequestTicks = 10
    static let busyLargeRequestTicks = 100
    /// The unread input of closed connections that a reactor takes between two turns: 10 ms.
    static let unaskedBytesMax = 8 * 1024 * 1024
}
