// The id of a master key. It is derived from the key (see `SecretKey.id`), so a wrong key never has
// the right id: it is reported as a missing key. An id reveals nothing about the key, and may
// appear in files, logs and replies.

import Bytes

/// The id of a master key: 64 bits of its hash. As text, 16 lower-case hexadecimal digits.
package struct KeyID: Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) {
        self.rawValue = rawValue
    }
}

extension KeyID: LosslessStringConvertible {
    /// Returns `nil` unless the text has exactly the form of `description`.
    package init?(_ text: String) {
        // `UInt64` also accepts a sign and upper-case digits; the comparison below rejects them.
        guard text.utf8.count == 16, let value = UInt64(text, radix: 16) else { return nil }
        rawValue = value
        guard description == text else { return nil }
    }

    package var description: String { rawValue.hexadecimal }
}
