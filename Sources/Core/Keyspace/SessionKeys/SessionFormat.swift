// Recognizes the sessions of frameworks by a key's name and value, so that they need no rule. The
// name must end in a long id. A prefix that only a framework uses then suffices; otherwise the
// value must have the framework's signature.
//
// A false match would drop a write of a cache. The table is part of cluster level 7: replicas must
// agree on it, so a change needs another level.

package struct SessionFormat: Sendable {
    /// What precedes the id. A site may put its own prefix before that.
    private var label: StaticString = ""
    /// Whether that prefix must end in a colon, because the label also ends other words.
    private var isWord = false
    /// Needed if the label ends in characters of an id.
    private var idLength: Int?
    /// Whether the next session of a browser may get the id of its ended one.
    private(set) var reusesIDs = false
    /// `false` if only a rule or an owner makes it a session.
    private(set) var isCertain = true
    private var signature: @Sendable (Text) -> Bool = { _ in true }

    private typealias Text = UnsafeRawBufferPointer

    private static let table: [SessionFormat] = [
        // express-session and @fastify/session
        .init {
            $0.has(#"{"cookie":{"originalMaxAge":"#)
                || $0.has(#"{"cookie":{"expires":"#) && $0.contains(#""originalMaxAge":"#)
        },
        // Django. Its engine `cached_db` only caches what a database has, and is no match.
        .init(label: "django.contrib.sessions.cache", idLength: 32),
        // PHP, with phpredis' own handler, and with any other such as Symfony's
        .init(label: "PHPREDIS_SESSION:", reusesIDs: true),
        .init(label: "PHPREDIS_CLUSTER_SESSION:", reusesIDs: true),
        .init(reusesIDs: true, signature: hasPHPVariable),
        // Laravel serializes twice. Every save has the first entry; a cached form may have the
        // other.
        .init(reusesIDs: true) {
            $0.isPHPString(beginning: "a:")
                && $0.contains(#""_flash";a:2:{s:3:""#, or: #"{s:6:"_token";s:40:""#)
                || $0.isPHPString(beginning: "{")
                    && $0.contains(#""_flash":{""#, or: #"{"_token":""#)
        },
        // Laravel with encryption, which other keys have too
        .init(reusesIDs: true, isCertain: false) { $0.isPHPString(beginning: "eyJpdiI6") },
        // Flask-Session: MessagePack or JSON
        .init { isMessagePackMap($0) && $0.has("_permanent", at: 2) || $0.has(#"{"_permanent":"#) },
        .init(label: "session:", isWord: true, idLength: 43, signature: isMessagePackMap),
        // Before 0.7 it pickles, and reuses ids over a pool: a mark would cost many logins.
        .init(label: "session:", reusesIDs: true, isCertain: false) { $0.first == 0x80 },
        // pyramid_session_redis: a pickled dictionary that begins with "m"
        .init { $0.first == 0x80 && $0.dropFirst(11).starts(with: pyramidStart) },
        // Rack and Rails: a marshalled hash
        .init(label: "2::", isWord: true, idLength: 64) { $0.has("\u{4}\u{8}{") },
        .init(label: "spring:session:sessions:", idLength: 36),
        .init(label: "_oauth2_proxy-", idLength: 32),
        .init(label: ":MWSession:", idLength: 32),
        .init(label: "scs:session:", idLength: 43),
    ]

    /// What a proxy, which sees no value, takes for a session. This is no part of a cluster level.
    private static let named: [SessionFormat] =
        table.filter { $0.isCertain && $0.label.utf8CodeUnitCount > 0 } + [
            .init(label: "sess:", isWord: true),
            .init(label: "sf_s", idLength: 26), .init(label: "sf_s", idLength: 32),
        ]

    private static let pyramidStart: [UInt8] = [0x7d, 0x94, 0x28, 0x8c, 1, 0x6d, 0x94, 0x7d]
    /// Shorter ids are not secure, and such names are far more often those of other keys.
    package static let idBytesMin = 20

    /// Returns the format of a key; `nil` if it is no session. Only a string has a value.
    static func of(_ name: ArraySlice<UInt8>, _ value: ArraySlice<UInt8>) -> SessionFormat? {
        name.withUnsafeBytes { name in
            // The lock of a PHP session has the session's name before this.
            guard endsInID(name), !name.has("_LOCK", at: name.count - 5) else { return nil }
            let length = name.reversed().prefix(while: isInID).count
            return value.withUnsafeBytes { value in
                table.first { $0.matches(name, idLength: length) && $0.signature(value) }
            }
        }
    }

    /// Whether a name can be that of any format. For most other keys this is all the work.
    package static func endsInID(_ name: UnsafeRawBufferPointer) -> Bool {
        name.count >= idBytesMin && name[(name.count - idBytesMin)...].allSatisfy(isInID)
    }

    /// Whether the name alone says that a key is a session, or the lock of one.
    static func isNamed(_ key: UnsafeRawBufferPointer) -> Bool {
        let suffix = key.has("_LOCK", at: key.count - 5) || key.has(".lock", at: key.count - 5)
        let name = Text(rebasing: key.dropLast(suffix ? 5 : 0))
        guard endsInID(name) else { return false }
        let length = name.reversed().prefix(while: isInID).count
        return named.contains { $0.matches(name, idLength: length) }
    }

    /// Whether the text has what precedes the id in such a name.
    static func hasLabel(_ text: UnsafeRawBufferPointer) -> Bool {
        named.contains { format in (0...text.count).contains { text.has(format.label, at: $0) } }
    }

    private func matches(_ name: Text, idLength found: Int) -> Bool {
        let length = idLength ?? found
        let start = name.count - length - label.utf8CodeUnitCount
        return length <= found && name.has(label, at: start)
            && (!isWord || start == 0 || name.has(":", at: start - 1))
    }

    private static func isInID(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- UInt8(ascii: "a") < 26 || byte.isDigit || byte == UInt8(ascii: "-")
            || byte == UInt8(ascii: "_") || byte == UInt8(ascii: ",")
    }

    /// Whether it is a map of up to 15 entries, or more, that begins with a short name.
    private static func isMessagePackMap(_ value: Text) -> Bool {
        let start = value.first == 0xde ? 3 : 1
        return value.count > start && (start == 3 || 0x81...0x8f ~= value[0])
            && 0xa1...0xbf ~= value[start]
    }

    /// Whether it begins as `user|s:5:` does, and ends as a serialized value does.
    private static func hasPHPVariable(_ value: Text) -> Bool {
        guard value.last == UInt8(ascii: ";") || value.last == UInt8(ascii: "}") else {
            return false
        }
        let name = value.prefix(128).prefix { isInID($0) || $0 == UInt8(ascii: ".") }.count
        guard name > 0, value.has("|", at: name) else { return false }
        return value.has("N;", at: name + 1)
            || value.has(":", at: name + 2) && "abdisO".utf8.contains(value[name + 1])
                && value.dropFirst(name + 3).first?.isDigit == true
    }
}

extension UInt8 {
    fileprivate var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }
}

extension UnsafeRawBufferPointer {
    fileprivate func has(_ text: StaticString, at start: Int = 0) -> Bool {
        start >= 0 && start + text.utf8CodeUnitCount <= count
            && (0..<text.utf8CodeUnitCount).allSatisfy { self[start + $0] == text.utf8Start[$0] }
    }

    /// Searches only both ends of a large value, because one command can delete thousands. The text
    /// has at least eight bytes.
    fileprivate func contains(_ text: StaticString) -> Bool {
        let word = UnsafeRawPointer(text.utf8Start).loadUnaligned(as: UInt64.self)
        let (starts, reach) = (0..<Swift.max(0, count - 7), Self.reach)
        return [starts.prefix(reach), starts.dropFirst(reach).suffix(reach)].contains { range in
            range.contains {
                loadUnaligned(fromByteOffset: $0, as: UInt64.self) == word && has(text, at: $0)
            }
        }
    }

    /// The second text stands in for the first where that may be out of reach.
    fileprivate func contains(_ text: StaticString, or other: StaticString) -> Bool {
        contains(text) || count > 2 * Self.reach && contains(other)
    }

    private static let reach = 32_768

    /// Whether it begins as `s:12:"` does, with `text` after that.
    fileprivate func isPHPString(beginning text: StaticString) -> Bool {
        guard has("s:") else { return false }
        let end = 2 + dropFirst(2).prefix(8).prefix(while: \.isDigit).count
        return has(":\"", at: end) && has(text, at: end + 2)
    }
}
