// Writes log lines to standard error on a dedicated thread, so that a stalled reader cannot block a
// request or a Raft tick. Any thread may queue a line. If the queue is full, lines are dropped, and
// their number is logged later.
//
// Only `flush` waits for the output, by default for at most `Limits.logFlushTimeout`.

import Glibc
import LogStore
package import Logging
import NIOConcurrencyHelpers
import NIOPosix
import NodeBasics
import RaftCore
import Synchronization

package final class LogOutput: TextOutputStream, Sendable {
    /// The process's standard error. Its first use starts the thread.
    package static let standardError = LogOutput(StandardError.takeOver())

    private struct State {
        var queue: LogQueue
        /// Whether `work` is running or scheduled.
        var isRunning = false
        /// The total numbers of lines queued and of lines processed.
        var queued: UInt64 = 0
        var processed: UInt64 = 0
    }

    private let file: CInt
    private let pool = NIOThreadPool(numberOfThreads: 1)
    private let state: NIOLockedValueBox<State>
    /// Lines that are missing in the output and not reported yet. Used on the thread only.
    private let dropped = NIOLockedValueBox(0)

    /// Creates an output for a file descriptor, which may be blocking.
    init(_ file: CInt, bytesMax: Int = Limits.logBytesMax) {
        self.file = file
        state = NIOLockedValueBox(State(queue: LogQueue(bytesMax: bytesMax)))
        pool.start()
        pool.submit { _ in
            // If the reader is gone, `write` must fail instead of killing the process.
            var signals = sigset_t()
            sigemptyset(&signals)
            sigaddset(&signals, SIGPIPE)
            pthread_sigmask(SIG_BLOCK, &signals, nil)
        }
    }

    /// Makes every `Logger` log to standard error, in the format of swift-log, and `fatal` too.
    package static func bootstrap(_ level: Logger.Level) {
        self.level = level
        LoggingSystem.bootstrap {
            Handler(base: StreamLogHandler(label: $0, stream: standardError))
        }
        logFatalErrors {
            standardError.writeLast($0)
            // If the line cannot be written, the exit code still shows the reason.
            standardError.flush()
        }
    }

    /// The lowest level of all loggers, also of those that exist already.
    static var level: Logger.Level {
        get { levels[levelIndex.load(ordering: .relaxed)] }
        set { levelIndex.store(levels.firstIndex(of: newValue) ?? 0, ordering: .relaxed) }
    }

    private static let levels = Logger.Level.allCases
    private static let levelIndex = Atomic(0)

    private struct Handler: LogHandler {
        var base: StreamLogHandler
        /// The level of a logger that does not follow `LogOutput.level`.
        var ownLevel: Logger.Level?

        var logLevel: Logger.Level {
            get { ownLevel ?? LogOutput.level }
            set { ownLevel = newValue }
        }

        var metadata: Logger.Metadata {
            get { base.metadata }
            set { base.metadata = newValue }
        }

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { base[metadataKey: key] }
            set { base[metadataKey: key] = newValue }
        }

        func log(event: LogEvent) {
            base.log(event: event)
            let now = NodeContext.unixSeconds
            RecentWarnings.process.withLockedValue {
                $0.add("\(event.message)", event.level, event.metadata ?? [:], at: now)
            }
        }
    }

    /// Queues one line. Drops it if the queue is full.
    package func write(_ line: String) { enqueue { $0.queue.add(line) } }

    /// Queues the exit reason, even if the queue is full.
    func writeLast(_ line: String) { enqueue { $0.queue.add(line, mustFit: true) } }

    /// Waits until all lines that are queued now are written. Returns `false` if that takes longer
    /// than `timeout` nanoseconds.
    @discardableResult
    package func flush(within timeout: UInt64 = Limits.logFlushTimeout) -> Bool {
        let end = MonotonicClock.now().advanced(by: timeout)
        let last = state.withLockedValue(\.queued)
        while state.withLockedValue({ $0.processed < last }) {
            guard MonotonicClock.now() < end else { return false }
            // Poll: timed waits on condition variables use the wall clock, which may be set back.
            usleep(500)
        }
        return true
    }

    private func enqueue(_ change: (inout State) -> Void) {
        let mustStart = state.withLockedValue { state in
            change(&state)
            state.queued += 1
            return !exchange(&state.isRunning, with: true)
        }
        if mustStart { pool.submit { _ in self.work() } }
    }

    // MARK: On the thread

    private func work() {
        while true {
            let (items, last) = state.withLockedValue { state in
                let items = state.queue.takeAll()
                state.isRunning = !items.isEmpty
                return (items, state.queued)
            }
            guard !items.isEmpty else { return }
            for item in items { write(item) }
            reportDropped()
            state.withLockedValue { $0.processed = last }
        }
    }

    private func write(_ item: LogQueue.Item) {
        switch item {
        case .line(let line):
            reportDropped()
            if !writeNow(line) { dropped.withLockedValue { $0 += 1 } }
        case .dropped(let count): dropped.withLockedValue { $0 += count }
        }
    }

    private func reportDropped() {
        let count = dropped.withLockedValue(\.self)
        guard count > 0, writeNow(Self.report(dropped: count)) else { return }
        dropped.withLockedValue { $0 = 0 }
    }

    /// Formats the report like any other log line.
    private static func report(dropped count: Int) -> String {
        let text = StringSink()
        Logger(label: "holdfastd") { StreamLogHandler(label: $0, stream: text) }.warning(
            "log lines were dropped: standard error was read too slowly, or could not be written",
            metadata: ["lines": "\(count)"]
        )
        return text.value.withLockedValue(\.self)
    }

    private final class StringSink: TextOutputStream, Sendable {
        let value = NIOLockedValueBox("")
        func write(_ text: String) { value.withLockedValue { $0 += text } }
    }

    /// Returns `false` if the line was not written completely.
    private func writeNow(_ line: String) -> Bool {
        writeAll(Array(line.utf8)[...], to: file) == 0
    }
}

/// The process's standard error, to which the Swift runtime and the C library also write their
/// crash messages.
private enum StandardError {
    /// Returns a duplicate of standard error for the log thread, which may block. If standard error
    /// is a pipe, reopens descriptor 2 as non-blocking, so that a crashing process cannot hang on a
    /// full pipe. A pipe owned by another user cannot be reopened and is left unchanged.
    static func takeOver() -> CInt {
        let file = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3)
        guard FileStatus(descriptor: STDERR_FILENO)?.isPipe == true else { return file }
        let path = "/proc/self/fd/\(STDERR_FILENO)"
        let unblocked = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
        guard unblocked >= 0 else { return file }
        dup2(unblocked, STDERR_FILENO)
        close(unblocked)
        return file
    }
}
