// Implements `holdfast audit`: records logins, logouts, ended sessions and cluster changes in a
// tamper-evident file, or sends them to syslog.

import ArgumentParser
import Bytes
import ClusterConfig
import FoundationEssentials
import Glibc
import HoldfastAdmin
import HoldfastClient
import LogStore
import NodeBasics
import Sealing

struct AuditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Records an audit trail of sessions and administrative changes, and verifies it.",
        subcommands: [AuditFollow.self, AuditVerify.self]
    )
}

struct AuditFollow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "follow",
        abstract: "Records the events of sessions and of the cluster until it is stopped.",
        discussion: """
            The file gets one JSON object per line, with the hash of the previous one; with \
            --syslog it stores only the position. Keep the hash that is printed each hour on \
            another machine. The command needs the role 'operator', and continues after a restart. \
            See docs/operations/audit.md.

            After a failure it reads its files again. It exits if its login or the nodes' \
            certificates stay refused. After a restore, it repeats the earlier events.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 69 the cluster could not be \
            reached, 74 the file cannot be written, 78 an error in the configuration.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The file.", completion: .file())
    var file: String

    @Option(
        defaultAsFlag: SyslogAddress.local,
        help: """
            Send the lines to a syslog server (RFC 5424): a socket's path, udp:HOST[:PORT] or \
            tcp:HOST[:PORT].
            """
    )
    var syslog: String?

    @Option(
        help: """
            Start a new file at this size (default: 64MiB); a number alone counts MiB. The old one \
            is renamed to FILE.TIME.
            """,
        transform: { try ByteSize(Int($0) == nil ? $0 : $0 + "MiB", in: 1_000_000...1 << 40).bytes }
    )
    var rotate = 64 << 20

    @Flag(help: "Write the events so far, and exit.")
    var once = false

    func validate() throws {
        guard syslog.map({ SyslogAddress($0) != nil }) ?? true else {
            throw ValidationError(
                "--syslog must be the absolute path of a socket, udp:HOST[:PORT] or tcp:HOST[:PORT]"
            )
        }
    }

    func run() async throws {
        // The trail continues even if nothing reads the hashes any more.
        signal(SIGPIPE, SIG_IGN)
        guard fcntl(STDOUT_FILENO, F_GETFD) >= 0 else {
            fail(.usage("standard output is closed; use '> /dev/null' instead"))
        }
        let start = EventCursor.start.rawValue
        do {
            guard let syslog = syslog.flatMap({ SyslogAddress($0) }) else {
                let trail = try AuditTrail(file, bytesMax: rotate, from: start, notice: reportError)
                return try await follow(trail) {}
            }
            let format = SyslogMessage(from: ProcessInfo.processInfo.hostName)
            let trail = try SyslogTrail(file, format, from: start)
            let socket = SyslogSocket(syslog)
            try await follow(trail) { try await send(trail, by: socket) }
        } catch let error as LogStoreError {
            throw FatalReason.disk("\(error)")
        }
    }

    /// Adds events to `trail`; calls `flush` after each page and before the first.
    private func follow(_ trail: any AuditLog, _ flush: () async throws -> Void) async throws {
        var printedHour: Int64 = -1
        try await flush()
        // With `--once`: the position after the newest event of each group.
        var end: String?
        try await options.follow(isOnce: once) { client in
            if once, end == nil {
                end = try await client.sessions.auditPage(after: .now, limit: 1).cursor.rawValue
            }
            let cursor = EventCursor(rawValue: trail.cursor)
            let page = try await client.sessions.auditPage(after: cursor, limit: 1_000)
            guard try trail.add(lines(of: page), cursor: page.cursor.rawValue) else { return true }
            try await flush()
            let isCaughtUp =
                page.events.isEmpty
                || end.map { EventProgress.hasReached($0, at: page.cursor.rawValue) } == true
            let hour = CreationTime.now.unixSeconds / 3_600
            if once ? isCaughtUp : hour != printedHour { printHead(trail.head) }
            printedHour = hour
            // The server does not push events, so this polls it.
            if page.events.isEmpty, !once { try await Task.sleep(for: .milliseconds(500)) }
            return !(once && isCaughtUp)
        }
    }

    /// Returns when the server has accepted all waiting messages.
    private func send(_ trail: SyslogTrail, by socket: SyslogSocket) async throws {
        var nextReport = ContinuousClock.now
        var isWaiting = false
        while !trail.unsent.isEmpty {
            let count: Int
            do throws(SyslogSocket.Failure) {
                count = try socket.send(trail.unsent)
            } catch {
                if ContinuousClock.now >= nextReport {
                    reportError("syslog: \(error); \(trail.unsent.count) messages wait")
                    nextReport = .now + .seconds(60)
                }
                isWaiting = true
                // The server may be restarting.
                try await Task.sleep(for: .seconds(1))
                continue
            }
            try trail.markSent(count)
        }
        if isWaiting { reportError("syslog: the server has accepted all messages") }
    }

    /// Prints the hash of the trail's last line, for `audit verify --head`.
    private func printHead(_ head: String) {
        let line: JSON = [
            "time": .text(timestamp(CreationTime.now.unixSeconds * 1_000)), "head": .text(head),
        ]
        // A pipe that is full because nothing reads it must not stop the trail.
        var output = pollfd(fd: STDOUT_FILENO, events: Int16(POLLOUT), revents: 0)
        guard once || poll(&output, 1, 0) != 0 else {
            return reportError("the hash could not be written: nothing reads standard output")
        }
        do {
            try DurableFile.append(
                Array((line.encoded + "\n").utf8),
                to: STDOUT_FILENO,
                named: "standard output"
            )
        } catch {
            reportError("the hash could not be written: \(error)")
        }
    }

    private func lines(of page: AuditPage) -> [JSON] {
        // The number of lost events and their contents are unknown.
        let lost: [JSON] =
            page.lostGroups == 0
            ? []
            : [
                [
                    "time": .text(timestamp(CreationTime.now.unixSeconds * 1_000)),
                    "event": .text("audit_events_lost"),
                    "groups": .number(page.lostGroups),
                ]
            ]
        return lost + page.events.map(\.line)
    }
}

struct AuditVerify: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Checks that no line of an audit trail was changed, removed or moved.",
        discussion: """
            Also reads the older files of the trail, FILE.TIME and logrotate's FILE.1, FILE.2 and \
            so on, unless they are compressed. A person with write access to the files can remove \
            the end, change the last line or create a new chain: only a hash that was kept \
            elsewhere reveals that (--head). Exit codes: 0 the trail is intact, 65 it is not.
            """
    )

    @Argument(help: "The file.", completion: .file())
    var file: String

    @Option(help: "A hash printed by 'holdfast audit follow'. The trail must contain its line.")
    var head: String?

    func run() throws {
        var check = AuditCheck(lookingFor: head)
        for path in AuditCheck.files(of: file) {
            let broken: Int?
            do { broken = try check.firstBreak(in: path) } catch { fail(.damage("\(error)")) }
            guard let broken else { continue }
            throw FatalReason.damage(
                "\(path): line \(broken) does not match the hash of the previous line: one of the "
                    + "two was changed, or lines were removed, added or moved there"
            )
        }
        if check.lineCount == 0 { throw FatalReason.damage("\(file) has no lines") }
        if let head, !check.isFound {
            throw FatalReason.damage(
                "no line has the hash \(head): the trail was truncated, changed or replaced"
            )
        }
        let caveats =
            (check.isContinued ? "; older files are missing" : "")
            + (check.isUnfinished ? "; the last line is incomplete" : "")
        printOutput("intact: \(check.lineCount) lines\(caveats)")
    }

}

/// Formats a time as RFC 3339, in UTC.
private func timestamp(_ milliseconds: Int64) -> String {
    // The style truncates, and a `Double` can be just below its millisecond.
    Date(timeIntervalSince1970: (Double(milliseconds) + 0.25) / 1_000)
        .formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true))
}

extension AuditEvent {
    /// The event's name in the trail: from the OWASP logging vocabulary, or else in its style.
    private var name: String {
        switch kind {
        case "created": "session_created"
        case "renewed": "session_renewed"
        case "rotated": "session_rotated"
        case "expired": "session_expired"
        case "revoked": "session_revoked"
        case "mismatch": "session_used_from_elsewhere"
        case "limit-reached": "excess_sessions_exceeded"
        case "used-after-end": "session_use_after_expire"
        case "moved": "session_moved"
        case "two-places": "session_used_from_two_places"
        case "new-device": "authn_login_new_device"
        case "forgotten": "sensitive_delete"
        case "user-added": "user_created"
        case "user-removed": "user_deleted"
        case "user-enabled", "user-disabled": "user_updated"
        case "password-changed": "authn_password_change"
        case "role-changed", "user-moved": "privilege_permissions_changed"
        case "login-refused": "authn_login_fail"
        case "command-refused": "authz_fail"
        case "ids-guessed": "malicious_direct_reference"
        default: handle == nil ? "authz_admin" : "session_\(kind)"
        }
    }

    fileprivate var line: JSON {
        var fields: [(key: String, value: JSON)] = [
            ("time", .text(timestamp(at.millisecondsSince1970))), ("event", .text(name)),
        ]
        // Several kinds of changes share one name.
        if handle == nil { fields.append(("kind", .text(kind))) }
        if let application { fields.append(("app", .text(application))) }
        fields.append(("subject", .text(subject)))
        if let handle { fields.append(("handle", .text(handle))) }
        for (key, text) in [("reason", reason), ("by", by), ("ip", ip)] where !text.isEmpty {
            fields.append((key, .text(text)))
        }
        if count > 0 { fields.append(("count", .number(count))) }
        if let successor { fields.append(("successor", .text(successor))) }
        fields.append(("id", .text(id)))
        return .object(fields)
    }
}
