// The cursor of SCAN, which walks through one group after another.

import HoldfastWire

/// A SCAN cursor: a group and a position in it. 0 is the start of the first group, and also the
/// cursor after the last group.
///
///     bit 63: 0 | bit 62: this group only | bits 32...47: group | bits 0...31: position
package struct ScanCursor: Sendable, Equatable {
    var group: Int
    var position: UInt64
    /// Set in requests between nodes, which scan a single group.
    var isSingleGroup = false

    static let invalid = ErrorReply("ERR invalid cursor")
}

extension ScanCursor {
    /// Returns `nil` if the text is not a valid cursor.
    init?(_ text: String) {
        guard let rawValue = UInt64(text), text.utf8.first != UInt8(ascii: "+") else { return nil }
        // Of the top 16 bits, only bit 62 may be set.
        guard rawValue >> 48 & ~0x4000 == 0 else { return nil }
        group = Int(rawValue >> 32 & 0xffff)
        position = rawValue & 0xffff_ffff
        isSingleGroup = rawValue >> 62 & 1 == 1
    }

    var text: String {
        String((isSingleGroup ? 1 << 62 : 0) | UInt64(group) << 32 | position)
    }
}
