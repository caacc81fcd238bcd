// Quotes a path or name for a shell command that is suggested to an operator.

extension String {
    /// The text as one shell word: unchanged if possible, otherwise in quotes.
    package var shellWord: String {
        let isShellSafe = utf8.allSatisfy { $0.isAlphanumeric || "/._-+:@%,".utf8.contains($0) }
        if isShellSafe, !isEmpty { return self }
        // Split bytes: a quote and a combining mark after it are a single `Character`.
        let parts = utf8.split(separator: UInt8(ascii: "'"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        return "'" + parts.joined(separator: "'\\''") + "'"
    }
}

extension UInt8 {
    /// Whether this is a letter or a digit of ASCII.
    var isAlphanumeric: Bool { 0x30...0x39 ~= self || 0x61...0x7a ~= self | 0x20 }
}
