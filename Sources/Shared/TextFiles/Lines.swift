// Splits text into lines, whichever system has saved it: CR, LF and CRLF each end one.

extension String {
    /// The lines without trailing spaces and tabs; there is at least one.
    package var trimmedLines: [String] {
        split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r" || $0 == "\r\n" }.map {
            String($0.dropLast($0.reversed().prefix { $0 == " " || $0 == "\t" }.count))
        }
    }
}

extension [UInt8] {
    /// The lines of a format that has only ASCII, as keys and certificates do, without indentation.
    /// Other bytes carry nothing there, and are dropped. No `String` gets a copy of a key.
    package var asciiLines: [ArraySlice<UInt8>] {
        let (carriageReturn, lineFeed) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
        return filter { 1..<0x80 ~= $0 }.replacing([carriageReturn, lineFeed], with: [lineFeed])
            .split(omittingEmptySubsequences: false) { $0 == carriageReturn || $0 == lineFeed }
            .map { $0.drop(while: " \t".utf8.contains) }
    }
}
