// Encodes a connection's replies, and passes them to its socket. `writer` has the newest bytes. If
// large replies precede them, those are in `unsent`, and go out a slice at a time.

import Commands
import HoldfastWire
import Keyspace
import NIOCore
import Requests

final class ReplyOutput {
    private let client: ClientState
    private let node: NodeView
    private(set) var writer = ReplyWriter(buffer: ByteBuffer(), version: .two)
    var unsent = UnsentReplies()
    /// The bytes that the kernel may not have taken, and whose write will report its end.
    private(set) var unconfirmedBytes = 0
    /// Those since the last such write. A report costs too much to ask for with each reply.
    private var unwatchedBytes = 0
    /// The ticks with `unconfirmedBytes` since the last report.
    var stalledTicks = 0

    init(_ client: ClientState, _ node: NodeView) {
        self.client = client
        self.node = node
    }

    var hasLargeReplies: Bool { !unsent.isEmpty }
    var encodedBytes: Int { writer.buffer.readableBytes }
    /// The length of the replies and messages that the channel does not have yet.
    var queuedBytes: Int { encodedBytes + unsent.wireBytes }
    var unsentBytes: Int { queuedBytes + unconfirmedBytes }
    var heldBytes: Int {
        encodedBytes + unconfirmedBytes
            + (unsent.wireBytes > 0 ? unsent.heldBytes(at: node.ticks) : 0)
    }

    func write(_ reply: RESPValue, from source: LargeReply.Source) {
        writer.version = client.version
        if case .bulk(let bytes) = reply, bytes.count <= Limits.encodedBytesMax {
            return writer.bulk(bytes)
        }
        guard let large = large(reply, as: [reply], from: source) else {
            return writer.value(reply)
        }
        unsent.append(large, after: &writer.buffer)
    }

    func write(_ session: SessionLookup, for request: ClientRequest) {
        writer.version = client.version
        session.writeReply(to: request.frame, into: &writer)
    }

    /// Appends several replies, which this node has made.
    func write(all replies: [RESPValue]) {
        if let large = large(.array(replies), as: replies, from: .copy) {
            return unsent.append(large, after: &writer.buffer)
        }
        for reply in replies { write(reply, from: .copy) }
    }

    func encode(_ reply: RESPValue) -> ByteBuffer {
        let buffer = ByteBufferAllocator().buffer(capacity: Limits.replyBytesExpected)
        var writer = ReplyWriter(buffer: consume buffer, version: client.version)
        writer.value(reply)
        return writer.buffer
    }

    /// Encodes a reply that waits for earlier ones. A large one stays here, and has no bytes yet.
    func hold(_ reply: RESPValue, of sequence: UInt64, from source: LargeReply.Source) -> ByteBuffer
    {
        guard let large = large(reply, as: [reply], from: source) else { return encode(reply) }
        unsent.hold(large, of: sequence)
        return ByteBuffer()
    }

    /// Appends a reply that has waited.
    func release(_ bytes: ByteBuffer, of sequence: UInt64) {
        writer.buffer.writeImmutableBuffer(bytes)
        if let large = unsent.takeHeld(of: sequence) {
            unsent.append(large, after: &writer.buffer)
        }
    }

    /// Returns `nil` if `whole` is small enough to encode at once.
    private func large(
        _ whole: RESPValue,
        as replies: @autoclosure () -> [RESPValue],
        from source: LargeReply.Source
    ) -> LargeReply? {
        let footprint = ReplyFootprint(of: whole, visitsMax: Limits.measuredElementsMax)
        guard footprint.wireBytes > Limits.encodedBytesMax else { return nil }
        return LargeReply(
            replies(),
            footprint,
            from: source,
            version: client.version,
            tick: node.ticks
        )
    }

    func discard() {
        unsent = UnsentReplies()
        writer.buffer = ByteBuffer()
    }

    /// Sends the next slice of `unsent`, if the last one is gone, and after it the newest bytes.
    func send(to connection: ClientConnection) {
        if hasLargeReplies, unconfirmedBytes == 0 {
            send(unsent.takeSlice(bytesMax: Limits.sliceBytes, at: node.ticks), to: connection)
        }
        guard !hasLargeReplies, encodedBytes > 0 else { return }
        send(writer.buffer, to: connection)
        // Reuse only a small buffer, so that idle connections hold little memory.
        if writer.buffer.storageCapacity == Limits.replyBytesKept {
            writer.buffer.clear()
        } else {
            writer.buffer = ByteBufferAllocator().buffer(capacity: Limits.replyBytesKept)
        }
    }

    private func send(_ bytes: ByteBuffer, to connection: ClientConnection) {
        unwatchedBytes += bytes.readableBytes
        node.steps &+= bytes.readableBytes * Steps.requestByte
        // A client that has not logged in sends its next request only when its replies are gone.
        guard client.isBeforeLogin || hasLargeReplies || unwatchedBytes >= Limits.uncountedBytes
        else { return connection.socket.writeAndFlush(NIOAny(bytes), promise: nil) }
        let count = unwatchedBytes
        unwatchedBytes = 0
        unconfirmedBytes += count
        let promise = connection.channel.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenSuccess {
            (self.unconfirmedBytes, self.stalledTicks) = (self.unconfirmedBytes - count, 0)
            if self.hasLargeReplies { connection.flushLater() }
            connection.serveLater()
        }
        connection.socket.writeAndFlush(NIOAny(bytes), promise: promise)
    }
}
