// Answers HOLDFAST REPORT, from which `holdfast report` writes a file for a bug report, and
// `holdfast doctor` learns the set-up. It runs outside the event loops, because it reads files.
//
// It must never return a secret, a session's id, a subject, or the address of a client.

import HoldfastWire
import HttpPort
import Logging
import NIOConcurrencyHelpers
import NodeBasics
import Sealing

struct Diagnosis: Sendable {
    /// Both refer to the node, which has this.
    weak let reloader: NodeReload?
    weak let http: HttpServer?

    func reply(of node: NodeContext) -> RESPValue {
        var found: [SetupWarning] = []
        reloader?.checkSetup(&found)
        reloader?.checkFiles(&found)
        let setup = found.map { warning -> RESPValue in
            let details = warning.fields.mapValues(KeySourceError.withoutOutput)
            return .map([
                .init("message", .text(warning.message)), .init("details", .map(of: details)),
                .init("needs", .text(warning.activation.rawValue)),
            ])
        }
        let refused = node.refusedCommands.withLockedValue { $0.counts(at: MonotonicClock.now()) }
        return .map([
            .init("platform", .text(Platform.ofThisProcess.rawValue)),
            .init("refused-commands", .map(of: refused.mapValues { "\($0)" })),
            .init("setup", .array(setup)), .init("settings", .map(of: reloader?.settings ?? [:])),
            .init("metrics", .text(http.map { Metrics(of: node, $0).text } ?? "")),
            .init("warnings", .array(RecentWarnings.process.withLockedValue(\.all).map(\.reply))),
        ])
    }
}

extension RESPValue {
    fileprivate static func map(of texts: [String: String]) -> RESPValue {
        .map(texts.sorted { $0.key < $1.key }.map { RESPPair(key: .text($0), value: .text($1)) })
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
            .map([
                .init("at", .number(unixSeconds)), .init("level", .text(level.rawValue)),
                .init("message", .text(message)), .init("count", .number(count)),
                .init("details", .map(of: metadata)),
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
