// Ends a command with a message and one of the exit codes that `holdfast --help` lists.

import Glibc
import HoldfastAdmin
import NodeBasics

struct CommandFailure: Error {
    /// For a check whose output has the reason.
    static let negative = CommandFailure("")

    private let message: String
    private var code: Int32 = 1

    /// The cluster has refused, or a check has failed.
    init(_ message: String) { self.message = message }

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
        return code
    }

    func exit() -> Never { Glibc.exit(report()) }
}
