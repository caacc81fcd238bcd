// Runs work that would take too long for an event loop on other threads.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

enum Background {
    /// Not the shared pool: a group would wait there for the password checks of strangers. One
    /// thread more than the reactors' long reads can take, for the commands that groups wait for.
    private static let threads = pool(of: HostLimits().cores + 1)
    private static let serialThread = pool(of: 1)

    private static func pool(of count: Int) -> NIOThreadPool {
        let pool = NIOThreadPool(numberOfThreads: count)
        pool.start()
        return pool
    }

    /// Runs `work` on another thread, and then `finish` on `loop`, which must be the current one.
    static func run<Value: Sendable>(
        on loop: any EventLoop,
        serially: Bool = false,
        _ work: @escaping @Sendable () -> Value,
        then finish: @escaping (Value) -> Void
    ) {
        let pool = serially ? serialThread : threads
        pool.runIfActive(eventLoop: loop, work).assumeIsolated().whenSuccess(finish)
    }

    /// Replaces a value, and frees the old one on another thread: a million elements take 20 ms.
    static func release<Value: Sendable>(_ value: inout Value, leaving empty: Value) {
        let box = NIOLockedValueBox<Value?>(value)
        value = empty
        threads.submit { _ in box.withLockedValue { $0 = nil } }
    }
}
