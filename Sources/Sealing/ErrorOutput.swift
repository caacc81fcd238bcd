// Sanitizes a command's standard error for logging: keeps the tail, removes control characters, and
// redacts anything that looks like a key or token. A shell script run with `set -x` prints all its
// arguments there.

struct ErrorOutput {
    /// The last bytes, at most `Limits.errorOutputBytesMax`.
    private var end: [UInt8] = []
    private var isCut = false

    mutating func append(_ bytes: ArraySlice<UInt8>) {
        end += bytes.suffix(Limits.errorOutputBytesMax)
        isCut = isCut || bytes.count > Limits.errorOutputBytesMax
        guard end.count > Limits.errorOutputBytesMax else { return }
        end.removeFirst(end.count - Limits.errorOutputBytesMax)
        isCut = true
    }

    var text: String {
        var shown: [UInt8] = []
        var rest = end[...]
        // Truncation may have left a key fragment that is too short to be recognized.
        if isCut { rest = rest.drop { Self.isKeyCharacter($0) } }
        while !rest.isEmpty {
            let run = rest.prefix { Self.isKeyCharacter($0) }
            shown += Self.redacted(run)
            let others = rest.dropFirst(run.count).prefix { !Self.isKeyCharacter($0) }
            // Control characters could manipulate the terminal.
            shown += others.map { $0 < 0x20 || $0 == 0x7f ? UInt8(ascii: " ") : $0 }
            rest = rest.dropFirst(run.count + others.count)
        }
        let words = shown.split(separator: UInt8(ascii: " "))
        return words.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
    }

    /// Returns `run`, or "..." if it is long enough to be a key. In a path, which starts with a
    /// slash, each component is checked separately.
    private static func redacted(_ run: ArraySlice<UInt8>) -> [UInt8] {
        let slash = UInt8(ascii: "/")
        let parts =
            run.first == slash
            ? run.split(separator: slash, omittingEmptySubsequences: false) : [run]
        let shown = parts.map { part in
            part.count > Limits.repeatedRunMax ? Array("...".utf8)[...] : part
        }
        return Array(shown.joined(separator: [slash]))
    }

    /// Whether the byte can be part of hexadecimal digits, base64 of either alphabet, or a UUID.
    private static func isKeyCharacter(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"),
            UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "-"), UInt8(ascii: "_"),
            UInt8(ascii: "+"), UInt8(ascii: "/"), UInt8(ascii: "="):
            true
        default: false
        }
    }
}
