// Reads a key ring from a command, for operators who keep their keys in a vault, a key service or a
// smart card instead of on the node's disk. The command prints the text of a keys file.
//
// In: the program with its arguments. Out: the ring. It must never expose the arguments or the
// output of the command, except the end of its standard error, with possible keys redacted
// (`ErrorOutput`). It must never leak a descriptor, run a shell, or wait without a limit.
//
// It kills a command that takes too long or prints too much. It polls the child every few
// milliseconds instead of waiting for signals, which belong to the whole process.

import Glibc

package enum KeyCommand {
    /// The time limit: enough for a remote vault and one retry.
    package static let limit = Duration.seconds(30)

    /// Returns the ring that the command prints. `arguments` starts with the program, which runs
    /// without a shell. Blocks the thread for at most `limit`, plus a second if the command cannot
    /// be killed.
    package static func run(
        _ arguments: [String],
        limit: Duration = KeyCommand.limit
    ) throws(KeySourceError) -> KeyRing {
        // C strings end at a zero byte, so such an argument would be truncated there.
        guard let command = arguments.first, !command.isEmpty,
            !arguments.contains(where: { $0.utf8.contains(0) })
        else { throw .noCommand }
        let text = try output(of: arguments, limit: limit)
        do {
            return try KeyRing(decoding: text)
        } catch {
            throw .unreadable(source: command, error)
        }
    }

    /// Returns the output of a command that succeeds. The first argument is a path, or a program in
    /// PATH.
    private static func output(of arguments: [String], limit: Duration) throws(KeySourceError)
        -> [UInt8]
    {
        // Each is a read end and a write end. The write ends stay open here, because `Child` does
        // not wait for the end of a stream.
        var (output, errors): ([CInt], [CInt]) = ([-1, -1], [-1, -1])
        defer { for end in output + errors where end >= 0 { close(end) } }
        let pid: pid_t
        do throws(Spawn.Failure) {
            guard pipe(&output) == 0, pipe(&errors) == 0 else { throw Spawn.Failure(code: errno) }
            for end in output + errors { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
            pid = try Spawn.inBackground(arguments, output: output[1], errorOutput: errors[1])
        } catch {
            throw .notStarted(command: arguments[0], reason: error.reason)
        }
        var child = Child(pid: pid, output: output[0], errorOutput: errors[0])
        defer { child.kill() }
        return try child.finish(arguments[0], within: limit)
    }
}

/// A running command, and its output so far.
private struct Child {
    private static let pollMilliseconds: CInt = 5
    /// How long to wait for a killed child. It ends at once, unless it runs as another user or
    /// hangs in a disk access; then it is abandoned, so that this thread does not hang with it.
    private static let killTimeout = Duration.seconds(1)

    private let pid: pid_t
    /// Standard output and standard error.
    private var streams: [pollfd]
    /// Set after `waitpid`: from then on the PID may be reused.
    private var exitStatus: CommandExitStatus?
    private var output: [UInt8] = []
    private var errorOutput = ErrorOutput()
    private var chunk = [UInt8](repeating: 0, count: 16 * 1024)

    init(pid: pid_t, output: CInt, errorOutput: CInt) {
        self.pid = pid
        streams = [output, errorOutput].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    }

    /// Waits for the child, and returns its output. `command` is its name in errors.
    mutating func finish(_ command: String, within limit: Duration) throws(KeySourceError)
        -> [UInt8]
    {
        let deadline = ContinuousClock.now + limit
        while true {
            // Reap before reading: once the child has exited, all its output is in the pipes.
            reap()
            let hasMore = receive(waiting: exitStatus == nil ? Self.pollMilliseconds : 0)
            guard output.count <= Limits.commandOutputBytesMax else {
                throw .tooMuchOutput(command: command, errorOutput: errorOutput.text)
            }
            // Does not wait for the end of the streams: a process that the command left running may
            // hold them.
            if let exitStatus, !hasMore {
                guard exitStatus != .exitCode(0) else { return output }
                throw .failed(
                    command: command,
                    exitStatus: exitStatus,
                    errorOutput: errorOutput.text
                )
            }
            guard ContinuousClock.now < deadline else {
                throw .timedOut(command: command, limit: limit, errorOutput: errorOutput.text)
            }
        }
    }

    /// Reads available output, waiting at most this long. Returns `false` if no stream was ready,
    /// and `true` if there may be more to read.
    private mutating func receive(waiting milliseconds: CInt) -> Bool {
        let count = poll(&streams, nfds_t(streams.count), milliseconds)
        // Interrupted: the caller checks the time and calls again.
        guard count >= 0 else { return true }
        for index in streams.indices where streams[index].revents != 0 {
            let length = max(0, read(streams[index].fd, &chunk, chunk.count))
            if index == 0 {
                output += chunk[..<length]
            } else {
                errorOutput.append(chunk[..<length])
            }
        }
        return count > 0
    }

    private mutating func reap() {
        if exitStatus == nil { exitStatus = CommandExitStatus(reaping: pid) }
    }

    /// Kills the child if it is running. Until it is reaped, its PID and process group id cannot be
    /// reused.
    mutating func kill() {
        guard exitStatus == nil else { return }
        Glibc.kill(-pid, SIGKILL)
        let deadline = ContinuousClock.now + Self.killTimeout
        while true {
            reap()
            guard exitStatus == nil, ContinuousClock.now < deadline else { return }
            poll(nil, 0, Self.pollMilliseconds)
        }
    }
}
