// Reads a key ring from commands that succeed, and from commands that fail in every way: in bounded
// time, without leaving anything behind.

import Foundation
import Glibc
import Testing

@testable import Sealing

@Suite("A keys command")
struct KeyCommandTests {
    /// The time limit for commands that end, long enough for a busy host.
    private static let timeout = Duration.seconds(60)

    private func shell(
        _ script: String,
        limit: Duration = KeyCommandTests.timeout
    ) throws(KeySourceError) -> KeyRing {
        try KeyCommand.run(["/bin/sh", "-c", script], limit: limit)
    }

    @Test("returns the ring that it prints")
    func good() throws {
        let directory = try TemporaryDirectory()
        for ring in [try testRing(1), try testRing(64)] {
            try KeyFile.write(ring, to: directory.file("keys"))
            #expect(try KeyCommand.run(["/bin/cat", directory.file("keys")]) == ring)
            // The program is found in PATH; error output is ignored if the command succeeds.
            #expect(try KeyCommand.run(["cat", directory.file("keys")]) == ring)
            #expect(try shell("echo oh >&2; cat '\(directory.file("keys"))'") == ring)
        }
    }

    @Test("that fails is reported with its exit code and the end of its error output")
    func failing() {
        // With its line end, it has exactly the length that is kept.
        let last = ". " + String(repeating: "x ", count: 95) + "x again"
        let chatter =
            "echo first >&2; printf 'y%.0s' $(seq 900) >&2; echo '\(last)' >&2; exit 1"
        let cases: [(script: String, exitStatus: CommandExitStatus, errorOutput: String)] = [
            ("exit 3", .exitCode(3), ""),
            ("echo no luck >&2; exit 255", .exitCode(255), "no luck"),
            ("echo holdfast keys 1; false", .exitCode(1), ""),
            ("kill -TERM $$", .signal(SIGTERM), ""),
            // The output of a script with tracing: a vault token, a key in base64, a UUID.
            (
                "set -x; : 'X-Vault: hvs.CAESIJ-x_9dk20sLq8' 'a/Zm9vYmFyYmF6cXV4cXV1eA=='; exit 4",
                .exitCode(4), "+ : X-Vault: hvs.... ... + exit 4"
            ),
            (
                "echo 9f8b2c1d-0000-4a5b-8c7d-1234567890ab is wrong >&2; exit 5", .exitCode(5),
                "... is wrong"
            ),
            (
                "echo '/usr/lib/vault/fetch: no /run/0123456789abcdef0/x' >&2; exit 6",
                .exitCode(6),
                "/usr/lib/vault/fetch: no /run/.../x"
            ),
            // Base64 that starts with a slash, and the control character U+009B.
            ("echo 'bad /k3Jd9sLq/Zm9vYmFyYmF6/cXV4cXV1' >&2; exit 7", .exitCode(7), "bad ..."),
            ("printf 'a\\302\\23331m \\303\\233' >&2; exit 8", .exitCode(8), "a 31m \u{db}"),
            (chatter, .exitCode(1), last),
            ("printf 'a\\033[31m b\\n\\n\\tc\\000' >&2; exit 2", .exitCode(2), "a [31m b c"),
        ]
        for (script, exitStatus, errorOutput) in cases {
            let error = KeySourceError.failed(
                command: "/bin/sh",
                exitStatus: exitStatus,
                errorOutput: errorOutput
            )
            #expect(throws: error) { _ = try shell(script) }
            #expect("\(error)".contains("\(exitStatus)"))
        }
        #expect(cases.count >= 6)
    }

    /// Runs a script that does not end, and returns its error. Repeats that with a longer limit if
    /// a busy host has not let the script print `text` in time.
    private func timeOut(_ script: String, after text: String) -> KeySourceError? {
        for limit in [200, 1_000, 5_000, 60_000].map({ Duration.milliseconds($0) }) {
            do {
                _ = try shell(script, limit: limit)
                return nil
            } catch {
                guard case .timedOut("/bin/sh", limit, let output) = error else { return nil }
                if output.contains(text) { return error }
            }
        }
        return nil
    }

    @Test("that hangs is killed with its child processes, and reported as timed out")
    func hanging() throws {
        let directory = try TemporaryDirectory()
        let (pids, ended) = (directory.file("pids"), directory.file("ended"))
        let (start, end) = ("echo $$ >> '\(pids)'; echo still here >&2", "touch '\(ended)'")
        let scripts = [
            "sleep 600 & echo $! >> '\(pids)'; \(start); wait $! && \(end)",
            // Closes its output, and keeps running.
            "\(start); exec >&- 2>&-; sleep 600 && \(end)",
            // Ignores the signals that ask it to end.
            "trap '' TERM INT HUP; \(start); sleep 600 && \(end)",
        ]
        for script in scripts {
            let error = try #require(timeOut(script, after: "still here"), "\(script)")
            #expect("\(error)".contains("must not prompt"))
            #expect(!FileManager.default.fileExists(atPath: ended), "it was not killed")
            let started = try String(contentsOfFile: pids, encoding: .utf8).split(separator: "\n")
            #expect(!started.isEmpty)
            for pid in started.compactMap({ pid_t($0) }) { #expect(isGone(pid), "\(pid) lives") }
            try FileManager.default.removeItem(atPath: pids)
        }
    }

    @Test("that prints errors without end is killed, and the end of its error output is reported")
    func complaining() {
        guard case .timedOut(_, _, let output) = timeOut("exec yes no >&2", after: "no no no")
        else {
            Issue.record("it is not reported as timed out, with its error output")
            return
        }
        #expect(output.utf8.count <= 200)
    }

    @Test("that prints too much is killed")
    func printing() {
        let error = KeySourceError.tooMuchOutput(command: "/bin/sh", errorOutput: "")
        #expect(throws: error) { _ = try shell("head -c 65537 /dev/zero") }
        #expect(throws: error) { _ = try shell("exec yes") }
        let unreadable = KeySourceError.unreadable(source: "/bin/sh", .tooLong)
        #expect(throws: unreadable) { _ = try shell("head -c 65536 /dev/zero") }
    }

    @Test("may leave a process running that still holds its output")
    func leftRunning() throws {
        let directory = try TemporaryDirectory()
        let ring = try testRing()
        try KeyFile.write(ring, to: directory.file("keys"))
        let pids = directory.file("pids")
        let script = "sleep 600 & echo $! > '\(pids)'; cat '\(directory.file("keys"))'"
        #expect(try shell(script) == ring)
        let text = try String(contentsOfFile: pids, encoding: .utf8)
        let pid = try #require(pid_t(text.trimmingCharacters(in: .newlines)))
        // The module must not kill it: the command succeeded and left it running.
        #expect(kill(pid, SIGKILL) == 0)
    }

    @Test("gets no input, no shell, this process's environment, and default signal handling")
    func surroundings() {
        #expect(throws: failure(4)) { _ = try shell("cat; exit 4") }
        #expect(throws: failure(5)) { _ = try shell("test -n \"$PATH\" && exit 5") }
        #expect(throws: KeySourceError.unreadable(source: "/bin/echo", .missingHeader)) {
            _ = try KeyCommand.run(["/bin/echo", "$(touch /never); exit 1"])
        }
        // Checks the set of ignored signals in /proc. A signal that this process ignores must not
        // be ignored in the command. The C library reserves two signals, 32 and 33, which are
        // ignored in a child.
        #expect(throws: failure(6)) {
            _ = try shell("grep -q '^SigIgn:.0000000[01][08]0000000$' /proc/self/status && exit 6")
        }
        #expect(throws: failure(7)) {
            _ = try shell("grep -q '^SigBlk:.0000000000000000$' /proc/self/status && exit 7")
        }
    }

    @Test("that is invalid or missing is reported")
    func missing() {
        for words in [[], [""], ["", "x"], ["/bin/echo", "a\0b"]] {
            #expect(throws: KeySourceError.noCommand) { _ = try KeyCommand.run(words) }
        }
        for word in ["/no/such/program", "holdfast-no-such-program", "/etc/passwd", "/"] {
            do {
                _ = try KeyCommand.run([word, "secret"])
                Issue.record("\(word) ran")
            } catch {
                guard case .notStarted(let command, _) = error else {
                    Issue.record("\(error)")
                    continue
                }
                #expect(command == word)
                #expect(!"\(error)".contains("secret"))
            }
        }
    }

    // In a separate process, because other tests open files and start processes at the same time.
    @Test("leaves no descriptor and no child behind, however it ends")
    func leftovers() async {
        await #expect(processExitsWith: .success) { try KeyCommandTests().endInEachWay() }
    }

    private func endInEachWay() throws {
        var before = 0
        for round in 0..<20 {
            #expect(throws: failure(1)) { _ = try shell("exit 1") }
            #expect(throws: KeySourceError.self) { _ = try KeyCommand.run(["/no/such/program"]) }
            #expect(throws: KeySourceError.self) { _ = try shell("sleep 600", limit: .zero) }
            // Descriptors that the process opens once are open after the first round.
            if round == 0 { before = try descriptorCount() }
        }
        #expect(try descriptorCount() == before)
        #expect(try zombieCount() == 0)
    }

    @Test("never gets its keys into an error, whatever it prints")
    func silence() throws {
        let directory = try TemporaryDirectory()
        let ring = try testRing(1)
        let path = directory.file("keys")
        try KeyFile.write(ring, to: path)
        let scripts = [
            "cat '\(path)' >&2; exit 1", "cat '\(path)' '\(path)' >&2; exit 1",
            "cat '\(path)'; exit 1", "cat '\(path)'; echo x", "cat '\(path)'; cat '\(path)'",
            "tr a-f A-F < '\(path)' >&2; exit 1",
            // The last 200 bytes begin at different positions in a key.
            "cat '\(path)' >&2; printf 'x%.0s' $(seq 150) >&2; exit 1",
            "cat '\(path)' >&2; printf 'x%.0s' $(seq 160) >&2; exit 1",
            "cat '\(path)' >&2; printf 'x%.0s' $(seq 175) >&2; exit 1",
        ]
        for script in scripts {
            do {
                _ = try shell(script)
                Issue.record("\(script) gave a ring")
            } catch {
                let said = texts(of: error)
                #expect(leaks(of: keyBytes(1), in: said).isEmpty, "\(script)")
            }
        }
    }

    private func failure(_ code: CInt) -> KeySourceError {
        .failed(command: "/bin/sh", exitStatus: .exitCode(code), errorOutput: "")
    }

    private func descriptorCount() throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count
    }

    /// The number of this process's children that have ended and were not reaped.
    private func zombieCount() throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: "/proc").count { name in
            pid_t(name) != nil && isZombie("/proc/\(name)/stat", of: getpid())
        }
    }

    /// Parses "pid (name) state parent ...". A process that no longer exists is no zombie.
    private func isZombie(_ path: String, of parent: pid_t?) -> Bool {
        guard let status = try? String(contentsOfFile: path, encoding: .utf8),
            let fields = status.split(separator: ")").last?.split(separator: " "),
            fields.count >= 2
        else { return false }
        return fields[0] == "Z" && (parent == nil || pid_t(fields[1]) == parent)
    }

    /// Whether the process has ended. It is not a child of this process, and the process that
    /// inherits it may reap it late, so a zombie counts as ended.
    private func isGone(_ pid: pid_t) -> Bool {
        for _ in 0..<20_000 {
            if kill(pid, 0) != 0, errno == ESRCH { return true }
            if isZombie("/proc/\(pid)/stat", of: nil) { return true }
            // The kernel needs some time to end a killed process.
            poll(nil, 0, 5)
        }
        return false
    }
}
