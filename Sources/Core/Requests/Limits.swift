// Limits of the requests between a client and its groups, with their reasons.

enum Limits {
    /// Maximum parts of a request for several groups that one step submits.
    static let partsPerStep = 128

    /// Maximum concurrent requests per connection. Bounds the replies that can pile up while the
    /// client is not reading.
    static let runningMax = 128

    /// Maximum bytes of requests that a connection buffers before it stops reading: enough for the
    /// largest valid request, and one more.
    static let bufferedRequestBytesMax = 64 * 1024 * 1024
    /// The same behind a running write. The rest of a bulk load waits in its socket, where no time
    /// limit runs.
    static let bytesBehindWriteMax = 4 * 1024 * 1024

    /// Maximum forwarded requests in flight per connection: as many as the peer runs at once. More
    /// would wait at the peer, where another client's request cannot overtake them.
    static let forwardsInFlightMax = runningMax
    /// Their size before the last. The peer reads all of them at once, and so sees a recall.
    static let forwardBytesInFlightMax = 4 * 1024 * 1024
    /// More than any native session. Larger writes are forwarded on their own connection.
    static let largeWriteBytes = 72 * 1024
    /// A heavier transaction is forwarded as a large one, without the work of pricing it.
    static let lanePricingWeightMax = 4_096

    /// The network cannot have held the request of a younger connection for long. Far below any
    /// useful grace period.
    static let newConnectionMilliseconds: UInt64 = 1_000

    /// Maximum connections per reactor that nodes and operators may open beyond the client limit.
    /// Sized for 31 other nodes with five per reactor, plus one per operator command.
    static let reservedConnections = 160

    /// Maximum connections per reactor that are on trial: beyond the client limit, and not yet
    /// identified as a node or an operator.
    static let trialsMax = 32
}
