// Moves the work on large HTTP requests and replies to threads of its own. That work is linear, but
// at the limits it takes tens of milliseconds for a request and seconds for a list of sessions. On
// an event loop it would delay the session checks of all its connections.

import HoldfastWire
import NIOPosix
import Synchronization

enum LargeWork {
    /// Not the shared pool, in which password checks may wait for more than a second. The threads
    /// start with the first large request, and end with the process.
    private static let threads: NIOThreadPool = {
        let pool = NIOThreadPool(numberOfThreads: Limits.httpLargeWorkThreads)
        pool.start()
        return pool
    }()

    /// Runs `work` on another thread if it `isLarge`, otherwise at once.
    @inline(__always)
    static func run(if isLarge: Bool, _ work: @escaping @Sendable () -> Void) {
        if isLarge { threads.submit { _ in work() } } else { work() }
    }
}

extension RESPValue {
    /// Whether the reply must not become JSON on an event loop. Looks only at its beginning.
    package var isLarge: Bool {
        // For the name and the punctuation of each value.
        let valueBytes = 64
        let size = ReplyFootprint(of: self, visitsMax: Limits.httpReplyBytesOnLoop / valueBytes)
        return size.bytes + valueBytes * (size.elements + size.pairs) > Limits.httpReplyBytesOnLoop
    }
}

/// Counts the memory of a large reply, from its command's end until the socket has taken it.
final class ReplyReservation: Sendable {
    private let node: any NodeCalls
    private let bytes = Atomic(0)

    init(bytes: Int, at node: any NodeCalls) {
        self.node = node
        resize(to: bytes)
    }

    deinit { resize(to: 0) }

    func resize(to count: Int) {
        node.changeReplyBytes(by: count - bytes.exchange(count, ordering: .relaxed))
    }
}
