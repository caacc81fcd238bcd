// Keeps the memory of an idle TLS connection small. NIOSSL encrypts everything up to a flush into
// one buffer, which never shrinks: version 2.37.6 ignores `maximumPreservedOutboundBufferCapacity`.

package import NIOCore
package import NIOSSL
import Synchronization

#if canImport(Glibc)
import Glibc
#endif

/// Flushes after each TLS record. It belongs between the TLS handler and the application.
final class RecordWriter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Action {
        case write(ByteBuffer, EventLoopPromise<Void>?)
        case flush
    }

    /// A flush can make the application write again. Such a write waits here, so that it does not
    /// land between the pieces of an earlier one.
    private var waiting = CircularBuffer<Action>(initialCapacity: 2)
    private var isWriting = false
    private var unflushedBytes = 0

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        perform(.write(unwrapOutboundIn(data), promise), context)
    }

    func flush(context: ChannelHandlerContext) { perform(.flush, context) }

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

/// Copies the bytes out of NIOSSL's buffer, which it never reads again, and returns that buffer's
/// pages to the system. One belongs directly on each side of the TLS handler.
final class PageReleaser: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private static let count = Atomic(0)
    private let isAboveTLS: Bool
    /// A new buffer may lie in pages that were in use before.
    private var isNew = true

    init(isAboveTLS: Bool) {
        self.isAboveTLS = isAboveTLS
        Self.count.add(1, ordering: .relaxed)
    }

    deinit { Self.count.subtract(1, ordering: .relaxed) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.fireChannelRead(isAboveTLS ? take(unwrapInboundIn(data)) : data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        context.write(isAboveTLS ? data : take(unwrapOutboundIn(data)), promise: promise)
    }

    private func take(_ bytes: ByteBuffer) -> NIOAny {
        let copy = NIOAny(ByteBuffer(bytes: bytes.readableBytesView))
        if Self.count.load(ordering: .relaxed) <= 2 * Limits.fewConnections { return copy }
        #if canImport(Glibc)
        let page = Int(getpagesize())
        guard exchange(&isNew, with: false) || bytes.writerIndex > page else { return copy }
        bytes.withVeryUnsafeBytes {
            let start = Int(bitPattern: $0.baseAddress)
            let (first, end) = ((start + page - 1) / page, (start + $0.count) / page)
            madvise(.init(bitPattern: first * page), max(0, end - first) * page, MADV_DONTNEED)
        }
        #endif
        return copy
    }
}

extension NIOSSLHandler {
    /// This handler, and those around it that keep its buffers small.
    package var withSmallBuffers: [any ChannelHandler] {
        [PageReleaser(isAboveTLS: false), self, PageReleaser(isAboveTLS: true), RecordWriter()]
    }
}
