// Converts between a group's time, which counts what has elapsed, and the dates of the hosts'
// clocks, which can be corrected. The state has only times; commands and replies have only dates.

package import Bytes

/// By how much the hosts' clocks are ahead of a group's time.
package struct DateOffset: Hashable, Sendable {
    private var milliseconds: Int64 = 0

    package static let zero = DateOffset(from: .zero, to: .zero)

    package init(from time: MachineTime, to date: MachineTime) {
        milliseconds = Int64(date.millisecondsSince1970) - Int64(time.millisecondsSince1970)
    }

    @inline(__always)
    package func date(of time: MachineTime) -> MachineTime {
        milliseconds < 0 ? time.before(size) : time.advanced(by: size)
    }

    package func time(of date: MachineTime) -> MachineTime {
        milliseconds < 0 ? date.advanced(by: size) : date.before(size)
    }

    @inline(__always) private var size: Milliseconds { Milliseconds(milliseconds.magnitude) }

    /// The form in entries, snapshots and digests.
    package var word: UInt64 { UInt64(bitPattern: milliseconds) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        milliseconds = Int64(bitPattern: try reader.readUInt64())
    }
}
