// Decides in which order connections are served when there is more work than one turn (a pass of
// the event loop, see `Reactor+Turn`) allows: each gets a share of the turn and moves behind the
// others. A connection without running requests (a newcomer) comes before those in the middle of a
// pipeline, so that long pipelines delay no other client.

import NIOCore

struct FairQueue<Element> {
    /// Maximum newcomers served in a row while busy connections wait: a steady stream of short
    /// requests must not starve long pipelines.
    private static var newcomersMax: Int { 8 }

    private var newcomers = CircularBuffer<Element>()
    private var busy = CircularBuffer<Element>()
    private var newcomersInRow = 0

    var isEmpty: Bool { newcomers.isEmpty && busy.isEmpty }

    /// Adds a connection at the end of its queue. A connection that `isBusy` has running requests.
    mutating func add(_ element: Element, isBusy: Bool) {
        if isBusy { busy.append(element) } else { newcomers.append(element) }
    }

    /// Removes and returns the connection that is served next.
    mutating func next() -> Element? {
        if newcomersInRow < Self.newcomersMax || busy.isEmpty, let newcomer = newcomers.popFirst() {
            newcomersInRow += 1
            return newcomer
        }
        newcomersInRow = 0
        return busy.popFirst()
    }
}
