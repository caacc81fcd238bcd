// Detects when the disk thread is stuck in one write. It counts ticks of the Raft timer, not time:
// if the process was paused, the disk is not to blame.
//
//     change      when                     effect
//     stalled     stuck for `stallTicks`   leaders step down; the node reports the stall
//     recovered   the write completes      the node continues
//     dead        stuck for `stopTicks`    the node exits
//
// A disk that hangs for `stopTicks` rarely recovers, and a supervisor can do more than the node.

package import NodeBasics

package struct DiskWatch {
    package enum Change: Hashable {
        case stalled
        case recovered
        case dead
    }

    /// What the disk thread is doing.
    package struct Position: Hashable {
        /// The sequence number of the current write or slice of log cleaning.
        var store: UInt64
        /// Whether the thread is working; `false` if it waits for work.
        var isBusy: Bool
    }

    private let stallTicks: Int
    private let stopTicks: Int
    private var last = Position(store: 0, isBusy: false)
    /// Consecutive ticks for which the thread was busy at the same position.
    package private(set) var ticks = 0
    package private(set) var isStalled = false

    package init(stallTicks: Int, stopTicks: Int) {
        precondition(stallTicks >= 1 && stopTicks > stallTicks)
        self.stallTicks = stallTicks
        self.stopTicks = stopTicks
    }

    /// Returns the fatal error for a write that has hung for `milliseconds`.
    package static func fatalReason(after milliseconds: Int) -> FatalReason {
        .disk(
            """
            one write to the disk has hung for \(milliseconds) ms (timing.disk-stop). It may have \
            reached the disk in part, and was not acknowledged. Check the disk, then start the \
            node again.
            """
        )
    }

    /// Compares the thread's position with the one a tick ago. Returns what has changed, or `nil`.
    package mutating func update(_ position: Position) -> Change? {
        defer { last = position }
        guard position.isBusy, position == last else {
            ticks = 0
            defer { isStalled = false }
            return isStalled ? .recovered : nil
        }
        ticks += 1
        if ticks >= stopTicks { return .dead }
        guard ticks >= stallTicks, !isStalled else { return nil }
        isStalled = true
        return .stalled
    }
}
