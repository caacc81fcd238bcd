// Runs a reactor's large changes of subscriptions on another thread, one at a time. Each takes the
// lock of the subscribers thousands of times, and an unbroken series would keep it from the turns.

import NIOCore

/// A connection runs one change at a time, so the limit on clients bounds this queue.
final class TopicChanges {
    private var waiting = CircularBuffer<() -> Void>()
    private var isRunning = false

    /// The end of all of a client's subscriptions goes first, because it frees memory.
    func run<Value: Sendable>(
        on loop: any EventLoop,
        isEnd: Bool,
        _ work: @escaping @Sendable () -> Value,
        then finish: @escaping (Value) -> Void
    ) {
        let start = { [self] in
            Background.run(on: loop, work) { [self] value in
                finish(value)
                startNext()
            }
        }
        if isEnd { waiting.prepend(start) } else { waiting.append(start) }
        if !isRunning { startNext() }
    }

    private func startNext() {
        isRunning = !waiting.isEmpty
        waiting.popFirst()?()
    }
}
