// Keeps the memory of an idle TLS connection small. NIOSSL encrypts everything up to a flush into
// one buffer, which never shrinks: version 2.37.6 ignores `maximumPreservedOutboundBufferCapacity`.

package import NIOCore

/// Flushes after each TLS record. It belongs between the TLS handler and the application.
package final class RecordWriter: ChannelOutboundHandler {
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum Action {
        case write(ByteBuffer, EventLoopPromise<Void>?)
        case flush
    }

    /// A flush can make the application write again. Such a write waits here, so that it does not
    /// land between the pieces of an earlier one.
    private var waiting = CircularBuffer<Action>(initialCapacity: 2)
    private var isWriting = false
    private var unflushedBytes = 0

    package init() {}

    package func write(
        context: ChannelHandlerContext,
        data: NIOAny,
        promise: EventLoopPromise<Void>?
    ) {
        perform(.write(unwrapOutboundIn(data), promise), context)
    }

    package func flush(context: ChannelHandlerContext) { perform(.flush, context) }

    private func perform(_ action: Action, _ context: ChannelHandlerContext) {
        guard !isWriting else { return waiting.append(action) }
        isWriting = true
        var first: Action? = action
        while let next = first.take() ?? waiting.popFirst() {
            switch next {
            case .flush: flushNow(context)
            case .write(var bytes, let promise):
                if unflushedBytes > 0, unflushedBytes + bytes.readableBytes > Limits.recordBytes {
                    flushNow(context)
                }
                while bytes.readableBytes > Limits.recordBytes,
                    let piece = bytes.readSlice(length: Limits.recordBytes)
                {
                    // If a piece fails, so does the last one, which has the promise.
                    context.write(wrapOutboundOut(piece), promise: nil)
                    flushNow(context)
                }
                unflushedBytes += bytes.readableBytes
                context.write(wrapOutboundOut(bytes), promise: promise)
            }
        }
        isWriting = false
    }

    private func flushNow(_ context: ChannelHandlerContext) {
        unflushedBytes = 0
        context.flush()
    }
}

@available(*, unavailable)
extension RecordWriter: Sendable {}
