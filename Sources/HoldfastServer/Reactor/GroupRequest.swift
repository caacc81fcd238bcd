// Defines the requests that client connections send to Raft groups, and their replies. A request
// may come from a connection on another reactor; then that reactor gets a `GroupReply`.
// `RequestTable` holds the requests that wait for a reply.

import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import Routing

/// Identifies the request, or the part of a request, that a reply answers.
struct ReplyTarget: Hashable, Sendable {
    /// The index of the reactor (event loop) that owns the client's connection.
    var reactor: Int
    /// The connection's id on that reactor.
    var connection: UInt64
    /// The request's sequence number on its connection.
    var sequence: UInt64
    /// The part of the request, if several groups answer it.
    var part: Int?
}

/// A request to one group.
struct GroupRequest: Sendable {
    var group: GroupID
    /// The hash slot, for error replies.
    var slot: UInt16
    var action: Action
    var target: ReplyTarget
    var elsewhere: Route.Elsewhere
    /// Ticks since the request arrived. They count against the timeout for finding a leader.
    var ticksWaited = 0
    /// Where the client's previous write to this slot is, if that has no reply yet.
    var predecessor: ClientConnection.Place?
    /// Set while the replica has a run of this script.
    var script: ScriptRun?

    /// Whether a follower may answer the request instead of forwarding it.
    var suitsFollower: Bool { elsewhere == .forward && action.suitsFollower }
}

/// The result of a request to a group.
enum GroupReply: Sendable {
    case reply(RESPValue)
    /// Nothing was done: the request has to leave this node, or to wait.
    case route(Route)
}

/// The requests that a reactor's groups are working on, by their tokens.
///
/// A token is a table index and a generation. The generation grows when the index is freed, so an
/// old token never matches a new request.
struct RequestTable {
    private struct Cell {
        var generation: UInt32 = 0
        var request: GroupRequest?
    }

    private var cells: [Cell] = []
    private var free: [Int] = []
    private(set) var count = 0

    mutating func insert(_ request: GroupRequest) -> RequestToken {
        count += 1
        let index: Int
        if let last = free.popLast() {
            index = last
        } else {
            index = cells.count
            cells.append(Cell())
        }
        cells[index].request = request
        return RequestToken(rawValue: UInt64(cells[index].generation) << 32 | UInt64(index))
    }

    /// Returns the request of `token`; `nil` if it was answered already.
    subscript(token: RequestToken) -> GroupRequest? {
        index(of: token).flatMap { cells[$0].request }
    }

    func action(of token: RequestToken) -> Action? {
        index(of: token).flatMap { cells[$0].request?.action }
    }

    /// Removes and returns the request of `token`; `nil` if it was answered already.
    mutating func take(_ token: RequestToken) -> GroupRequest? {
        guard let index = index(of: token), let request = cells[index].request.take() else {
            return nil
        }
        cells[index].generation &+= 1
        free.append(index)
        count -= 1
        return request
    }

    private func index(of token: RequestToken) -> Int? {
        let index = Int(token.rawValue & 0xffff_ffff)
        let generation = UInt32(token.rawValue >> 32)
        return index < cells.count && cells[index].generation == generation ? index : nil
    }
}
