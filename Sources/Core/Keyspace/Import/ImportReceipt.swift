// What a running import remembers of each key that it has copied. A receipt is the value of the
// key's mark; the mark of a key that was never copied is empty.

/// How a key relates to the running import.
package enum ImportState: String, CaseIterable, Sendable {
    /// The key does not exist, and no client has named it in a write.
    case absent
    /// A copy that no client has written.
    case copy
    /// A copy of which clients have changed only the deadline.
    case renewed
    /// A copy that a client has written.
    case changed
    /// A copy that the import has deleted.
    case dropped
    /// A key that may be a copy: from an ended import, or written before cluster level 4.
    case earlier
    /// A key that clients have created or deleted. The import never changes it.
    case own
}

package struct ImportReceipt: Equatable {
    /// One of `states`.
    var state: ImportState
    /// The key's deadline at the source in milliseconds; `UInt64.max` for none.
    var deadline: UInt64
    /// Only the tool reads it.
    var note: ArraySlice<UInt8>
    /// Whether a client has shortened the key's life here, as for a logout.
    var isShortened = false

    /// Deadlines of servers before Redis 7 are calculated, and vary by the time of a request.
    package static let toleranceMilliseconds: UInt64 = 2_000
    static let noteBytesMax = 48
    static let bytesMax = headerBytes + noteBytesMax
    private static let headerBytes = 9
    private static let shortenedBit: UInt8 = 128
    /// The first byte is an index of this list, plus `shortenedBit`.
    private static let states: [ImportState] = [.copy, .renewed, .changed, .dropped, .earlier]

    var bytes: ArraySlice<UInt8> {
        let tag =
            UInt8(Self.states.firstIndex(of: state) ?? 0) | (isShortened ? Self.shortenedBit : 0)
        return [tag] + withUnsafeBytes(of: deadline.bigEndian) { ArraySlice($0) } + note
    }

    /// Returns the receipt after a client's write; `nil` if the key is now the client's own.
    func written(isRenewal: Bool) -> ImportReceipt? {
        guard state != .dropped else { return nil }
        guard state != .earlier else { return self }
        var next = self
        next.state = isRenewal && state != .changed ? .renewed : .changed
        return next
    }

    /// Returns the later deadline, unless either side has shortened it: that may end a session.
    func merged(here: UInt64, source: UInt64) -> UInt64 {
        let earlier = min(here, source)
        return isShortened || Self.isWellBefore(earlier, deadline) ? earlier : max(here, source)
    }

    mutating func moveEnd(from old: UInt64, to new: UInt64) {
        guard new != old else { return }
        isShortened = Self.isWellBefore(new, max(old, deadline)) || isShortened && new < old
    }

    package static func isWellBefore(_ end: UInt64, _ other: UInt64) -> Bool {
        end < other && other - end > toleranceMilliseconds
    }
}

extension ImportReceipt {
    init?(_ bytes: ArraySlice<UInt8>?) {
        guard let bytes, bytes.count >= Self.headerBytes, let tag = bytes.first,
            tag & ~Self.shortenedBit < Self.states.count
        else { return nil }
        state = Self.states[Int(tag & ~Self.shortenedBit)]
        isShortened = tag >= Self.shortenedBit
        deadline = bytes.prefix(Self.headerBytes).dropFirst().reduce(0) { $0 << 8 | UInt64($1) }
        note = bytes.dropFirst(Self.headerBytes)
    }
}
