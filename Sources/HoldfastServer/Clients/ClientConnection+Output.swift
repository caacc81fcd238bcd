// Encodes a connection's replies, and passes them to its socket. `writer` has the newest bytes. If
// large replies precede them, those are in `backlog`, and go out a slice at a time.

import HoldfastWire
import NIOCore

/// The bytes that a connection has passed to its channel, and the kernel may not have taken.
struct SocketBytes {
    /// Those whose write will report its end.
    var unconfirmed = 0
    /// Those since the last such write. A report costs too much to ask for with each reply.
    var unwatched = 0
}

extension ClientConnection {
    /// The length of all replies and messages that are not sent yet.
    var unsentBytes: Int {
        writer.buffer.readableBytes + backlog.wireBytes + socketBytes.unconfirmed
    }

    /// Appends a reply to the output.
    func write(_ reply: RESPValue, from source: LargeReply.Source) {
        guard let large = large(reply, from: source) else { return writer.value(reply) }
        backlog.append(large, after: &writer.buffer)
    }

    /// Appends several replies, which this node has made.
    func write(all replies: [RESPValue]) {
        let footprint = ReplyFootprint(of: .array(replies), visitsMax: Limits.measuredElementsMax)
        guard footprint.wireBytes > Limits.encodedBytesMax else {
            for reply in replies { writer.value(reply) }
            return
        }
        backlog.append(
            LargeReply(
                replies,
                footprint,
                from: .copy,
                version: writer.version,
                tick: reactor.ticks
            ),
            after: &writer.buffer
        )
    }

    /// Returns `nil` if the reply is small enough to encode at once.
    func large(_ reply: RESPValue, from source: LargeReply.Source) -> LargeReply? {
        let footprint = ReplyFootprint(of: reply, visitsMax: Limits.measuredElementsMax)
        guard footprint.wireBytes > Limits.encodedBytesMax else { return nil }
        return LargeReply(
            [reply],
            footprint,
            from: source,
            version: writer.version,
            tick: reactor.ticks
        )
    }

    /// Sends the next slice of the backlog, if the last one is gone, and after it the newest bytes.
    func sendOutput(to channel: any Channel) {
        if !backlog.isEmpty, socketBytes.unconfirmed == 0 {
            send(backlog.takeSlice(bytesMax: Limits.sliceBytes, at: reactor.ticks), to: channel)
        }
        guard backlog.isEmpty, writer.buffer.readableBytes > 0 else { return }
        send(writer.buffer, to: channel)
        // Reuse only a small buffer, so that idle connections hold little memory.
        if writer.buffer.storageCapacity == Limits.replyBytesKept {
            writer.buffer.clear()
        } else {
            writer.buffer = channel.allocator.buffer(capacity: Limits.replyBytesKept)
        }
    }

    private func send(_ bytes: ByteBuffer, to channel: any Channel) {
        socketBytes.unwatched += bytes.readableBytes
        // A client that has not logged in sends its next request only when its replies are gone.
        guard isBeforeLogin || !backlog.isEmpty || socketBytes.unwatched >= Limits.uncountedBytes
        else { return channel.writeAndFlush(bytes, promise: nil) }
        let count = socketBytes.unwatched
        socketBytes.unwatched = 0
        socketBytes.unconfirmed += count
        let promise = reactor.loop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenSuccess {
            self.socketBytes.unconfirmed -= count
            if !self.backlog.isEmpty { self.flushLater() }
            self.serveLater()
        }
        channel.writeAndFlush(bytes, promise: promise)
    }
}
