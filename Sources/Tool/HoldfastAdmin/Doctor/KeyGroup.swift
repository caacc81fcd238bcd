// Sorts the keys that no rule covers by their prefixes, and tells from a few examples whether a
// group may hold sessions. A key's name can be a session's id, so a prefix has only short words.

import HoldfastWire

struct KeyGroup: Sendable {
    /// What a few reads show of a key.
    struct Example {
        var name: [UInt8]
        var type: String
        /// Negative without a timeout.
        var milliseconds: Int64
        /// The start of a string, or some values of a hash.
        var values: [ArraySlice<UInt8>] = []
    }

    /// Fewer keys are no group: each site has a few of its own.
    static let keysMin = 10
    private static let separators = Array(":_-./|#{".utf8)
    private static let prefixBytesMax = 64
    private static let wordBytesMax = 20
    private static let idBytesMin = 16
    /// Locks and rate limits end sooner, and nearly all sessions later.
    private static let briefMilliseconds: Int64 = 300_000
    private static let lockWords: Set = [
        "lock", "locks", "locked", "redlock", "mutex", "semaphore",
    ]

    let prefix: String
    let keys: [[UInt8]]
    /// Whether the names are long enough for a secret.
    let hasIDs: Bool

    /// Returns the groups of `keys`, which have their first `shared` bytes in common.
    static func groups(of keys: [[UInt8]], sharing shared: Int = 0) -> [KeyGroup] {
        guard keys.count >= keysMin else { return [] }
        let byWord = Dictionary(grouping: keys) { key in
            key[..<(endOfWord(in: key[...], from: shared) ?? shared)]
        }
        // Random ids also begin with a separator now and then.
        let large = byWord.filter { $0.count > shared && $1.count >= max(keysMin, keys.count / 20) }
        guard large.isEmpty else {
            let rest = byWord.filter { large[$0.key] == nil }.flatMap(\.value)
            return large.flatMap { groups(of: $1, sharing: $0.count) }
                + groups(of: rest, sharing: shared)
        }
        let prefix = String(decoding: keys[0][..<shared], as: UTF8.self)
        // Counters under the same prefix must not hide sessions.
        return Dictionary(grouping: keys) { $0.count - shared >= idBytesMin }
            .filter { hasIDs, keys in keys.count >= keysMin && (hasIDs || shared > 0) }
            .map { KeyGroup(prefix: prefix, keys: $1, hasIDs: $0) }
    }

    /// Returns the index after the next separator; `nil` if the bytes before that may be an id.
    static func endOfWord(in key: ArraySlice<UInt8>, from start: Int) -> Int? {
        guard
            let end = key[start...].prefix(wordBytesMax + 1).firstIndex(where: separators.contains),
            end - key.startIndex < prefixBytesMax,
            key[start..<end].allSatisfy({ 0x20..<0x7f ~= $0 })
        else { return nil }
        // A word may have one short number, as in `v2` or `k8s`.
        let numbers = key[start..<end].split { !(0x30...0x39 ~= $0) }
        return numbers.count <= 1 && numbers.joined().count <= 4 ? end + 1 : nil
    }

    /// Whether most examples are locks, counters, indexes, about to end, or hold the id of a
    /// native session, whose logout needs no rule.
    func isExplained(by examples: [Example]) -> Bool {
        // Such a session may be brief, or hold just the number of its user.
        let isNamedSession = hasIDs && prefix.lowercased().contains("sess")
        let explained = examples.count { key in
            let name = String(decoding: key.name, as: UTF8.self)
            let words = name.lowercased().split { !$0.isLetter }.map(String.init)
            let isLock = name.contains("Lock") || !Self.lockWords.isDisjoint(with: words)
            let isCounter = key.values.allSatisfy {
                Int64(String(decoding: $0, as: UTF8.self)) != nil
            }
            let isBrief = 0...Self.briefMilliseconds ~= key.milliseconds
            let isNative = key.values.count == 1 && SessionID(parsing: key.values[0]) != nil
            return isLock || isNative || !["string", "hash"].contains(key.type)
                || (isNamedSession ? isCounter && key.milliseconds < 0 : isCounter || isBrief)
        }
        return 2 * explained > examples.count
    }
}
