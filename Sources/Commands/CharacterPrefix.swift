// Truncates text at a character boundary: a partial character is invalid UTF-8, which breaks
// clients that decode replies.

extension ArraySlice<UInt8> {
    /// Returns at most the first `count` bytes, without splitting a UTF-8 character. If invalid
    /// UTF-8 has no character boundary near `count`, cuts at `count`.
    func prefix(utf8Bytes count: Int) -> ArraySlice<UInt8> {
        guard self.count > count else { return self }
        let end = startIndex + count
        // A character has at most three continuation bytes after its first byte.
        for start in stride(from: end, through: Swift.max(startIndex, end - 3), by: -1)
        where self[start] & 0xc0 != 0x80 {
            return self[..<start]
        }
        return self[..<end]
    }
}
