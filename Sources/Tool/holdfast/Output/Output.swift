// Prints the tool's output with control characters escaped, so that untrusted text cannot control
// the operator's terminal. Only progress displays, `session events` and the hashes of
// `audit follow` bypass this file. They print untrusted text only as JSON, which is escaped too.

import Bytes
import Glibc
import NodeBasics

/// Prints lines to standard output. If that fails, ends the process with exit code 74. A reader
/// that closes the pipe, such as `head`, is not an error, unless the lines cannot be printed again:
/// `adviceIfLost` marks such lines, and tells the operator what to do.
func printOutput(_ lines: [String], adviceIfLost: String? = nil) {
    let code = writeOutput(lines.map { TerminalText.line($0) + "\n" }.joined())
    guard code != 0, code != EPIPE || adviceIfLost != nil else { return }
    let advice =
        adviceIfLost ?? "if the command makes a change, check its effect before you run it again"
    fail(.disk("standard output cannot be written: \(String(cString: strerror(code))); \(advice)"))
}

func printOutput(_ line: String) { printOutput([line]) }

func printOutput(json: JSON) { printOutput(json.encoded) }

/// Prints a result as JSON if the user has asked for that, and otherwise as a line of text.
func printOutput(_ json: JSON, if isJSON: Bool, else line: String) {
    printOutput(isJSON ? json.encoded : line)
}

/// Clears the terminal. The next `printOutput` reports a terminal that cannot be written.
func clearScreen() { _ = writeOutput("\u{1b}[H\u{1b}[2J") }

/// Writes to standard output without buffering. Returns 0, or the `errno` of the failure.
func writeOutput(_ text: String) -> CInt {
    clearProgress()
    // Otherwise a closed pipe would kill the process.
    signal(SIGPIPE, SIG_IGN)
    return writeAll(Array(text.utf8)[...], to: STDOUT_FILENO)
}

/// Prints an error or a notice to standard error.
func reportError(_ text: String) { printToStandardError(["holdfast: \(text)"]) }

func reportWarnings(_ texts: [String]) { for text in texts { reportError("warning: \(text)") } }

/// Prints lines to standard error, as when standard output carries a backup.
func printToStandardError(_ lines: [String]) {
    clearProgress()
    writeToStandardError(lines.map { TerminalText.line($0) + "\n" }.joined())
}

/// Writes trusted text as it is. If standard error is closed, that cannot be reported.
func writeToStandardError(_ text: String) { _ = writeAll(Array(text.utf8)[...], to: STDERR_FILENO) }

/// Prints the reason and ends the process with its exit code.
func fail(_ reason: FatalReason) -> Never { CommandFailure(reason).exit() }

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
}

/// Returns the lines of a table. A row may be short; its last cell widens no column.
func columns(_ rows: [[String]]) -> [String] {
    func width(_ column: Int) -> Int {
        rows.reduce(0) { column + 1 < $1.count ? max($0, $1[column].count + 2) : $0 }
    }
    let widths = (0..<(rows.map(\.count).max() ?? 0)).map(width)
    return rows.map { zip($0.dropLast(), widths).map { $0.padded($1) }.joined() + ($0.last ?? "") }
}
