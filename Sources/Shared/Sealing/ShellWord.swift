// Quotes a path or name for a shell command that is suggested to an operator.

extension String {
    /// The text as one shell word: unchanged if possible, otherwise in quotes.
    package var shellWord: String {
        let isShellSafe = utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "/"), UInt8(ascii: "."),
                UInt8(ascii: "_"), UInt8(ascii: "-"), UInt8(ascii: "+"), UInt8(ascii: ":"),
                UInt8(ascii: "@"), UInt8(ascii: "%"), UInt8(ascii: ","):
                true
            default: false
            }
        }
        if isShellSafe, !isEmpty { return self }
        // Split bytes: a quote and a combining mark after it are a single `Character`.
        let parts = utf8.split(separator: UInt8(ascii: "'"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        return "'" + parts.joined(separator: "'\\''") + "'"
    }
}
