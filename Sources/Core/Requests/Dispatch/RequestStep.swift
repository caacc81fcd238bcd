// What a request asks of one group, through all its attempts. `Dispatcher` changes its state:
//
//     from                    to           when
//     here                    forwarded    another node leads
//     here, forwarded         postponed    the attempt was not executed, or can be repeated
//     here, forwarded         confirming   the group asks whether the client still waits
//     confirming              postponed    the connection was seen open
//     postponed               here         at a tick, or when a group gets a leader
//
// A step ends with a result, or when its time is over. Whether an earlier attempt of a write may
// have run is no state of the step, but of its `ForwardTicket`, which can outlive it.

import Commands
import RaftCore

final class RequestStep {
    enum State: Equatable {
        /// At this node's replica, or on the way.
        case here
        case forwarded(Forward.Lane)
        case postponed
        /// Postponed until this node knows whether the client's connection is open. `isPrompt`:
        /// the network cannot have held the request, because that connection is new.
        case confirming(isPrompt: Bool)
    }

    var operation: KeyedOperation
    let isWrite: Bool
    let target: ReplyTarget
    /// The tick from which its timeout counts.
    let tick: Int
    var state = State.here
    /// The identity under which this node forwards the write, or logs it for a proxy.
    var ticket: ForwardTicket?
    /// Its number among the writes of a proxy's request.
    var writeNumber = 0

    init(_ operation: KeyedOperation, _ target: ReplyTarget, tick: Int) {
        isWrite = operation.isWrite
        self.operation = operation
        self.target = target
        self.tick = tick
    }

    /// Whether it waits for another attempt.
    var isWaiting: Bool { state != .here && lane == nil }
    var lane: Forward.Lane? { if case .forwarded(let lane) = state { lane } else { nil } }
    var isInDoubt: Bool { ticket?.state == .inDoubt }

    /// Returns the lane of the next attempt. On another than that of the `earlier` write, it could
    /// overtake that.
    func forward(to leader: NodeID, after earlier: RequestStep?) -> Forward.Lane {
        let lane = earlier?.lane ?? Forward.Lane(to: leader, for: operation.action)
        state = .forwarded(lane)
        return lane
    }
}
