// Runs a command, collects its output up to a limit, and kills it if it takes too long or prints
// too much.
//
// In: the program with its arguments, and a time limit. Out: how it ended, and what it printed. It
// must never leak a descriptor, run a shell, or wait without a limit. It leaves the command running
// only if it cannot be killed. It blocks its thread and polls the child every few milliseconds
// instead of waiting for signals, which belong to the whole process.

import Glibc

/// The result of a command.
struct CommandResult {
    enum Outcome {
        case ended(CommandExitStatus)
        case timedOut
        case tooMuchOutput
    }

    var outcome: Outcome
    var output: [UInt8]
    var errorOutput: String
}

enum CommandRun {
    /// Runs a command. The first argument is a path, or a program in PATH.
    static func run(
        _ arguments: [String],
        limit: Duration
    ) throws(KeySourceError) -> CommandResult {
        var output = try PipeEnds(for: arguments[0])
        defer { output.close() }
        var errorOutput = try PipeEnds(for: arguments[0])
        defer { errorOutput.close() }
        let pid: pid_t
        do {
            pid = try Spawn.inBackground(
                arguments,
                output: output.writeEnd,
                errorOutput: errorOutput.writeEnd
            )
        } catch {
            throw .notStarted(command: arguments[0], reason: error.reason)
        }
        // Close the parent's write ends; otherwise the pipes would never reach end of file.
        output.closeWriteEnd()
        errorOutput.closeWriteEnd()
        var child = Child(pid: pid, output: output.readEnd, errorOutput: errorOutput.readEnd)
        return child.watch(until: .now + limit)
    }
}

/// The two ends of a pipe, closed in child processes unless passed on. -1 when closed.
private struct PipeEnds {
    private(set) var readEnd: CInt
    private(set) var writeEnd: CInt

    init(for command: String) throws(KeySourceError) {
        var ends: [CInt] = [-1, -1]
        guard pipe(&ends) == 0 else {
            throw .notStarted(command: command, reason: String(cString: strerror(errno)))
        }
        // Opening and setting the flag are two steps (Swift does not see pipe2): a process that
        // another thread starts in between holds these ends too. So `Child` does not rely on the
        // end of file.
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        readEnd = ends[0]
        writeEnd = ends[1]
    }

    mutating func closeWriteEnd() {
        if writeEnd >= 0 { Glibc.close(writeEnd) }
        writeEnd = -1
    }

    mutating func close() {
        closeWriteEnd()
        if readEnd >= 0 { Glibc.close(readEnd) }
        readEnd = -1
    }
}

/// A running command, and its output so far.
private struct Child {
    /// The polling interval.
    private static let pollMilliseconds: CInt = 5
    /// How long to wait for a killed child. It ends at once, unless it runs as another user or
    /// hangs in a disk access; then it is abandoned, so that this thread does not hang with it.
    private static let killTimeout = Duration.seconds(1)

    private let pid: pid_t
    /// Standard output and standard error; -1, which `poll` skips, after the end of a stream.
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

    /// Returns when the child has ended or was killed.
    mutating func watch(until deadline: ContinuousClock.Instant) -> CommandResult {
        let outcome = outcome(until: deadline)
        kill()
        return CommandResult(outcome: outcome, output: output, errorOutput: errorOutput.text)
    }

    private mutating func outcome(
        until deadline: ContinuousClock.Instant
    ) -> CommandResult.Outcome {
        while true {
            // Reap before reading: once the child has exited, all its output is in the pipes.
            reap()
            let hasMore = receive(waiting: exitStatus == nil ? Self.pollMilliseconds : 0)
            if output.count > Limits.commandOutputBytesMax { return .tooMuchOutput }
            // Does not wait for the end of the streams: a process that the command left running may
            // hold them.
            if let exitStatus, !hasMore { return .ended(exitStatus) }
            if ContinuousClock.now >= deadline { return .timedOut }
        }
    }

    /// Reads available output, waiting at most this long. Returns `false` if no stream was ready,
    /// and `true` if there may be more to read.
    private mutating func receive(waiting milliseconds: CInt) -> Bool {
        let count = poll(&streams, nfds_t(streams.count), milliseconds)
        // Interrupted: the caller checks the time and calls again.
        guard count >= 0 else { return true }
        for index in streams.indices where streams[index].revents != 0 {
            let bytes = read(streams[index].fd, &chunk, chunk.count)
            if bytes > 0 {
                appendOutput(chunk[..<bytes], from: index)
            } else if bytes == 0 || errno != EINTR {
                streams[index].fd = -1
            }
        }
        return count > 0
    }

    /// Keeps what the child has printed: stream 0 is standard output, the other standard error.
    private mutating func appendOutput(_ bytes: ArraySlice<UInt8>, from index: Int) {
        if index == 0 {
            output += bytes
        } else {
            errorOutput.append(bytes)
        }
    }

    /// Checks whether the child has ended, and reaps it.
    private mutating func reap() {
        if exitStatus == nil { exitStatus = CommandExitStatus(reaping: pid) }
    }

    /// Kills the child if it is running. Until it is reaped, its PID and process group id cannot be
    /// reused.
    private mutating func kill() {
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
