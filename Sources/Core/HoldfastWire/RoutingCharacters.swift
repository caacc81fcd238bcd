// Computes routing characters: a three-character suffix that makes a key hash to a chosen slot. The
// key must have no hash tag. Session ids and handles end in such a suffix, so that Redis Cluster
// clients route them to the slot of the session's subject (its user).
//
// A key's slot is the low 14 bits of its CRC-16, and CRC-16 is linear:
//
//     crc(prefix + suffix) = crc(prefix + three zero bytes) XOR crc(suffix)
//
// So the suffix must itself hash to `slot XOR crc(prefix + three zero bytes)`, in the low 14 bits.
// One table from slots to suffixes therefore works for every prefix.
//
// There are 64^3 suffixes for 16,384 slots, so about 16 suffixes fit each slot. The table holds the
// first one, which is the canonical suffix.

enum RoutingCharacters {
    static let count = 3

    /// The digits of base64url (RFC 4648 section 5).
    static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8
    )

    /// The value of each digit; `noDigit` for other bytes.
    static let values: [UInt8] = {
        var values = [UInt8](repeating: noDigit, count: 256)
        for (value, digit) in alphabet.enumerated() { values[Int(digit)] = UInt8(value) }
        return values
    }()

    static let noDigit: UInt8 = 255

    /// Returns the suffix that makes a prefix with the checksum `crc` hash to `slot`.
    static func characters(after crc: UInt16, for slot: UInt16) -> (UInt8, UInt8, UInt8) {
        let zeroPaddedCRC = CRC16.update(crc, repeatElement(0, count: count))
        let packed = table[Int(HashSlot.slot(ofChecksum: zeroPaddedCRC ^ slot))]
        let alphabet = alphabet
        return (
            alphabet[Int(packed >> 12)], alphabet[Int(packed >> 6 & 63)],
            alphabet[Int(packed & 63)]
        )
    }

    /// Sets the last characters of `text` to the suffix that makes it hash to `slot`.
    static func finish(_ text: UnsafeMutableRawBufferPointer, for slot: UInt16) {
        let end = text.count - count
        let crc = CRC16.update(0, UnsafeRawBufferPointer(rebasing: text[..<end]))
        (text[end], text[end + 1], text[end + 2]) = characters(after: crc, for: slot)
    }

    /// Appends that suffix.
    static func append(to text: inout [UInt8], for slot: UInt16) {
        text += repeatElement(0, count: count)
        text.withUnsafeMutableBytes { finish($0, for: slot) }
    }

    /// Appends one character for the low six bits of each byte.
    static func append(digits: ArraySlice<UInt8>, to text: inout [UInt8]) {
        let alphabet = alphabet
        let start = text.count
        text += digits
        text.withUnsafeMutableBufferPointer {
            for index in start..<$0.count { $0[index] = alphabet[Int($0[index] & 63)] }
        }
    }

    /// Returns the slot of `text`; `nil` unless it ends in the canonical suffix that `append` adds.
    /// `text` must be longer than `count` and have no braces before the suffix. `crc` is the
    /// checksum of the bytes before `text`, and then includes it.
    static func slot(of text: UnsafeRawBufferPointer, crc: inout UInt16) -> UInt16? {
        let suffix = UnsafeRawBufferPointer(rebasing: text[(text.count - count)...])
        let canonical = table[Int(HashSlot.slot(ofChecksum: CRC16.update(0, suffix)))]
        guard digits(of: suffix) == UInt64(canonical) else { return nil }
        crc = CRC16.update(crc, text)
        return HashSlot.slot(ofChecksum: crc)
    }

    /// Returns the values of the last ten digits, six bits each; `nil` if any byte is no digit.
    @inline(__always)
    static func digits(of text: UnsafeRawBufferPointer) -> UInt64? {
        values.withUnsafeBufferPointer { values in
            var (packed, seen): (UInt64, UInt8) = (0, 0)
            for index in 0..<text.count {
                seen |= values[Int(text[index])]
                packed = packed << 6 | UInt64(values[Int(text[index])])
            }
            return seen == noDigit ? nil : packed
        }
    }

    /// For each slot, the first suffix that hashes to it, as three digit values of six bits each.
    /// A test checks that all 16,384 slots are covered. Computed once per process, in 262,144
    /// steps.
    static let table: [UInt32] = {
        var table = [UInt32](repeating: unset, count: HashSlot.count)
        var packed: UInt32 = 0
        for first in alphabet {
            let crcAfterFirst = CRC16.update(0, CollectionOfOne(first))
            for second in alphabet {
                let crcAfterSecond = CRC16.update(crcAfterFirst, CollectionOfOne(second))
                for third in alphabet {
                    let slot = Int(
                        HashSlot.slot(
                            ofChecksum: CRC16.update(crcAfterSecond, CollectionOfOne(third))
                        )
                    )
                    if table[slot] == unset { table[slot] = packed }
                    packed += 1
                }
            }
        }
        return table
    }()

    /// Marks a slot of `table` that has no suffix yet. Greater than all 18-bit values.
    static let unset = UInt32.max
}
