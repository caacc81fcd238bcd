// A step as its group sees it. It is a value, because another reactor may run that group.

package import Commands
package import RaftCore
import Replica
package import Routing

package struct GroupRequest: Sendable {
    package let group: GroupID
    /// The hash slot, for error replies.
    let slot: UInt16
    package let action: Action
    package let target: ReplyTarget
    package let elsewhere: Route.Elsewhere
    /// Ticks since the request arrived. They count against the timeout for finding a leader.
    package var ticksWaited: Int
    /// Whether it has spent some of that time without a leader, and not only in queues.
    var hasMissedLeader: Bool
    /// Where the client's previous write to this slot is, if that has no reply yet.
    let predecessor: RequestStep.State?
    /// Whether a quorum has confirmed a barrier for this validation, while it was a lookup.
    var hasPassedBarrier = false

    package func isWrite(of clients: Set<UInt64>, at reactor: Int) -> Bool {
        action.isWrite && target.reactor == reactor && clients.contains(target.connection)
    }

    /// Whether a follower may answer the request instead of forwarding it.
    var suitsFollower: Bool { elsewhere == .forward && action.suitsFollower }
}

/// The requests that a replica is working on, by their tokens. Requests that share an answer form
/// a chain, of which the replica knows only the first.
///
/// A token is a table index and a generation. The generation grows when the index is freed, so an
/// old token never matches a new request.
struct RequestTable {
    private struct Cell {
        var generation: UInt32 = 0
        var request: GroupRequest?
        var next: RequestToken?
    }

    private var cells: [Cell] = []
    private var free: [Int] = []

    var count: Int { cells.count - free.count }

    /// Adds a request; with `last`, to the end of a chain.
    mutating func insert(_ request: consuming GroupRequest, after last: RequestToken? = nil)
        -> RequestToken
    {
        let index = free.popLast() ?? cells.count
        if index == cells.count { cells.append(Cell()) }
        cells[index].request = consume request
        cells[index].next = nil
        let token = RequestToken(rawValue: UInt64(cells[index].generation) << 32 | UInt64(index))
        if let last, let before = self.index(of: last) { cells[before].next = token }
        return token
    }

    /// Returns the request of `token`; `nil` if it was answered already.
    subscript(token: RequestToken) -> GroupRequest? {
        index(of: token).flatMap { cells[$0].request }
    }

    func token(after token: RequestToken) -> RequestToken? {
        index(of: token).flatMap { cells[$0].next }
    }

    /// Removes and returns the request of `token`; `nil` if it was answered already.
    mutating func take(_ token: RequestToken) -> GroupRequest? {
        guard let index = index(of: token), let request = cells[index].request.take() else {
            return nil
        }
        cells[index].generation &+= 1
        free.append(index)
        return request
    }

    private func index(of token: RequestToken) -> Int? {
        let index = Int(token.rawValue & 0xffff_ffff)
        let generation = UInt32(token.rawValue >> 32)
        return index < cells.count && cells[index].generation == generation ? index : nil
    }
}
