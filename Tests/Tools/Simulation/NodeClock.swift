// The two clocks of a node. The monotonic clock runs a little fast or slow, and continues while the
// process or the host is suspended (CLOCK_BOOTTIME). The wall clock is off by some amount and jumps
// when an operator sets it. Both stop only if a whole virtual machine is paused.

import Keyspace
import RaftCore
import Replica

struct NodeClock: Sendable {
    /// The true time and the monotonic reading at the last change of speed. While the clocks are
    /// stopped, `time` is when they will resume.
    private var anchor: (time: UInt64, reading: UInt64)
    /// The drift of the monotonic clock in parts per million: positive if fast, negative if slow.
    private(set) var driftPPM: Int64
    /// Nanoseconds by which the wall clock is ahead of true time.
    var wallOffset: Int64

    /// Milliseconds since 1970 at the start of each run.
    private static let epoch: UInt64 = 1_700_000_000_000

    init(start: UInt64, driftPPM: Int64, wallOffset: Int64) {
        anchor = (0, start)
        self.driftPPM = driftPPM
        self.wallOffset = wallOffset
    }

    func instant(at time: UInt64) -> Instant {
        let trueElapsed = max(time, anchor.time) - anchor.time
        let elapsed = trueElapsed * UInt64(1_000_000 + driftPPM) / 1_000_000
        return Instant(anchor.reading + elapsed)
    }

    /// Returns the time of a correct wall clock.
    static func correctTime(at time: UInt64) -> HostTime {
        HostTime(millisecondsSince1970: epoch + time / Time.millisecond)
    }

    /// Returns the same as a group's time.
    static func trueTime(at time: UInt64) -> MachineTime {
        MachineTime(millisecondsSince1970: correctTime(at: time).millisecondsSince1970)
    }

    func wallTime(at time: UInt64) -> HostTime {
        let nanoseconds = Int64(Self.epoch * Time.millisecond + time) + wallOffset
        return HostTime(millisecondsSince1970: UInt64(max(nanoseconds, 0)) / Time.millisecond)
    }

    /// Returns how much true time passes while this clock counts `duration`; rounded up, so that a
    /// timer is late rather than early.
    func trueTime(of duration: UInt64) -> UInt64 {
        let speed = UInt64(1_000_000 + driftPPM)
        return (duration * 1_000_000 + speed - 1) / speed
    }

    mutating func setSpeed(driftPPM: Int64, at time: UInt64) {
        anchor = (max(time, anchor.time), instant(at: time).rawValue)
        self.driftPPM = driftPPM
    }

    /// Stops both clocks until `end`, leaving them behind by the length of the stop.
    mutating func stop(at time: UInt64, until end: UInt64) {
        anchor = (end, instant(at: time).rawValue)
        wallOffset -= Int64(end - time)
    }

    /// Restarts the clocks at `time`, if they are still stopped.
    mutating func restart(at time: UInt64) {
        guard anchor.time > time else { return }
        wallOffset += Int64(anchor.time - time)
        anchor.time = time
    }

    /// Resets the monotonic clock, because the host was restarted.
    mutating func reboot(at time: UInt64, to reading: UInt64) { anchor = (time, reading) }
}
