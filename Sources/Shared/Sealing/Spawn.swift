// Starts child processes, without a shell and with default signal handling. The first argument is a
// path, or a program in PATH. The caller must reap the child.

import FoundationEssentials
import Glibc

package enum Spawn {
    package struct Failure: Error {
        package let code: CInt
        package var reason: String { String(cString: strerror(code)) }
    }

    /// Starts a child in its own process group: it gets no signals from the terminal, and its
    /// children can be killed with it. Without `input` it reads nothing.
    package static func inBackground(
        _ arguments: [String],
        input: CInt? = nil,
        output: CInt,
        errorOutput: CInt
    ) throws(Failure) -> CInt {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        let codes = [
            input.map { posix_spawn_file_actions_adddup2(&actions, $0, STDIN_FILENO) }
                ?? posix_spawn_file_actions_addopen(
                    &actions,
                    STDIN_FILENO,
                    "/dev/null",
                    O_RDONLY,
                    0
                ),
            posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO),
            posix_spawn_file_actions_adddup2(&actions, errorOutput, STDERR_FILENO),
        ]
        for code in codes where code != 0 { throw Failure(code: code) }
        return try start(arguments, &actions, flags: POSIX_SPAWN_SETPGROUP, environment: [:])
    }

    /// Starts a child that shares this process's terminal, with additions to the environment.
    package static func inForeground(
        _ arguments: [String],
        environment: [String: String]
    ) throws(Failure) -> CInt {
        try start(arguments, nil, flags: 0, environment: environment)
    }

    private static func start(
        _ arguments: [String],
        _ actions: UnsafePointer<posix_spawn_file_actions_t>?,
        flags: CInt,
        environment additions: [String: String]
    ) throws(Failure) -> pid_t {
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigfillset(&signals)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        let allFlags = flags | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK
        posix_spawnattr_setflags(&attributes, Int16(allFlags))

        // Uses Foundation, because Swift 6 does not allow access to C's `environ`.
        let environment = ProcessInfo.processInfo.environment.merging(additions) { $1 }
        let argv = arguments.map { strdup($0) } + [nil]
        let variables = environment.map { strdup("\($0)=\($1)") } + [nil]
        defer { for text in argv + variables { free(text) } }

        var pid: pid_t = 0
        let code = posix_spawnp(&pid, arguments[0], actions, &attributes, argv, variables)
        guard code == 0 else { throw Failure(code: code) }
        return pid
    }
}
