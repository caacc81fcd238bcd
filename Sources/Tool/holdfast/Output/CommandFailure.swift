// Ends a command with a message and one of the exit codes that `holdfast --help` lists.

import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import LogStore
import NodeBasics
import Sealing

struct CommandFailure: Error {
    /// For a check whose output has the reason.
    static let negative = CommandFailure("")

    private let message: String
    private let code: Int32

    /// By default, the cluster has refused, or a check has failed.
    init(_ message: String, code: Int32 = 1) { (self.message, self.code) = (message, code) }

    init(_ reason: FatalReason, after start: String = "") {
        (message, code) = (start + reason.message, reason.exitCode)
    }

    /// Chooses the exit code for an error of a command. Returns `nil` for those of the parser.
    init?(from error: any Error) {
        switch error {
        case let failure as CommandFailure: self = failure
        case let reason as FatalReason: self.init(reason)
        case let error as LogStoreError: self.init(FatalReason(error))
        case AdminFailure.refused, is KeyRingError: self.init("\(error)")
        case is AdminFailure, is ProbeError: self.init(.unavailable("\(error)"))
        case is ConfigurationError, is KeySourceError: self.init(.configuration("\(error)"))
        default: return nil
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
