// Terminates a node after a fatal error.

import Bytes
import Glibc
import Synchronization

/// Writes the last line. The thread that ends the process keeps the lock.
private let lastLineWriter = Mutex<@Sendable (String) -> Void>({
    _ = writeAll(Array(($0 + "\n").utf8)[...], to: STDERR_FILENO)
})

/// Makes `fatal` pass its line to `write` instead of standard error.
package func logFatalErrors(with write: @escaping @Sendable (String) -> Void) {
    lastLineWriter.withLock { $0 = write }
}

/// Lets SIGTERM and SIGINT end a startup in the first process of a container too, for which Linux
/// ignores signals without a handler. The running node replaces these handlers.
package func endStartupOnSignals() {
    guard getpid() == 1 else { return }
    for number in [SIGTERM, SIGINT] { signal(number) { _exit(128 + $0) } }
}

/// Logs the reason in one line and ends the process without running anything else, since its memory
/// may be wrong. Earlier log lines are written first, within a time limit.
package func fatal(_ reason: FatalReason) -> Never {
    // SQLite's errors repeat the statement, which may have several lines.
    let message = reason.message.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    // Only the first fatal error is reported. Other failing threads block here until the process
    // exits.
    lastLineWriter.withLock { write -> Never in
        write("holdfastd: \(TerminalText.line(message))")
        _exit(reason.exitCode)
    }
}
