// Machine time: the state machine's clock, replicated through the log of its shard group.
//
// A leader stamps every entry; the state machine keeps the maximum. Points in time and durations
// are two types, both in whole milliseconds. Their arithmetic saturates, so no command can make it
// trap. Points are at most `Int64.max`: every reply fits the signed 64 bits of a Redis client, and
// the timer wheel can use the larger raw values for "not scheduled".

package import Bytes

/// A point in time: milliseconds since 1970-01-01 UTC, 0...Int64.max.
package struct MachineTime: Hashable, Comparable, Sendable {
    package let millisecondsSince1970: UInt64

    /// Values above `Int64.max` become `latest`.
    @inline(__always)
    package init(millisecondsSince1970: UInt64) {
        self.millisecondsSince1970 = min(millisecondsSince1970, UInt64(Int64.max))
    }

    package static let zero = MachineTime(millisecondsSince1970: 0)
    package static let latest = MachineTime(millisecondsSince1970: UInt64.max)

    @inline(__always)
    package static func < (left: MachineTime, right: MachineTime) -> Bool {
        left.millisecondsSince1970 < right.millisecondsSince1970
    }

    /// Returns this time plus `duration`, saturating at `latest`.
    @inline(__always)
    package func advanced(by duration: Milliseconds) -> MachineTime {
        let (sum, overflow) = millisecondsSince1970.addingReportingOverflow(duration.count)
        return overflow ? .latest : MachineTime(millisecondsSince1970: sum)
    }

    /// Returns this time minus `duration`, saturating at `zero`.
    package func before(_ duration: Milliseconds) -> MachineTime {
        let (difference, isNegative) = millisecondsSince1970.subtractingReportingOverflow(
            duration.count
        )
        return isNegative ? .zero : MachineTime(millisecondsSince1970: difference)
    }

    /// Returns the time from `start` to this point; zero if this point is earlier.
    @inline(__always)
    package func duration(since start: MachineTime) -> Milliseconds {
        let later = max(millisecondsSince1970, start.millisecondsSince1970)
        return Milliseconds(later - start.millisecondsSince1970)
    }

    /// Returns the absolute difference between the two times.
    package func difference(from other: MachineTime) -> Milliseconds {
        max(duration(since: other), other.duration(since: self))
    }
}

/// A duration in whole milliseconds, never negative.
package struct Milliseconds: Hashable, Comparable, Sendable {
    package let count: UInt64

    @inline(__always)
    package init(_ count: UInt64) { self.count = count }

    package static let zero = Milliseconds(0)

    /// Saturates at `UInt64.max` milliseconds.
    package static func seconds(_ seconds: UInt64) -> Milliseconds {
        let (product, overflow) = seconds.multipliedReportingOverflow(by: 1_000)
        return Milliseconds(overflow ? .max : product)
    }

    @inline(__always)
    package static func < (left: Milliseconds, right: Milliseconds) -> Bool {
        left.count < right.count
    }

    /// Returns the sum, saturating at `UInt64.max` milliseconds.
    @inline(__always)
    package func adding(_ other: Milliseconds) -> Milliseconds {
        let (sum, overflow) = count.addingReportingOverflow(other.count)
        return Milliseconds(overflow ? .max : sum)
    }
}

extension MachineTime {
    /// Creates a time from untrusted milliseconds since 1970. Throws if the value is out of range.
    package init(checking milliseconds: UInt64) throws(DecodeError) {
        guard milliseconds <= MachineTime.latest.millisecondsSince1970 else {
            throw .invalid("time out of range")
        }
        self.init(millisecondsSince1970: milliseconds)
    }
}

extension ByteReader {
    /// Reads a point in time as a varint; rejects values that `MachineTime` cannot hold.
    package mutating func readTime() throws(DecodeError) -> MachineTime {
        try MachineTime(checking: try readVarint())
    }
}
