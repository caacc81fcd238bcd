// Ends a command with a message and one of the exit codes that `holdfast --help` lists.

import Bytes
import Glibc
import HoldfastAdmin
import NodeBasics

struct CommandFailure: Error {
    /// For a check whose output has the reason.
    static let negative = CommandFailure("")

    private let message: String
    private var code: Int32 = 1

    /// By default, the cluster has refused, or a check has failed.
    init(_ message: String, code: Int32 = 1) { (self.message, self.code) = (message, code) }

    init(_ reason: FatalReason, after start: String = "") {
        (message, code) = (start + reason.message, reason.exitCode)
    }

    init(from failure: AdminFailure) {
        if case .refused(let text) = failure {
            self.init(text)
        } else {
            self.init(FatalReason.unavailable("\(failure)"))
        }
    }

    init(unfinished message: String) { (self.message, code) = (message, 75) }

    /// Prints the message, and returns the exit code.
    func report() -> Int32 {
        if !message.isEmpty { reportError(message) }
        printJSON()
        return code
    }

    /// Prints the failure of an `import` or `export` with `--json`. The parser may have failed.
    func printJSON() {
        let arguments = CommandLine.arguments.dropFirst()
        guard ["import", "export"].contains(arguments.first), arguments.contains("--json"),
            !message.isEmpty, code != 0
        else { return }
        let json: JSON = ["error": .text(message), "exitCode": .number(code)]
        _ = writeOutput(TerminalText.line(json.encoded) + "\n")
    }

    func exit() -> Never { Glibc.exit(report()) }
}
