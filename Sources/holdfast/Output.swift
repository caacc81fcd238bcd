// Prints the tool's output with control characters escaped, so that untrusted text cannot control
// the operator's terminal. Only progress displays, screen clearing, `session events` and the hashes
// of `audit follow` bypass this file. They print untrusted text only as JSON, which is escaped too.

import Bytes
import Glibc
import HoldfastAdmin
import LogStore

/// Prints lines to standard output.
func printOutput(_ lines: [String]) { for line in lines { Swift.print(TerminalText.line(line)) } }

func printOutput(_ line: String) { printOutput([line]) }

/// Prints an error or a notice to standard error.
func reportError(_ text: String) {
    let line = Array("holdfast: \(TerminalText.line(text))\n".utf8)
    // If standard error is closed, the error cannot be reported.
    _ = line.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
}

/// Prints the reason and ends the process with its exit code.
func fail(_ reason: FatalReason) -> Never {
    reportError(reason.message)
    exit(reason.exitCode)
}

/// Returns whether the program that reads the output, such as `head`, has ended.
func isOutputClosed() -> Bool {
    var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
    return poll(&output, 1, 0) > 0 && output.revents & Int16(POLLERR | POLLNVAL) != 0
}

extension String {
    /// Pads the text to a column of `width`, with at least one trailing space.
    func padded(_ width: Int) -> String {
        self + String(repeating: " ", count: max(1, width - count))
    }

    /// The text as a JSON string.
    var quoted: String { JSON.quote(self) }
}
