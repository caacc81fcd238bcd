// Answers HOLDFAST REPORT, from which `holdfast report` writes a file for a bug report, and
// `holdfast doctor` learns the set-up. It runs outside the event loops, because it reads files.
//
// It must never return a secret, a session's id, a subject, or the address of a client.

import HoldfastWire
import HttpPort
import Logging
import NIOConcurrencyHelpers
import Sealing

struct Diagnosis: Sendable {
    /// Both refer to the node, which has this.
    weak let reloader: NodeReload?
    weak let http: HttpServer?

    func reply(of node: NodeContext) -> RESPValue {
        let settings = (reloader?.settings ?? [:]).sorted { $0.key < $1.key }
        let setup = WarningList()
        let logger = Logger(label: "setup") { _ in setup }
        reloader?.checkSetup(logger)
        reloader?.checkFiles(logger)
        return .map([
            .init("setup", .array(setup.warnings.withLockedValue(\.all).map(\.reply))),
            .init("settings", .map(settings.map { RESPPair(key: .text($0), value: .text($1)) })),
            .init("metrics", .text(http.map { Metrics(of: node, $0).text } ?? "")),
            .init("warnings", .array(RecentWarnings.process.withLockedValue(\.all).map(\.reply))),
        ])
    }
}

/// Keeps warnings instead of logging them, whatever the node's `log-level`.
private struct WarningList: LogHandler {
    let warnings = NIOLockedValueBox(RecentWarnings())
    var logLevel = Logger.Level.warning
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        warnings.withLockedValue {
            $0.add(
                "\(event.message)",
                event.level,
                event.metadata ?? [:],
                at: NodeContext.unixSeconds
            )
        }
    }
}

/// The latest log messages of the level `warning` and above. A repeat only counts, so that a flood
/// does not displace its cause.
struct RecentWarnings: Sendable {
    struct Warning: Sendable {
        let level: Logger.Level
        let message: String
        var metadata: [String: String] = [:]
        var unixSeconds: UInt64 = 0
        var count = 0

        fileprivate var reply: RESPValue {
            let details = metadata.sorted { $0.key < $1.key }
            return .map([
                .init("at", .number(unixSeconds)), .init("level", .text(level.rawValue)),
                .init("message", .text(message)), .init("count", .number(count)),
                .init("details", .map(details.map { RESPPair(key: .text($0), value: .text($1)) })),
            ])
        }
    }

    static let process = NIOLockedValueBox(RecentWarnings())

    private static let countMax = 100
    /// The metadata that names people or their data.
    private static let omittedKeys: Set = ["address", "client", "command", "from"]

    /// The oldest first.
    private(set) var all: [Warning] = []

    mutating func add(
        _ message: String,
        _ level: Logger.Level,
        _ metadata: Logger.Metadata,
        at unixSeconds: UInt64
    ) {
        guard level >= .warning else { return }
        let known = all.firstIndex { $0.message == message }
        var warning = known.map { all.remove(at: $0) } ?? Warning(level: level, message: message)
        warning.metadata = metadata.filter { !Self.omittedKeys.contains($0.key) }.mapValues {
            KeySourceError.withoutOutput("\($0)")
        }
        (warning.unixSeconds, warning.count) = (unixSeconds, warning.count + 1)
        all = all.suffix(Self.countMax - 1) + [warning]
    }
}
