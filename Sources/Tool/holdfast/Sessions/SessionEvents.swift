// Implements `holdfast session events`: prints session events, one per line. With a cursor file it
// continues where it stopped. The cursor must never be ahead of the output, even after a power
// failure.

import ArgumentParser
import Bytes
import Glibc
import HoldfastAdmin
import HoldfastClient
import LogStore
import NodeBasics
import TextFiles

struct SessionEventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Prints session events, one JSON object per line.",
        discussion: """
            Runs until it is stopped or the program that reads its output ends, and waits while \
            the cluster does not answer. With --once it prints the events so far and exits; it \
            then needs --all or --cursor. --cursor FILE stores the position and continues there: \
            no event is lost between two runs, but the last ones may be repeated after a crash.

            After a failure it reads the configuration, keys, authorities and password file again. \
            It reports an outage once a minute, and exits if its login or the nodes' certificates \
            stay refused, or if the file of its output was deleted.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 69 the cluster could not be \
            reached, 74 the output cannot be written, or the cursor cannot be read or written, 78 \
            an error in the configuration.
            """
    )

    @OptionGroup var options: SessionOptionsGroup

    @Option(help: "A file that stores the position between two runs.", completion: .file())
    var cursor: String?

    @Flag(help: "Start with the oldest event that is kept. Earlier ones are not reported as lost.")
    var all = false

    @Flag(help: "Print the events so far, and exit.")
    var once = false

    func validate() throws {
        guard !once || all || cursor != nil else {
            throw ValidationError(
                "--once needs --all or --cursor: without them it starts at the newest event and "
                    + "prints nothing"
            )
        }
    }

    func run() async throws {
        var position = try savedCursor() ?? (all ? EventCursor.start : .now)
        // With `--once`: the position after the newest event of each group.
        var end: String?
        // A temporary file may have had no name from the start.
        let wasOutputDeleted = isOutputDeleted
        try await options.follow(isOnce: once, isCancelled: isOutputClosed) { client in
            if once, end == nil {
                end = try await client.sessions.eventPage(after: .now, limit: 1).cursor.rawValue
            }
            let page = try await client.sessions.eventPage(after: position, limit: Self.pageSize)
            if page.lostGroups > 0 {
                reportError(
                    "events of \(page.lostGroups) groups were lost: the cluster no longer has them"
                )
            }
            try write(page.events.map { $0.report.json.encoded + "\n" }.joined())
            guard wasOutputDeleted || !isOutputDeleted else {
                throw FatalReason.disk(
                    "the file of the output was deleted; start again with a new one"
                )
            }
            if page.cursor != position { try save(page.cursor) }
            position = page.cursor
            // The server does not push events, so this polls it.
            if page.events.isEmpty, !once { try await Task.sleep(for: .milliseconds(500)) }
            return end.map {
                !page.events.isEmpty && !EventProgress.hasReached($0, at: position.rawValue)
            } ?? true
        }
    }

    /// The most events that a request returns for each group.
    private static let pageSize = 1_000

    /// Whether standard output is a file without a name, as after logrotate has compressed it.
    private var isOutputDeleted: Bool {
        var status = stat()
        return fstat(STDOUT_FILENO, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
            && status.st_nlink == 0
    }

    /// Writes to standard output. Unlike `print` it reports errors.
    private func write(_ text: String) throws {
        guard !text.isEmpty else { return }
        do {
            try DurableFile.append(Array(text.utf8), to: STDOUT_FILENO, named: "the output")
        } catch {
            // A reader that closes the pipe, such as `head`, is not an error.
            if isOutputClosed() { throw ExitCode.success }
            throw FatalReason.disk("\(error)")
        }
    }

    private func savedCursor() throws -> EventCursor? {
        guard let cursor, access(cursor, F_OK) == 0 else { return nil }
        do {
            let text = try FileText.read(cursor, bytesMax: 1024 * 1024)
            return EventCursor(rawValue: text.trimmedLines.first { !$0.isEmpty } ?? "")
        } catch {
            throw FatalReason.disk("\(cursor) cannot be read: \(error.reason)")
        }
    }

    private func save(_ position: EventCursor) throws {
        guard let cursor else { return }
        do {
            try DurableFile.replace(cursor, with: Array((position.rawValue + "\n").utf8))
        } catch {
            throw FatalReason.disk("\(error)")
        }
    }
}

extension SessionEvent {
    var report: Report {
        var rows: [(name: String, value: Report.Value)] = [
            ("id", .text(id)), ("kind", .text(kind.rawValue)), ("at", .time(at)),
            ("handle", .text(handle.rawValue)), ("subject", .text(subject)),
        ]
        for (name, text) in [("reason", reason), ("by", by), ("ip", ip)] where !text.isEmpty {
            rows.append((name, .text(text)))
        }
        if let successor { rows.append(("successor", .text(successor.rawValue))) }
        if let incident {
            rows += [
                ("other-ip", .text(incident.otherIP)), ("device", .text(incident.device)),
                ("outcome", .text(incident.hasEnded ? "ended" : "reported")),
                ("summary", .text(incident.summary)),
            ]
        }
        return Report(rows)
    }
}
