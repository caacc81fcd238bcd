// The limits of a reactor's turns, each with its reason.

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
    /// Maximum nanoseconds per turn for delivering messages to subscribers.
    static let deliveryTime: UInt64 = 2_000_000
    /// Maximum nanoseconds per turn for passing replies to sockets.
    static let flushTime: UInt64 = 4_000_000
    /// Replaces `servingTime` while the reactor is behind: enough to pass connections that have no
    /// request.
    static let servingTimeWhenBehind: UInt64 = 100_000
    /// The lookups that are answered between two readings of the clock.
    static let lookupsInRow = 16
}
