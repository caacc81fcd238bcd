// Chooses the keys that move to Holdfast while all others stay on an application's old Redis. The
// proxy, the import and the export must agree on them.

package struct SessionNames: Sendable {
    /// The operator's prefixes, in addition to those of frameworks.
    private let prefixes: [[UInt8]]

    package init(prefixes: [String] = []) { self.prefixes = prefixes.map { Array($0.utf8) } }

    package func contains(_ name: UnsafeRawBufferPointer) -> Bool {
        prefixes.contains { name.starts(with: $0) } || SessionFormat.isNamed(name)
    }

    /// Whether a pattern of SCAN or KEYS asks for sessions: it has one of their prefixes, or a word
    /// that begins with "sess".
    package func areSought(by pattern: [UInt8]) -> Bool {
        let text = pattern.prefix(KeyspaceLimits.patternBytes).filter { $0 != UInt8(ascii: "\\") }
        let words = text.map { $0 | 0x20 }.split { !(0x61...0x7a ~= $0) }
        return words.contains { $0.starts(with: "sess".utf8) }
            || prefixes.contains { text.firstRange(of: $0) != nil }
            || text.withUnsafeBytes(SessionFormat.hasLabel)
    }
}
