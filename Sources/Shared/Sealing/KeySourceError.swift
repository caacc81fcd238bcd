// Errors from reading keys from a file or a command. Each description says what to do next. It
// contains neither the command's arguments nor its standard output, because both may contain
// secrets: only the program's name, and the end of standard error (`ErrorOutput`).

import Glibc

/// How a command ended.
package enum CommandExitStatus: Hashable, Sendable {
    case exitCode(CInt)
    case signal(CInt)
    /// Other code in this process has reaped the child.
    case unknown

    /// Reaps a child process. Returns `nil` while it runs.
    package init?(reaping pid: CInt) {
        var status: CInt = 0
        let found = waitpid(pid, &status, WNOHANG)
        if found == pid {
            let signal = status & 0x7f
            self = signal == 0 ? .exitCode((status >> 8) & 0xff) : .signal(signal)
        } else if found < 0, errno != EINTR {
            self = .unknown
        } else {
            return nil
        }
    }

    /// The exit code that a shell would report.
    package var shellCode: CInt {
        switch self {
        case .exitCode(let code): code
        case .signal(let number): 128 + number
        case .unknown: 1
        }
    }
}

/// Why a keys file or a command provides no ring.
package enum KeySourceError: Error, Hashable, Sendable {
    // From a file.

    case missingFile(String)
    /// A directory, a pipe or, when writing, a link.
    case notAFile(String)
    case otherOwner(String, owner: UInt32)
    /// Users other than the owner or an allowed group have access.
    case openToOthers(String, mode: UInt32)
    case notReadable(String, user: UInt32)
    case closedDirectory(String, user: UInt32)
    case io(call: String, path: String, reason: String)
    /// The file, or the output of the command, is not a valid ring.
    case unreadable(source: String, KeyRingError)

    // From a command.

    /// The program is missing or empty, or an argument contains a zero byte.
    case noCommand
    case notStarted(command: String, reason: String)
    case failed(command: String, exitStatus: CommandExitStatus, errorOutput: String)
    /// The command exceeded the time limit and was killed.
    case timedOut(command: String, limit: Duration, errorOutput: String)
    /// The command printed too much and was killed.
    case tooMuchOutput(command: String, errorOutput: String)

    static func systemError(_ call: String, _ path: String) -> KeySourceError {
        .io(call: call, path: path, reason: String(cString: strerror(errno)))
    }
}

extension CommandExitStatus: CustomStringConvertible {
    package var description: String {
        switch self {
        case .exitCode(let code): "exit code \(code)"
        case .signal(let number): "signal \(number)"
        case .unknown: "an unknown exit code"
        }
    }
}

extension KeySourceError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .missingFile(let path):
            "there is no keys file \(path). Copy it from another node or from a backup: no other "
                + "keys can read the data that was sealed with them. Only for a cluster that never "
                + "held data, run: holdfast keys new \(path.shellWord)"
        case .notAFile(let path):
            "\(path) is not a regular file. Name the keys file itself."
        case .otherOwner(let path, let owner):
            "\(path) belongs to user \(owner). Run this as that user, or give the file to the user "
                + "who runs this: " + (Self.packageRemedy(path) ?? "chown USER \(path.shellWord)")
        case .openToOthers(let path, let mode):
            "\(path) is open to users other than its owner (mode \(String(mode, radix: 8))), and "
                + "everyone who has read it has the keys. Run: "
                + (Self.packageRemedy(path) ?? "chmod 600 \(path.shellWord)")
                + Self.mountedSecretHint
        case .notReadable(let path, let user):
            "\(path) cannot be read by user \(user), who runs this. Run: "
                + (Self.packageRemedy(path) ?? "chown \(user) \(path.shellWord)")
                + Self.mountedSecretHint
        case .closedDirectory(let path, let user):
            "\(path) cannot be read by user \(user), who runs this and may not enter a directory "
                + "on its path ('namei -l \(path.shellWord)' shows which). Run this as the node's "
                + "user, or give this user access to that directory."
        case .io(let call, let path, let reason):
            "\(call) of \(path) failed: \(reason). Fix the cause, and try again."
        case .unreadable(let source, let error):
            "\(source): \(error)"
        case .noCommand:
            Self.commandFailure("must be a list of arguments that starts with a program")
        case .notStarted(let command, let reason):
            Self.commandFailure("\(command) cannot be started: \(reason)")
        case .failed(let command, let exitStatus, let errorOutput):
            Self.commandFailure("\(command) ended with \(exitStatus)", errorOutput)
        case .timedOut(let command, let limit, let errorOutput):
            Self.commandFailure("\(command) did not end within \(limit)", errorOutput)
                + " It must not prompt for input: it cannot read from the terminal."
        case .tooMuchOutput(let command, let errorOutput):
            Self.commandFailure(
                "\(command) printed more than \(Limits.commandOutputBytesMax) bytes",
                errorOutput
            )
        }
    }

    /// The package's service reads its keys through its group, and must not be able to change them.
    private static func packageRemedy(_ path: String) -> String? {
        guard path.utf8.starts(with: "/etc/holdfast/".utf8), getgrnam("holdfast") != nil else {
            return nil
        }
        return "chown root:holdfast \(path.shellWord) && chmod 640 \(path.shellWord)"
    }

    private static let mountedSecretHint =
        " -- For a mounted secret, set mode 0440 and a group of the process where it is defined "
        + "(Kubernetes: 'defaultMode: 0440' and 'fsGroup')."

    private static let outputLabel = ", with the error output: "

    /// Ends a message before it quotes a keys command, whose output can have any secret.
    package static func withoutOutput(_ message: String) -> String {
        let bytes = Array(message.utf8)
        guard let label = bytes.firstRange(of: outputLabel.utf8) else { return message }
        return String(decoding: bytes[..<label.lowerBound], as: UTF8.self)
    }

    private static func commandFailure(_ failure: String, _ errorOutput: String? = nil) -> String {
        var text = "the keys command \(failure)"
        if let errorOutput {
            text +=
                errorOutput.isEmpty
                ? ", without error output" : outputLabel + errorOutput
        }
        return text + ". Run it by hand as this user: it must print the text of a keys file."
    }
}
