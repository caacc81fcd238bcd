// Errors in the text of a key ring, or in a requested change. Each description says what to do
// next. None quotes anything from a key's line except its number and id, because error texts end up
// in logs. None suggests creating new keys, because data may be sealed with the old ones.

/// Why a ring cannot be parsed or modified.
package enum KeyRingError: Error, Hashable, Sendable {
    // Parsing errors.

    case missingHeader
    case unknownFormat(UInt32)
    case tooLong
    case invalidLine(Int)
    case keyIDMismatch(line: Int)
    case repeatedKey(KeyID, line: Int)
    case tooManyKeys
    case activeMissing(KeyID)
    case truncated
    case textAfterChecksum(line: Int)
    case checksumMismatch

    // Modification errors.

    case unknownKey(KeyID)
    case isActive(KeyID)
    case keyExists(KeyID)
    case full
}

extension KeyRingError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .missingHeader:
            "this is not the text of a keys file: the first line must be 'holdfast keys 1'. "
                + Self.restoreHint
        case .unknownFormat(let format):
            "the keys have format \(format), and this build supports only "
                + "\(KeyRing.formatVersion). Use the version of Holdfast that wrote them."
        case .tooLong:
            "there are more than \(Limits.ringBytesMax) bytes, too many for a keys file. Remove "
                + "everything else."
        case .invalidLine(let number):
            "line \(number) is invalid. \(Self.restoreHint)"
        case .keyIDMismatch(let line):
            "the key in line \(line) does not match the id in that line. \(Self.restoreHint)"
        case .repeatedKey(let id, let line):
            "line \(line) repeats the key \(id). \(Self.restoreHint)"
        case .tooManyKeys:
            "there are more than \(Limits.keysMax) keys. \(Self.restoreHint)"
        case .activeMissing(let id):
            "the active key \(id) is not among the keys. \(Self.restoreHint)"
        case .truncated:
            "the last line, with the checksum, is missing. \(Self.restoreHint)"
        case .textAfterChecksum(let line):
            "line \(line) follows the line with the checksum, which must be the last. Keep a copy, "
                + "and remove everything after the checksum's line."
        case .checksumMismatch:
            "the checksum does not match: a line was changed or lost. \(Self.restoreHint)"
        case .unknownKey(let id):
            "there is no key \(id). 'holdfast keys list FILE' shows all keys."
        case .isActive(let id):
            "the key \(id) is active and cannot be removed. Activate another one first: "
                + "'holdfast keys rotate FILE KEY'."
        case .keyExists(let id):
            "the key \(id) has already been added; there is nothing to do."
        case .full:
            "there are already \(Limits.keysMax) keys, the maximum. Remove one that no data is "
                + "sealed with any more: 'holdfast keys remove FILE KEY'."
        }
    }

    private static let restoreHint =
        "Copy the keys from another node or from a backup: no other keys can read the data that "
        + "was sealed with them."
}
