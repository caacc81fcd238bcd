// Derives a key with HKDF-SHA256 (RFC 5869) from swift-crypto's SHA-256. Each commit derives one,
// and the library's generic `HKDF` spends as much on its buffers as on hashing. A test compares the
// two.

import Crypto
import Glibc

enum KeyDerivation {
    private static let blockBytes = 64

    /// Returns a key of 32 bytes.
    static func key(from master: SymmetricKey, salt: [UInt8], info: [UInt8]) -> SymmetricKey {
        let extracted = salt.withUnsafeBytes { salt in
            master.withUnsafeBytes { hmac(key: salt, $0) }
        }
        let expanded = extracted.withUnsafeBytes { key in
            (info + CollectionOfOne(1)).withUnsafeBytes { hmac(key: key, $0) }
        }
        return expanded.withUnsafeBytes { SymmetricKey(data: $0) }
    }

    /// RFC 2104.
    private static func hmac(key: UnsafeRawBufferPointer, _ text: UnsafeRawBufferPointer)
        -> SHA256Digest
    {
        guard key.count <= blockBytes else {
            return SHA256.hash(data: key).withUnsafeBytes { hmac(key: $0, text) }
        }
        return hash(key, pad: 0x36, text).withUnsafeBytes { hash(key, pad: 0x5c, $0) }
    }

    private static func hash(
        _ key: UnsafeRawBufferPointer,
        pad: UInt8,
        _ text: UnsafeRawBufferPointer
    )
        -> SHA256Digest
    {
        var hash = SHA256()
        var block = SIMD8<UInt64>()
        withUnsafeMutableBytes(of: &block) { $0.copyMemory(from: key) }
        block ^= SIMD8(repeating: UInt64(pad) * 0x0101_0101_0101_0101)
        withUnsafeBytes(of: &block) { hash.update(bufferPointer: $0) }
        explicit_bzero(&block, blockBytes)
        hash.update(bufferPointer: text)
        return hash.finalize()
    }
}
