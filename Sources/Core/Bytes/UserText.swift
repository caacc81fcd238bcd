// Normalizes the encoding and line endings of user-provided text files: configurations, keys and
// lists of session handles.
//
// The input is UTF-8, or UTF-16 with a byte order mark; no other encoding is guessed. The output is
// UTF-8, with one LF after each line. These are removed:
//
//   - a byte order mark at the start of a line,
//   - spaces and tabs at the end of a line,
//   - empty lines at the end of the text.
//
// Errors never quote the text, because it may contain keys.

/// Converts text to one normal form, however it was saved.
package enum UserText {
    /// Normalizes `bytes`. UTF-8 input is changed in place, because it may be huge or contain keys.
    /// Does not check that the input is valid UTF-8.
    package static func normalize(_ bytes: inout [UInt8]) throws(UserTextError) {
        if let isBigEndian = isBigEndianUTF16(bytes) {
            bytes = try utf8(ofUTF16: bytes[2...], isBigEndian: isBigEndian)
        }
        var lines = LineNormalizer(bytes)
        // Drop this reference, so that copy-on-write does not duplicate the storage.
        bytes = []
        bytes = try lines.finish()
    }

    /// Returns the normalized text. Also throws if it is not valid UTF-8.
    package static func string(_ bytes: consuming [UInt8]) throws(UserTextError) -> String {
        var normalized = bytes
        try normalize(&normalized)
        if let text = String(validating: normalized, as: UTF8.self) { return text }
        let lines = normalized.split(separator: lineFeed, omittingEmptySubsequences: false)
        let valid = lines.prefix { String(validating: $0, as: UTF8.self) != nil }
        throw .notUTF8(line: valid.count + 1)
    }

    /// Returns whether the UTF-16 byte order mark is big-endian; `nil` if there is no such mark.
    private static func isBigEndianUTF16(_ bytes: [UInt8]) -> Bool? {
        switch (bytes.first, bytes.dropFirst().first) {
        case (0xfe, 0xff): true
        case (0xff, 0xfe): false
        default: nil
        }
    }

    private static func utf8(
        ofUTF16 bytes: ArraySlice<UInt8>,
        isBigEndian: Bool
    ) throws(UserTextError) -> [UInt8] {
        guard bytes.count.isMultiple(of: 2) else { throw .brokenUTF16 }
        let units = stride(from: bytes.startIndex, to: bytes.endIndex, by: 2).lazy.map { index in
            let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return isBigEndian ? first << 8 | second : second << 8 | first
        }.makeIterator()
        var text: [UInt8] = []
        // Enough for any text: each unit takes at most three bytes. A growing array would leave
        // copies of keys in memory.
        text.reserveCapacity(bytes.count / 2 * 3)
        let isMalformed = transcode(
            units,
            from: UTF16.self,
            to: UTF8.self,
            stoppingOnError: true
        ) { text.append($0) }
        guard !isMalformed else { throw .brokenUTF16 }
        return text
    }
}

private let lineFeed = UInt8(ascii: "\n")
private let carriageReturn = UInt8(ascii: "\r")

/// Normalizes lines in place. The write position never passes the read position.
private struct LineNormalizer {
    private var bytes: [UInt8]
    /// The write position: the number of normalized bytes so far.
    private var count = 0
    private var lineStart = 0
    private var lineNumber = 1

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    mutating func finish() throws(UserTextError) -> [UInt8] {
        var readIndex = 0
        while readIndex < bytes.count {
            let byte = bytes[readIndex]
            readIndex += 1
            switch byte {
            case carriageReturn:
                if readIndex < bytes.count, bytes[readIndex] == lineFeed { readIndex += 1 }
                endLine()
            case lineFeed:
                endLine()
            case 0:
                throw .zeroByte(line: lineNumber)
            case 0xef where count == lineStart && bytes[readIndex...].starts(with: [0xbb, 0xbf]):
                // Concatenated files can have a byte order mark at the start of any line.
                readIndex += 2
            default:
                bytes[count] = byte
                count += 1
            }
        }
        trimTrailingBlanks()
        while count > 0, bytes[count - 1] == lineFeed { count -= 1 }
        bytes.removeLast(bytes.count - count)
        if count > 0 { bytes.append(lineFeed) }
        return bytes
    }

    private mutating func endLine() {
        trimTrailingBlanks()
        bytes[count] = lineFeed
        count += 1
        lineStart = count
        lineNumber += 1
    }

    /// Removes spaces and tabs from the end of the current line.
    private mutating func trimTrailingBlanks() {
        while count > lineStart, [UInt8(ascii: " "), UInt8(ascii: "\t")].contains(bytes[count - 1])
        { count -= 1 }
    }
}

/// The reason why bytes cannot be read as text.
package enum UserTextError: Error, Hashable, Sendable {
    /// The line is not valid UTF-8: the file uses a legacy encoding or is binary.
    case notUTF8(line: Int)
    /// The line has a zero byte: the file is UTF-16 without a byte order mark, or binary.
    case zeroByte(line: Int)
    /// The text starts with a UTF-16 byte order mark but is malformed or truncated.
    case brokenUTF16
}

extension UserTextError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .notUTF8(let line): "line \(line) is not UTF-8 text. Save the file as UTF-8"
        case .zeroByte(let line):
            "line \(line) has a zero byte: the file is binary, or UTF-16 without a byte order "
                + "mark. Save the file as UTF-8"
        case .brokenUTF16: "the text is UTF-16 and damaged or cut off. Save the file as UTF-8"
        }
    }
}
