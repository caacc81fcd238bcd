// Ends a command with a message and one of the exit codes that `holdfast --help` lists.

import Glibc
import NodeBasics

struct CommandFailure: Error {
    /// For a check whose output has the reason.
    static let negative = CommandFailure("")

    private let message: String
    private var code: Int32 = 1

    /// The cluster has refused, or a check has failed.
    init(_ message: String) { self.message = message }

    init(_ reason: FatalReason) { (message, code) = (reason.message, reason.exitCode) }

    init(unfinished message: String) { (self.message, code) = (message, 75) }

    func exit() -> Never {
        if !message.isEmpty { reportError(message) }
        Glibc.exit(code)
    }
}
