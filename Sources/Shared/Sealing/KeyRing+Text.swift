// A key ring as text, in a file or from a command, readable for operators:
//
//     holdfast keys 1
//     active 1f2e3d4c5b6a7988
//     key 1f2e3d4c5b6a7988 2026-11-27T22:40:00Z 64 hexadecimal digits
//     key 0b3c30a370dd23a0 2027-11-27T09:12:31Z 64 hexadecimal digits
//     crc32c 5f0a91c2        (of the lines above)
//
// The keys are in the order in which they were added. The style of line ends, extra blanks and
// empty lines are ignored, because vaults, editors and copying change them. The input is untrusted:
// parsing never traps, and errors never quote a line with a key. The bytes of a key are read
// directly from the input; only other words become strings.

import Bytes
import TextFiles

extension KeyRing {
    static let formatVersion: UInt32 = 1

    /// The ring's text. It contains the keys.
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        // One allocation: a growing array would leave copies of keys in memory.
        bytes.reserveCapacity(Limits.ringBytesMax)
        bytes += "holdfast keys \(Self.formatVersion)\nactive \(active)\n".utf8
        for entry in entries {
            bytes += "key \(entry.id) \(entry.created) ".utf8
            bytes += entry.secret.digits
            bytes.append(UInt8(ascii: "\n"))
        }
        let checksum = CRC32C.checksum(bytes)
        let word = (0..<4).map { UInt8(truncatingIfNeeded: checksum >> (24 - 8 * $0)) }
        bytes += "crc32c ".utf8
        bytes += Hex.digits(word)
        bytes.append(UInt8(ascii: "\n"))
        return bytes
    }

    /// Decodes a ring. Parsing is lenient, but the result must encode to the same words.
    package init(decoding bytes: [UInt8]) throws(KeyRingError) {
        guard bytes.count <= Limits.ringBytesMax else { throw .tooLong }
        let lines = Line.all(of: bytes)
        try Self.checkHeader(lines.first)
        guard let end = lines.lastIndex(where: { $0.words[0].equals("crc32c") }) else {
            throw .truncated
        }
        guard end == lines.count - 1 else { throw .textAfterChecksum(line: lines[end + 1].number) }
        let body = lines.dropFirst().dropLast()
        guard let first = body.first, first.words.count == 2, first.words[0].equals("active"),
            let active = KeyID(first.words[1].text)
        else { throw .invalidLine(body.first?.number ?? 2) }
        let entries = try Self.entries(of: body.dropFirst())
        guard entries.contains(where: { $0.id == active }) else { throw .activeMissing(active) }
        self.init(unchecked: entries, active: active)
        // This compares the checksum, too.
        let reencoded = Line.all(of: encoded)
        let isSame = lines.elementsEqual(reencoded) {
            $0.words.map(\.bytes) == $1.words.map(\.bytes)
        }
        guard isSame else { throw .checksumMismatch }
    }

    private static func checkHeader(_ line: Line?) throws(KeyRingError) {
        guard let words = line?.words, words.count == 3, words[0].equals("holdfast"),
            words[1].equals("keys"), let format = UInt32(words[2].text)
        else { throw .missingHeader }
        guard format == formatVersion else { throw .unknownFormat(format) }
    }

    private static func entries(of lines: ArraySlice<Line>) throws(KeyRingError) -> [Entry] {
        var entries: [Entry] = []
        for line in lines {
            guard entries.count < Limits.keysMax else { throw .tooManyKeys }
            let entry = try Entry(line)
            guard !entries.contains(where: { $0.id == entry.id }) else {
                throw .repeatedKey(entry.id, line: line.number)
            }
            entries.append(entry)
        }
        return entries
    }
}

extension KeyRing.Entry {
    fileprivate init(_ line: Line) throws(KeyRingError) {
        let words = line.words
        guard words.count == 4, words[0].equals("key"), let id = KeyID(words[1].text),
            let created = CreationTime(words[2].text), let bytes = Hex.bytes(words[3].bytes),
            let secret = SecretKey(bytes: bytes)
        else { throw .invalidLine(line.number) }
        self.init(secret, created: created)
        guard self.id == id else { throw .keyIDMismatch(line: line.number) }
    }
}

/// A line that is not empty: its words, and its number in the text, from 1.
private struct Line {
    let number: Int
    let words: [Word]

    static func all(of bytes: [UInt8]) -> [Line] {
        bytes.asciiLines.enumerated().compactMap { index, line in
            let words = line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
                .map { Word(bytes: $0) }
            return words.isEmpty ? nil : Line(number: index + 1, words: words)
        }
    }
}

/// Bytes between blanks.
private struct Word {
    let bytes: ArraySlice<UInt8>

    var text: String { String(decoding: bytes, as: UTF8.self) }

    func equals(_ expected: String) -> Bool { bytes.elementsEqual(expected.utf8) }
}
