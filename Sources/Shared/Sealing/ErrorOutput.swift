// Sanitizes a command's standard error for logging: keeps the tail, removes control characters, and
// redacts anything that looks like a key or token. A shell script run with `set -x` prints all its
// arguments there.

struct ErrorOutput {
    /// The last bytes, at most `Limits.errorOutputBytesMax`.
    private var tail: [UInt8] = []
    private var isTruncated = false

    mutating func append(_ bytes: ArraySlice<UInt8>) {
        tail += bytes.suffix(Limits.errorOutputBytesMax)
        isTruncated = isTruncated || bytes.count > Limits.errorOutputBytesMax
        guard tail.count > Limits.errorOutputBytesMax else { return }
        tail.removeFirst(tail.count - Limits.errorOutputBytesMax)
        isTruncated = true
    }

    /// The sanitized tail, as a single line.
    var text: String {
        var sanitized: [UInt8] = []
        var rest = tail[...]
        // Truncation may have left a key fragment that is too short to be recognized.
        if isTruncated { rest = rest.drop { Self.isKeyCharacter($0) } }
        while !rest.isEmpty {
            let run = rest.prefix { Self.isKeyCharacter($0) }
            sanitized += Self.redacted(run)
            let others = rest.dropFirst(run.count).prefix { !Self.isKeyCharacter($0) }
            sanitized += others
            rest = rest.dropFirst(run.count + others.count)
        }
        // Control characters could manipulate the terminal, so they count as blanks.
        let scalars = String(decoding: sanitized, as: UTF8.self).unicodeScalars
        let words = scalars.split { $0 == " " || $0.properties.generalCategory == .control }
        return words.map { String(Substring($0)) }.joined(separator: " ")
    }

    /// Returns `run`, or "..." if it is long enough to be a key. In a path, each component is
    /// checked separately.
    private static func redacted(_ run: ArraySlice<UInt8>) -> [UInt8] {
        let slash = UInt8(ascii: "/")
        // Base64 can start with a slash, too, but almost always has a byte that is rare in paths.
        let isPath = run.first == slash && !run.contains { isRareInPaths($0) }
        let parts = isPath ? run.split(separator: slash, omittingEmptySubsequences: false) : [run]
        let sanitized = parts.map { part in
            part.count > Limits.unredactedRunMax ? Array("...".utf8)[...] : part
        }
        return Array(sanitized.joined(separator: [slash]))
    }

    private static func isRareInPaths(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "+"), UInt8(ascii: "="): true
        default: false
        }
    }

    /// Whether the byte can be part of hexadecimal digits, base64 of either alphabet, or a UUID.
    private static func isKeyCharacter(_ byte: UInt8) -> Bool {
        byte.isAlphanumeric || "-_+/=".utf8.contains(byte)
    }
}
