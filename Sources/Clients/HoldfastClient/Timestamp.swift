// Timestamps of the cluster. They come only from replies: the client must never use its own clock
// to decide that a session has ended.

/// A point in the cluster's time.
public struct Timestamp: Hashable, Sendable {
    /// Milliseconds since 1970-01-01T00:00:00Z.
    public var millisecondsSince1970: Int64

    /// Creates a timestamp from milliseconds since 1970-01-01T00:00:00Z. They are negative before
    /// 1970.
    public init(millisecondsSince1970: Int64) {
        self.millisecondsSince1970 = millisecondsSince1970
    }

    /// Returns the time from `earlier` to this timestamp; negative if `earlier` is later. Saturates
    /// at the limits of 64 bits.
    ///
    /// - Returns: A whole number of milliseconds.
    public func duration(since earlier: Timestamp) -> Duration {
        let (difference, overflow) = millisecondsSince1970.subtractingReportingOverflow(
            earlier.millisecondsSince1970
        )
        guard overflow else { return .milliseconds(difference) }
        return .milliseconds(millisecondsSince1970 < 0 ? Int64.min : Int64.max)
    }
}

extension Timestamp: Comparable {
    /// Returns whether the left timestamp is earlier.
    public static func < (left: Timestamp, right: Timestamp) -> Bool {
        left.millisecondsSince1970 < right.millisecondsSince1970
    }
}

extension Timestamp: CustomStringConvertible {
    /// The milliseconds since 1970, with their unit.
    public var description: String { "\(millisecondsSince1970) ms" }
}
