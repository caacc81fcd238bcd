// Scans one database for keys that may be sessions, and have no rule. It only reads.

import ClusterStatus
import HoldfastWire

struct KeySample {
    /// Keys with a common prefix.
    struct Uncovered: Sendable {
        let database: Int64
        let prefix: String
        /// The middleware that uses such a prefix.
        var preset: SessionKeyPreset?
        var count = 0
    }

    /// For each connection. SCAN's order is random, so these are a fair sample.
    private static let keysMax = 1_000_000
    private static let unknownKeysMax = 100_000
    private static let examplesPerGroup = 5
    /// Further groups get no examples, and so stay unexplained.
    private static let groupsMax = 500

    private let database: Int64
    private let rules: [String]
    private let otherKeys: [String]
    private var recognized: [String: Uncovered] = [:]
    /// The other keys, each with the connection that can read it.
    private var unknown: [[UInt8]: RESPConnection] = [:]

    /// Both lists have prefixes.
    init(of database: Int64, rules: [String], otherKeys: [String]) {
        (self.database, self.rules, self.otherKeys) = (database, rules, otherKeys)
    }

    /// The connection must stay open for `uncovered`.
    mutating func scan(_ connection: RESPConnection, as app: String) async throws(ProbeError) {
        try await connection.ask("HELLO", "2", "APP", app)
        try await connection.ask("SELECT", "\(database)")
        var (cursor, count) = ("0", 0)
        repeat {
            guard case .array(let page) = try await connection.ask("SCAN", cursor, "COUNT", "1000"),
                case .bulk(let next)? = page.first, case .array(let keys)? = page.last
            else { throw ProbeError("unexpected reply to SCAN") }
            for case .bulk(let key) in keys
            where !rules.contains(where: { key.starts(with: $0.utf8) }) {
                let known = SessionKeyPreset.recognize(key)
                // A short prefix must not hide a middleware by accident.
                let bytesMin = known?.prefix.utf8.count ?? 0
                if otherKeys.contains(where: {
                    $0.utf8.count >= bytesMin && key.starts(with: $0.utf8)
                }) {
                    continue
                }
                guard let (preset, prefix) = known else {
                    if unknown.count < Self.unknownKeysMax { unknown[Array(key)] = connection }
                    continue
                }
                let first = Uncovered(database: database, prefix: prefix, preset: preset)
                recognized[prefix, default: first].count += 1
            }
            (cursor, count) = (String(decoding: next, as: UTF8.self), count + max(1, keys.count))
        } while cursor != "0" && count < Self.keysMax
    }

    func uncovered() async throws(ProbeError) -> [Uncovered] {
        var found = Array(recognized.values)
        for (index, group) in KeyGroup.groups(of: Array(unknown.keys)).enumerated() {
            var examples: [KeyGroup.Example] = []
            for key in group.keys.prefix(index < Self.groupsMax ? Self.examplesPerGroup : 0) {
                if let example = try await example(key) { examples.append(example) }
            }
            guard !group.isExplained(by: examples) else { continue }
            found.append(
                Uncovered(database: database, prefix: group.prefix, count: group.keys.count)
            )
        }
        return found
    }

    /// Returns `nil` if the name is no text, which this connection cannot send.
    private func example(_ key: [UInt8]) async throws(ProbeError) -> KeyGroup.Example? {
        guard let name = String(validating: key, as: UTF8.self), let connection = unknown[key],
            case .status(let type) = try await connection.ask("TYPE", name),
            case .integer(let milliseconds) = try await connection.ask("PTTL", name)
        else { return nil }
        var example = KeyGroup.Example(name: key, type: type, milliseconds: milliseconds)
        // One byte more than an id has, so that a longer value is not taken for one.
        let last = "\(SessionID.byteCount)"
        if type == "string",
            case .bulk(let start) = try await connection.ask("GETRANGE", name, "0", last)
        {
            example.values = [start]
        } else if type == "hash",
            case .array(let page) = try await connection.ask("HSCAN", name, "0", "COUNT", "10"),
            let fields = page.last.map(ReplyFields.init)
        {
            for case .bulk(let value) in fields.pairs.map(\.value) { example.values.append(value) }
        }
        return example
    }
}
