// Holds the large replies of a connection, and what comes between them, until the socket takes
// them. A small reply is encoded at once, and a large one a slice at a time.

import Commands
import HoldfastWire
import NIOCore

/// One or more replies that are too large to encode at once.
final class LargeReply {
    fileprivate var slices: SlicedReply
    /// About the length of the encoding.
    let wireBytes: Int
    /// The memory that only this reply keeps alive.
    let ownBytes: Int
    /// The length of the values that it shares with the store, until those are overwritten.
    let sharedBytes: Int
    let tick: Int
    private var replies: [RESPValue]

    /// Who else holds the strings of a reply.
    enum Source {
        case store
        /// Nobody: another node has sent them, or this node has made them.
        case copy
        /// This many subscribers get the same message.
        case message(recipients: Int)
    }

    init(
        _ replies: [RESPValue],
        _ footprint: ReplyFootprint,
        from source: Source,
        version: RESPVersion,
        tick: Int
    ) {
        self.replies = replies
        self.tick = tick
        slices = SlicedReply(replies, version: version)
        wireBytes = footprint.wireBytes
        let (own, shared, copies) =
            switch source {
            case .store: (0, footprint.bytes, 0)
            case .copy: (footprint.bytes, 0, footprint.elements + 2 * footprint.pairs)
            case .message(let recipients): (footprint.bytes / recipients, 0, 0)
            }
        ownBytes = ReplyFootprint.memory(own + footprint.structureBytes, inCopies: copies)
        sharedBytes = shared
    }

    deinit {
        guard ownBytes > Limits.releasedBytesMax else { return }
        slices = SlicedReply([], version: .two)
        Background.release(&replies, leaving: [])
    }
}

struct UnsentReplies {
    private enum Piece {
        case bytes(ByteBuffer)
        case large(LargeReply)
    }

    private var pieces = CircularBuffer<Piece>()
    /// The replies that wait for those of earlier requests, by sequence number.
    private var early: [UInt64: LargeReply] = [:]
    /// The sums over both.
    private(set) var wireBytes = 0
    private var ownBytes = 0
    private var sharedBytes = 0
    private var lastSliceTick = 0

    /// Whether nothing waits for the socket.
    var isEmpty: Bool { pieces.isEmpty }

    /// Returns the memory that the replies keep alive. Values may be overwritten, so they count too
    /// once the client has stopped reading, or takes very long.
    func heldBytes(at tick: Int) -> Int {
        guard sharedBytes > 0 else { return ownBytes }
        // Encoded bytes are always followed by a large reply.
        for case .large(let reply) in pieces.prefix(2)
        where tick - max(reply.tick, lastSliceTick) > Limits.sharedReplyTicks
            || tick - reply.tick > Limits.slowReplyTicks
        {
            return ownBytes + sharedBytes
        }
        return ownBytes
    }

    /// Adds a reply after the encoded ones in `buffer`, which it empties.
    mutating func append(_ reply: LargeReply, after buffer: inout ByteBuffer) {
        if buffer.readableBytes > 0 {
            count(.bytes(buffer), 1)
            pieces.append(.bytes(buffer))
            buffer = ByteBuffer()
        }
        count(.large(reply), 1)
        pieces.append(.large(reply))
    }

    mutating func hold(_ reply: LargeReply, of sequence: UInt64) {
        count(.large(reply), 1)
        early[sequence] = reply
    }

    mutating func takeHeld(of sequence: UInt64) -> LargeReply? {
        guard !early.isEmpty, let reply = early.removeValue(forKey: sequence) else { return nil }
        count(.large(reply), -1)
        return reply
    }

    /// Removes and returns the next bytes for the socket: about `bytesMax`, unless they end first.
    mutating func takeSlice(bytesMax: Int, at tick: Int) -> ByteBuffer {
        lastSliceTick = tick
        var slice = ByteBufferAllocator().buffer(capacity: min(bytesMax, wireBytes) + 64)
        while let piece = pieces.first, slice.readableBytes < bytesMax {
            switch piece {
            case .bytes(let bytes): slice.writeImmutableBuffer(bytes)
            case .large(let reply):
                reply.slices.write(into: &slice, bytesMax: bytesMax)
                guard reply.slices.isDone else { return slice }
            }
            count(pieces.removeFirst(), -1)
        }
        return slice
    }

    private mutating func count(_ piece: Piece, _ sign: Int) {
        switch piece {
        case .bytes(let bytes):
            wireBytes += sign * bytes.readableBytes
            ownBytes += sign * bytes.readableBytes
        case .large(let reply):
            wireBytes += sign * reply.wireBytes
            ownBytes += sign * reply.ownBytes
            sharedBytes += sign * reply.sharedBytes
        }
    }
}
