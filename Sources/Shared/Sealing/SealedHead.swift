// The head: the unencrypted start of a sealed (encrypted, see `Sealer.swift`) object.
//
//     8 bytes    id of the master key, little-endian
//     32 bytes   salt from which the object's own key is derived
//
// The head needs no authentication: a modified head yields a wrong or missing key, so the object
// cannot be opened.

package import Bytes

/// The id of a master key, and the salt of one object.
package struct SealedHead: Hashable, Sendable {
    /// The size of an encoded head.
    package static let byteCount = 8 + saltByteCount
    /// The salt is as long as a SHA-256 hash, so random salts never collide in practice.
    package static let saltByteCount = 32

    package let key: KeyID
    /// `saltByteCount` bytes.
    package let salt: [UInt8]

    package init(key: KeyID, salt: [UInt8]) {
        precondition(salt.count == Self.saltByteCount)
        self.key = key
        self.salt = salt
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = KeyID(rawValue: try reader.readUInt64())
        salt = Array(try reader.readBytes(count: Self.saltByteCount))
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(key.rawValue)
        writer.write(salt)
    }

}
