// Terminates a node after a fatal error.

import Bytes
import Glibc
import NIOConcurrencyHelpers
package import NodeBasics

/// Locked once, by the thread that ends the process.
private let ending = NIOLock()

/// Lets SIGTERM and SIGINT end a startup in the first process of a container too, for which Linux
/// ignores signals without a handler. The running node replaces these handlers.
package func endStartupOnSignals() {
    guard getpid() == 1 else { return }
    for number in [SIGTERM, SIGINT] { signal(number) { _exit(128 + $0) } }
}

/// Logs the reason in one line and ends the process without running anything else, since its memory
/// may be wrong. Earlier log lines are written first, within a time limit.
package func fatal(_ reason: FatalReason) -> Never {
    // Only the first fatal error is reported. Other failing threads block here until the process
    // exits.
    ending.lock()
    // SQLite's errors repeat the statement, which may have several lines.
    let message = reason.message.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    LogOutput.standardError.writeLast("holdfastd: \(TerminalText.line(message))")
    // If the line cannot be written, the exit code still shows the reason.
    LogOutput.standardError.flush()
    _exit(reason.exitCode)
}
