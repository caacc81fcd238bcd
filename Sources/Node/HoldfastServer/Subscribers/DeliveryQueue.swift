// Queues the messages that a reactor has yet to deliver. Applications take turns, and the messages
// of each stay in order.
//
// It must never drop the messages of a quiet application because another one has filled the queue.

import Keyspace
import NIOCore
import NodeCore
import StateMachine

/// A message on its way to the subscribers of one reactor.
struct Delivery: Sendable {
    let publication: Publication
    var application = ApplicationID.default
    /// The subscriptions that remain; `nil` until they are looked up.
    var audiences: [Audience]?
    var queuedAtTick = 0
    fileprivate var byteCount: Int { publication.channel.count + publication.message.count }

}

struct DeliveryQueue {
    /// The messages of one application.
    private struct Lane {
        let application: ApplicationID
        var deliveries = CircularBuffer<Delivery>()
        var bytes = 0
        var rest: Set<ClientID>.Iterator?
    }

    /// In the order of their turns; none is empty. They are few: a message needs a database.
    private var lanes: [Lane] = []
    private var count = 0
    private var bytes = 0
    /// The messages for other reactors, by their index.
    var outgoing: [Int: [Delivery]] = [:]

    var isEmpty: Bool { lanes.isEmpty }

    var length: QueueLength {
        guard !isEmpty else { return .empty }
        return count > Limits.queuedPublicationsMax / 4 || bytes > Limits.queuedMessageBytesMax / 4
            ? .long : .short
    }

    /// The next message to deliver. The queue must not be empty.
    var first: Delivery {
        get { lanes[0].deliveries[offset: 0] }
        set { lanes[0].deliveries[offset: 0] = newValue }
    }

    /// The subscribers of the last audience of `first` that have not been served.
    var rest: Set<ClientID>.Iterator? {
        get { lanes[0].rest }
        set { lanes[0].rest = newValue }
    }

    mutating func append(_ delivery: Delivery, at tick: Int) {
        var delivery = delivery
        delivery.queuedAtTick = tick
        let index = lanes.firstIndex { $0.application == delivery.application } ?? lanes.count
        if index == lanes.count { lanes.append(Lane(application: delivery.application)) }
        lanes[index].deliveries.append(delivery)
        lanes[index].bytes += delivery.byteCount
        count += 1
        bytes += delivery.byteCount
    }

    mutating func removeFirst() {
        let byteCount = lanes[0].deliveries.removeFirst().byteCount
        lanes[0].bytes -= byteCount
        count -= 1
        bytes -= byteCount
        if lanes[0].deliveries.isEmpty { lanes.removeFirst() }
    }

    /// Gives the turn to the next application.
    mutating func rotate() {
        if lanes.count > 1 { lanes.append(lanes.removeFirst()) }
    }

    /// Drops all messages of an application, and returns it: the one with the largest part of a
    /// full queue, or one with a message from before `tick`. Returns `nil` within the limits.
    mutating func dropExcess(lateBefore tick: Int) -> ApplicationID? {
        let index =
            if count > Limits.queuedPublicationsMax {
                lanes.indices.max { lanes[$0].deliveries.count < lanes[$1].deliveries.count }
            } else if bytes > Limits.queuedMessageBytesMax {
                lanes.indices.max { lanes[$0].bytes < lanes[$1].bytes }
            } else {
                lanes.firstIndex { $0.deliveries[offset: 0].queuedAtTick < tick }
            }
        guard let index else { return nil }
        let lane = lanes.remove(at: index)
        count -= lane.deliveries.count
        bytes -= lane.bytes
        return lane.application
    }
}
