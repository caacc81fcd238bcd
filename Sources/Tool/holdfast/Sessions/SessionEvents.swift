// Implements `holdfast session events`: prints session events, one per line. With a cursor file it
// continues where it stopped. The cursor must never be ahead of the output, even after a power
// failure.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import HoldfastClient
import LogStore
import NodeBasics
import Sealing
import TextFiles

struct SessionEventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Prints session events, one JSON object per line.",
        discussion: """
            Runs until it is stopped or the program that reads its output ends, and waits while \
            the cluster does not answer. With --once it prints the events so far and exits; it \
            then needs --all or --cursor. --cursor FILE stores the position and continues there: \
            no event is lost between two runs, but the last ones may be repeated after a crash. \
            With --handles it prints the list for 'holdfast restore --revoked'; a line 'lost' in \
            it means that the cluster dropped events before they were read, and \
            comments '# complete until TIME' say how far it is known to be complete.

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

    @Flag(help: "Print only the handles of ended ids, and how they ended.")
    var handles = false

    func validate() throws {
        guard !handles || options.application == nil else {
            throw ValidationError("--handles covers all applications; leave --app out")
        }
        guard !once || all || cursor != nil else {
            throw ValidationError(
                "--once needs --all or --cursor: without them it starts at the newest event and "
                    + "prints nothing"
            )
        }
    }

    func run() async throws {
        var (position, handleCount) = try savedCursor() ?? (all ? EventCursor.start : .now, 0)
        // Below this size the output has no header: it is new, or was emptied, as by logrotate.
        var outputBytesMin = Int.max
        var marks = CompletenessMarks()
        var nextReport = ContinuousClock.now
        // With `--once`: the position after the newest event of each group, and its time.
        var end: (cursor: String, time: CreationTime)?
        // A temporary file may have had no name from the start.
        let wasOutputDeleted = isOutputDeleted
        try await options.follow(
            isOnce: once,
            spansApplications: handles,
            isCancelled: isOutputClosed
        ) { client in
            let requestTime = CreationTime.now
            if once, end == nil {
                let newest = try await client.sessions.eventPage(after: .now, limit: 1)
                end = (newest.cursor.rawValue, requestTime)
            }
            let page = try await self.page(after: position, limit: Self.pageSize, client)
            // The leading newline ends a partial line that a killed run may have left. After a
            // loss, the events may be those of another cluster.
            let outputBytes = outputFile?.st_size
            var text = ""
            if handles, outputBytes ?? 0 < outputBytesMin || page.lostGroups > 0 {
                text = "\n" + (try await header(position, page, client))
                text += EndedSessions.countComment(handleCount) + "\n"
            }
            var lines = self.lines(of: page)
            // No group has more events if none can have filled its page.
            let isCaughtUp = page.events.count < Self.pageSize
            let hasReachedEnd =
                end.map { EventProgress.hasReached($0.cursor, at: page.cursor.rawValue) } == true
            let isLast = once && (hasReachedEnd || page.events.isEmpty)
            let mark =
                once
                ? (isLast ? end?.time : nil)
                : marks.next(at: requestTime, isCaughtUp: isCaughtUp, hasLines: !lines.isEmpty)
            if handles, let mark { lines.append(EndedSessions.completenessComment(until: mark)) }
            text += lines.map { $0 + "\n" }.joined()
            try write(text)
            outputBytesMin = outputBytes.map { $0 + text.utf8.count } ?? 0
            handleCount &+= page.events.count(where: \.endsID)
            guard wasOutputDeleted || !isOutputDeleted else {
                throw CommandFailure(
                    .disk("the file of the output was deleted; start again with a new one")
                )
            }
            if page.cursor != position { try save(page.cursor, handleCount) }
            position = page.cursor
            if handles, cursor != nil, mark != nil, nextReport <= .now {
                await reportCurrentList(to: client)
                nextReport = .now + .seconds(4)
            }
            // The server does not push events, so this polls it.
            if page.events.isEmpty, !once { try await Task.sleep(for: .milliseconds(500)) }
            return !isLast
        }
    }

    /// A failure must not stop the list; an alert shows it.
    private func reportCurrentList(to client: HoldfastClient) async {
        let words = ["HOLDFAST", "BACKUP", "LISTED"].map { Array($0.utf8) }
        _ = try? await client.command(words, slot: nil, effect: .idempotent, deadline: .seconds(1))
    }

    /// A list of handles covers all applications: a restore would undo the logouts that it lacks.
    private func page(after cursor: EventCursor, limit: Int, _ client: HoldfastClient)
        async throws(HoldfastError) -> EventPage
    {
        let page = try await client.sessions.eventPage(after: cursor, limit: limit)
        guard handles, page.isPartial else { return page }
        do {
            return try await client.sessions.eventPageOfAllApplications(after: cursor, limit: limit)
        } catch  where error.refusal?.rawValue == "NOPERM" {
            reportError("the cluster has several applications, so --handles needs an operator")
            throw error
        }
    }

    /// The most events that a request returns for each group.
    private static let pageSize = 1_000

    /// Whether standard output is a file without a name, as after logrotate has compressed it.
    private var isOutputDeleted: Bool { outputFile?.st_nlink == 0 }

    /// `nil` unless standard output is a regular file.
    private var outputFile: stat? {
        var status = stat()
        let isFile = fstat(STDOUT_FILENO, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        return isFile ? status : nil
    }

    /// Returns the header comment that `restore` uses to validate the list. `page` must be the
    /// first page.
    private func header(
        _ position: EventCursor,
        _ page: EventPage,
        _ client: HoldfastClient
    ) async throws -> String {
        let cluster = await options.cluster.discover().id.text
        let start: (kind: EndedSessions.Start.Kind, time: CreationTime)? =
            switch position {
            case .now: (.new, .now)
            case .start: try await completeSince(page, client).map { (.new, $0) }
            default: (.continued, .now)
            }
        return EndedSessions.headerComment(cluster: cluster, start) + "\n"
    }

    /// Returns the time since which no event is missing; `nil` if the cluster has dropped none.
    /// `page` only supplies the form of a cursor: a prefix, then `.INDEX-ORDINAL` for each group.
    private func completeSince(
        _ page: EventPage,
        _ client: HoldfastClient
    ) async throws -> CreationTime? {
        // Build a cursor that points before the first event of each group. The server reports
        // dropped events for such a cursor, but not for `.start`.
        let parts = page.cursor.rawValue.split(separator: ".")
        let cursor = parts.prefix(1) + parts.dropFirst().map { _ in "0-0" }
        let beginning = EventCursor(rawValue: cursor.joined(separator: "."))
        let oldest = try await self.page(after: beginning, limit: 1, client)
        guard oldest.lostGroups > 0 else { return nil }
        // The limit applies per group, so these are the oldest events that each group still has.
        let times = oldest.events.map(\.at.millisecondsSince1970)
        let nodes = await ClusterStatus.fetch(options.cluster.discover()).nodes
        let behind = nodes.map(\.loggedSecondsBehind).max() ?? 0
        return EventProgress.completeSince(oldestEvents: times, secondsBehind: behind, now: .now)
    }

    private func lines(of page: EventPage) -> [String] {
        var lines: [String] = []
        if page.lostGroups > 0 {
            reportError(
                "events of \(page.lostGroups) groups were lost: the cluster no longer has them"
            )
            if handles { lines.append("lost \(page.lostGroups)") }
        }
        for event in page.events {
            if !handles {
                lines.append(event.report.json.encoded)
            } else if event.endsID {
                lines.append("\(event.handle) \(event.kind.rawValue)")
            }
        }
        return lines
    }

    /// Writes to standard output. Unlike `print` it reports errors.
    private func write(_ text: String) throws {
        guard !text.isEmpty else { return }
        do {
            try DurableFile.append(Array(text.utf8), to: STDOUT_FILENO, named: "the output")
        } catch {
            // A reader that closes the pipe, such as `head`, is not an error.
            if isOutputClosed() { throw ExitCode.success }
            throw CommandFailure(.disk("\(error)"))
        }
    }

    /// With `--handles` a second line has the number of handles up to the position.
    private func savedCursor() throws -> (EventCursor, handleCount: Int)? {
        guard let cursor, access(cursor, F_OK) == 0 else { return nil }
        do {
            let text = try FileText.read(cursor, bytesMax: 1024 * 1024)
            let lines = text.utf8.split(whereSeparator: "\r\n".utf8.contains).map {
                String(decoding: $0, as: UTF8.self)
            }
            return (EventCursor(rawValue: lines.first ?? ""), Int(lines.dropFirst().joined()) ?? 0)
        } catch {
            throw CommandFailure(.disk("\(cursor) cannot be read: \(error.reason)"))
        }
    }

    private func save(_ position: EventCursor, _ handleCount: Int) throws {
        guard let cursor else { return }
        let text = position.rawValue + "\n" + (handles ? "\(handleCount)\n" : "")
        do {
            try DurableFile.replace(cursor, with: Array(text.utf8))
        } catch {
            throw CommandFailure(.disk("\(error)"))
        }
    }
}

/// Decides when a list of handles gets a line `# complete until`: soon after new lines, and at
/// intervals while no session ends.
struct CompletenessMarks {
    /// The lines of an idle cluster then take less than a megabyte a day.
    private static let idleSeconds: Int64 = 5

    private var last: CreationTime?
    private var hasUnmarkedLines = false

    /// Returns the time to write after a page that was requested at `time`, if a mark is due.
    mutating func next(at time: CreationTime, isCaughtUp: Bool, hasLines: Bool) -> CreationTime? {
        hasUnmarkedLines = hasUnmarkedLines || hasLines
        // The clock may have been set back.
        let age = last.map { abs(time.unixSeconds - $0.unixSeconds) } ?? .max
        guard isCaughtUp, age >= (hasUnmarkedLines ? 1 : Self.idleSeconds) else { return nil }
        (last, hasUnmarkedLines) = (time, false)
        return time
    }
}

extension SessionEvent {
    fileprivate var endsID: Bool { [.revoked, .rotated, .expired].contains(kind) }

    var report: Report {
        var rows: [(name: String, value: Report.Value)] = [
            ("id", .text(id)), ("kind", .text(kind.rawValue)), ("at", .time(at)),
            ("handle", .text(handle.rawValue)), ("subject", .text(subject)),
        ]
        for (name, text) in [("reason", reason), ("by", by), ("ip", ip)] where !text.isEmpty {
            rows.append((name, .text(text)))
        }
        if let successor { rows.append(("successor", .text(successor.rawValue))) }
        return Report(rows)
    }
}
