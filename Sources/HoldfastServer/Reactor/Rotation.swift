// Decides in which order connections are served when there is more work than one turn (a pass of
// the event loop, see `Reactor+Turn`) allows: each gets a share of the turn and moves behind the
// others. A connection without running requests (a newcomer) comes before those in the middle of a
// pipeline, so that long pipelines delay no other client.

import NIOCore

struct Rotation<Member> {
    /// Maximum newcomers served in a row while busy members wait: a steady stream of short requests
    /// must not starve long pipelines.
    private static var newcomersMax: Int { 8 }

    private var newcomers = CircularBuffer<Member>()
    private var busy = CircularBuffer<Member>()
    private var newcomersInRow = 0

    var isEmpty: Bool { newcomers.isEmpty && busy.isEmpty }

    /// Adds a member at the end of its queue. A member that `isBusy` has running requests.
    mutating func add(_ member: Member, isBusy: Bool) {
        if isBusy { busy.append(member) } else { newcomers.append(member) }
    }

    /// Removes and returns the member that is served next.
    mutating func next() -> Member? {
        if newcomersInRow < Self.newcomersMax || busy.isEmpty, let newcomer = newcomers.popFirst() {
            newcomersInRow += 1
            return newcomer
        }
        newcomersInRow = 0
        return busy.popFirst()
    }
}
