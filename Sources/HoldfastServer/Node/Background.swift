// Runs work that would take too long for an event loop on a shared pool of threads.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

enum Background {
    /// Runs `work` on another thread, and then `finish` on `loop`, which must be the current one.
    static func run<Value: Sendable>(
        on loop: any EventLoop,
        _ work: @escaping @Sendable () -> Value,
        then finish: @escaping (Value) -> Void
    ) {
        NIOThreadPool.singleton.runIfActive(eventLoop: loop, work).assumeIsolated()
            .whenSuccess(finish)
    }

    /// Replaces a value, and frees the old one on another thread: a million elements take 20 ms.
    static func release<Value: Sendable>(_ value: inout Value, leaving empty: Value) {
        let box = NIOLockedValueBox<Value?>(value)
        value = empty
        NIOThreadPool.singleton.submit { _ in box.withLockedValue { $0 = nil } }
    }
}
