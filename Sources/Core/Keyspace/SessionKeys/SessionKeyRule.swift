// Says which Redis keys are the sessions of a middleware. In the log and in snapshots:
//
//     database | prefix | exempt suffix | remember, in milliseconds

package import Bytes

package struct SessionKeyRule: Equatable, Sendable {
    package var database: UInt8 = 0
    /// Never empty.
    package var prefix: [UInt8]
    /// Keys that end in this are no sessions, such as their locks. Empty for none.
    package var exemptSuffix: [UInt8] = []
    /// How long a deleted key stays deleted. Zero exempts the keys from being recognized.
    package var remember = Self.rememberDefault

    /// Longer than any request, upload or socket that holds a session.
    package static let rememberDefault = Milliseconds.seconds(86_400)
    /// That of the rule for a database's recognized and attached keys. No other prefix has a star.
    package static let builtInPrefix = [UInt8(ascii: "*")]
    package static let textBytesMax = 200
    package static let rememberSecondsMax = 30 * 86_400
    /// Each new or deleted key is compared with all rules.
    package static let countMax = 64

    package init(prefix: [UInt8]) { self.prefix = prefix }

    package var isBuiltIn: Bool { prefix.first == UInt8(ascii: "*") }

    func covers(_ key: DatabaseKey) -> Bool {
        key.database == database && !isBuiltIn && key.name.starts(with: prefix)
            && (exemptSuffix.isEmpty
                || !key.name.suffix(exemptSuffix.count).elementsEqual(exemptSuffix))
    }

    func hasSameKeys(as other: SessionKeyRule) -> Bool {
        exemptSuffix == other.exemptSuffix && (remember == .zero) == (other.remember == .zero)
    }

    func overlaps(_ other: SessionKeyRule) -> Bool {
        database == other.database
            && (prefix.starts(with: other.prefix) || other.prefix.starts(with: prefix))
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(database)
        writer.writeLengthPrefixed(prefix[...])
        writer.writeLengthPrefixed(exemptSuffix[...])
        writer.writeVarint(remember.count)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        database = UInt8(try reader.readCount(limit: Database.selectable - 1))
        prefix = Array(try reader.readLengthPrefixed(limit: Self.textBytesMax))
        exemptSuffix = Array(try reader.readLengthPrefixed(limit: Self.textBytesMax))
        remember = Milliseconds(try reader.readVarint())
        guard !prefix.isEmpty else { throw .invalid("an empty prefix") }
    }
}

extension [SessionKeyRule] {
    /// Whether these rules of database 0, or else its format, make a key without owners a session.
    package func isSession(_ name: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) -> Bool {
        first { $0.covers(DatabaseKey(name)) }.map { $0.remember > .zero }
            ?? (SessionFormat.of(name, value)?.isCertain == true)
    }
}

package enum SessionKeyChange: Equatable, Sendable {
    /// Adds a rule, or updates the one with its prefix. Only a database's first seed is used.
    case add(SessionKeyRule, seed: HashSeed)
    case remove(SessionKeyRule)

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .add(let rule, let seed):
            rule.encode(into: &writer)
            writer.write(true)
            seed.encode(into: &writer)
        case .remove(let rule):
            rule.encode(into: &writer)
            writer.write(false)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let rule = try SessionKeyRule(from: &reader)
        self = try reader.readFlag() ? .add(rule, seed: try HashSeed(from: &reader)) : .remove(rule)
    }
}
