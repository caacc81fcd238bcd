// Runs a reactor's large changes of subscriptions, one at a time. Each takes the lock of the
// subscribers thousands of times, and an unbroken series would keep it from the turns.

import NIOCore

/// The limit on clients bounds both queues: a connection has one change at a time, which goes when
/// it closes, and while this `isBehind`, new connections cannot cause further ends.
final class TopicChanges {
    /// Starts work on another thread, and calls its argument in the event loop when that is done.
    typealias Job = (_ done: @escaping () -> Void) -> Void

    private var changes: [(connection: UInt64, job: Job)] = []
    private var ends = CircularBuffer<Job>()
    private var isRunning = false

    /// Whether a client that wants many subscriptions must wait here, even with small commands.
    /// Otherwise the ends of such clients could overtake a change for ever.
    var isBehind: Bool { ends.count >= (changes.isEmpty ? Limits.waitingTopicEndsMax : 1) }

    func change(for connection: UInt64, _ job: @escaping Job) {
        changes.append((connection, job))
        if !isRunning { startNext() }
    }

    /// The end of all of a client's subscriptions goes first, because it frees memory.
    func end(_ job: @escaping Job) {
        ends.append(job)
        if !isRunning { startNext() }
    }

    func dropChange(of connection: UInt64) {
        guard let index = changes.firstIndex(where: { $0.connection == connection }) else { return }
        changes.remove(at: index)
    }

    private func startNext() {
        let job = ends.popFirst() ?? (changes.isEmpty ? nil : changes.removeFirst().job)
        isRunning = job != nil
        job?(startNext)
    }
}
