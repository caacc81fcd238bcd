// Decides in which order connections are served if there is more work than can be done at once.
// There are two first-in, first-out queues: "newcomers" have no running requests, and "busy"
// connections are in the middle of a pipeline. Newcomers go first, so that a single request does
// not wait behind long pipelines.

public import NIOCore
package import RaftCore

/// Inlinable, because generic code is not specialized across modules otherwise.
@usableFromInline
package struct FairQueue<Element> {
    /// Maximum newcomers served in a row while busy connections wait: a steady stream of short
    /// requests must not starve long pipelines.
    @inlinable static var newcomersMax: Int { 8 }

    @usableFromInline var newcomers = CircularBuffer<Element>()
    @usableFromInline var busy = CircularBuffer<Element>()
    @usableFromInline var newcomersInRow = 0

    package init() {}

    @inlinable package var isEmpty: Bool { newcomers.isEmpty && busy.isEmpty }

    /// Adds a connection at the end of its queue. A connection that `isBusy` has running requests.
    @inlinable package mutating func add(_ element: Element, isBusy: Bool) {
        if isBusy { busy.append(element) } else { newcomers.append(element) }
    }

    /// Removes and returns the connection that is served next.
    @inlinable package mutating func next() -> Element? {
        if newcomersInRow < Self.newcomersMax || busy.isEmpty, let newcomer = newcomers.popFirst() {
            newcomersInRow += 1
            return newcomer
        }
        newcomersInRow = 0
        return busy.popFirst()
    }
}

/// A connection, or a call, that a reactor serves in rotation with the others.
package protocol TurnTaker: AnyObject {
    /// Does a short part of its work. Returns `true` if more may remain.
    func serve(at now: Instant) -> Bool
}
