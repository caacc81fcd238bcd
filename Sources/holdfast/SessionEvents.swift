// Implements `holdfast session events`: prints session events, one per line. With a cursor file it
// continues where it stopped. The cursor must never be ahead of the output, even after a power
// failure.

import ArgumentParser
import ClusterConfig
import Glibc
import HoldfastAdmin
import HoldfastClient
import LogStore
import Sealing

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
            it means that the cluster dropped events before they were read.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 69 the cluster could not be \
            reached, 74 the output cannot be written, or the cursor cannot be read or written.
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
        guard !once || all || cursor != nil else {
            throw ValidationError(
                "--once needs --all or --cursor: without them it starts at the newest event and "
                    + "prints nothing"
            )
        }
    }

    func run() async throws {
        var position = try savedCursor() ?? (all ? EventCursor.start : .now)
        var hasStarted = false
        try await options.run(isStreaming: true) { client in
            // With `--once`: the position after the newest event of each group.
            var end: String?
            if once {
                end = try await client.sessions.eventPage(after: .now, limit: 1).cursor.rawValue
            }
            while !isOutputClosed() {
                let page = try await client.retrying(while: { !once && !isOutputClosed() }) {
                    [position] () async throws(HoldfastError) in
                    try await client.sessions.eventPage(after: position, limit: 1_000)
                }
                // The leading newline ends a partial line that a killed run may have left.
                if handles, !hasStarted { try write("\n" + (await header(position, page, client))) }
                hasStarted = true
                try write(text(of: page))
                if page.cursor != position { try save(page.cursor) }
                position = page.cursor
                if let end, EventProgress.hasReached(end, at: position.rawValue) { return }
                if page.events.isEmpty {
                    guard !once else { return }
                    // The server does not push events, so this polls it.
                    try await Task.sleep(for: .milliseconds(500))
                }
            }
        }
    }

    /// Returns the header comment that `restore` uses to validate the list. `page` must be the
    /// first page.
    private func header(
        _ position: EventCursor,
        _ page: EventPage,
        _ client: HoldfastClient
    ) async throws -> String {
        guard let cluster = await options.cluster.id() else { return "" }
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
        let oldest = try await client.sessions.eventPage(after: beginning, limit: 1)
        guard oldest.lostGroups > 0 else { return nil }
        // The limit applies per group, so these are the oldest events that each group still has.
        // All groups are complete after the latest of them; round its time up to a second.
        let latest = oldest.events.map(\.at.millisecondsSince1970).max()
        return latest.flatMap { CreationTime(unixSeconds: $0 / 1_000 + 1) } ?? .now
    }

    private func text(of page: EventPage) -> String {
        var lines: [String] = []
        if page.lostGroups > 0 {
            reportError(
                "events of \(page.lostGroups) groups were lost: the cluster no longer has them"
            )
            if handles { lines.append("lost \(page.lostGroups)") }
        }
        for event in page.events {
            if !handles {
                lines.append(event.report.json)
            } else if [.revoked, .rotated, .expired].contains(event.kind) {
                lines.append("\(event.handle) \(event.kind.rawValue)")
            }
        }
        return lines.map { $0 + "\n" }.joined()
    }

    /// Writes to standard output. Unlike `print` it reports errors.
    private func write(_ text: String) throws {
        guard !text.isEmpty else { return }
        do {
            try DurableFile.append(Array(text.utf8), to: STDOUT_FILENO, named: "the output")
        } catch {
            // A reader that closes the pipe, such as `head`, is not an error.
            if isOutputClosed() { throw ExitCode.success }
            throw failure(error)
        }
    }

    private func savedCursor() throws -> EventCursor? {
        guard let cursor, access(cursor, F_OK) == 0 else { return nil }
        do {
            let text = try FileText.read(cursor, bytesMax: 1024 * 1024)
            return EventCursor(rawValue: String(text.prefix { !$0.isNewline }))
        } catch {
            reportError("\(cursor) cannot be read: \(error.reason)")
            throw ExitCode(74)
        }
    }

    private func save(_ position: EventCursor) throws {
        guard let cursor else { return }
        do {
            try DurableFile.replace(cursor, with: Array((position.rawValue + "\n").utf8))
        } catch {
            throw failure(error)
        }
    }

    private func failure(_ error: LogStoreError) -> ExitCode {
        reportError("\(error)")
        return ExitCode(74)
    }
}

extension HoldfastClient {
    /// Retries while the cluster does not answer and `shouldRetry` returns `true`.
    func retrying<Page>(
        while shouldRetry: () -> Bool,
        _ request: () async throws(HoldfastError) -> Page
    ) async throws -> Page {
        var isWaiting = false
        while true {
            do throws(HoldfastError) {
                return try await request()
            } catch {
                guard error.code == .deadlineExceeded, shouldRetry() else { throw error }
                if !isWaiting { reportError("\(error); continuing when the cluster answers") }
                isWaiting = true
            }
        }
    }
}

extension SessionEvent {
    fileprivate var report: Report {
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
