// Scans one database for keys that may be sessions, and whose logout is not final. It only reads.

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
        var examples: [(name: [UInt8], connection: RESPConnection)] = []
    }

    /// For each connection. SCAN's order is random, so these are a fair sample.
    private static let keysMax = 1_000_000
    private static let unknownKeysMax = 100_000
    private static let examplesPerGroup = 5
    /// If some of them are sessions, their share is estimated from so many keys.
    private static let triesPerGroup = 100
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
                // Django's engine `cached_db` keeps its logouts in its own database.
                guard !key.dropFirst(prefix.utf8.count).starts(with: "d_db".utf8) else { continue }
                recognized[prefix, default: first].count += 1
                if recognized[prefix, default: first].count <= Self.examplesPerGroup {
                    recognized[prefix]?.examples.append((Array(key), connection))
                }
            }
            (cursor, count) = (String(decoding: next, as: UTF8.self), count + max(1, keys.count))
        } while cursor != "0" && count < Self.keysMax
    }

    func uncovered() async throws(ProbeError) -> [Uncovered] {
        var found: [Uncovered] = []
        for keys in recognized.values {
            var isCovered = false
            for (name, connection) in keys.examples where !isCovered {
                isCovered = await isSession(name, at: connection)
            }
            if !isCovered { found.append(keys) }
        }
        for (index, group) in KeyGroup.groups(of: Array(unknown.keys)).enumerated() {
            var examples: [KeyGroup.Example] = []
            var (tried, sessions) = (0, 0)
            // Recognized sessions must not hide others with the same prefix.
            for key in group.keys.prefix(index < Self.groupsMax ? Self.triesPerGroup : 0)
            where examples.count < Self.examplesPerGroup || sessions > 0 {
                tried += 1
                if let connection = unknown[key], await isSession(key, at: connection) {
                    sessions += 1
                } else if let example = try await example(key) {
                    examples.append(example)
                }
            }
            let count = group.keys.count - group.keys.count * sessions / max(1, tried)
            guard count >= KeyGroup.keysMin, !group.isExplained(by: examples) else { continue }
            found.append(Uncovered(database: database, prefix: group.prefix, count: count))
        }
        return found
    }

    /// Whether the cluster has recognized a key, or the key has an owner.
    private func isSession(_ key: [UInt8], at connection: RESPConnection) async -> Bool {
        let name = String(decoding: key, as: UTF8.self)
        return if case .bulk? = try? await connection.ask("SESSION", "KEY", name) { true } else {
            false
        }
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
