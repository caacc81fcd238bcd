// A 256-bit secret key. Only this type holds keys, and printing, dumping or reflecting it, or a
// value that contains it, reveals nothing: a key in a log is compromised.
//
// In: random bytes of the system, or 32 bytes of a ring's text. Out: the key's id, derived keys,
// and its digits for the ring's text. swift-crypto wipes the key's bytes when the last copy is
// gone; Swift cannot wipe the text from which the key was read.

import Bytes
import Crypto
import Glibc

struct SecretKey: Equatable, Sendable {
    static let byteCount = 32
    private static let idPrefix = Array("holdfast key id".utf8)

    let key: SymmetricKey

    /// Creates a key from the system's secure random source.
    static func random() -> SecretKey { SecretKey(SymmetricKey(size: .bits256)) }

    init(_ key: SymmetricKey) { self.key = key }

    /// Returns `nil` unless there are 32 bytes.
    init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.init(SymmetricKey(data: bytes))
    }

    /// The first 8 bytes of SHA-256("holdfast key id" + key), as a big-endian number.
    var id: KeyID {
        var hash = SHA256()
        hash.update(data: Self.idPrefix)
        key.withUnsafeBytes { hash.update(bufferPointer: $0) }
        let word = hash.finalize().prefix(8).reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
        return KeyID(rawValue: word)
    }

    /// Keeps the key's page out of swap, for as long as the process lives. Returns `false`, with
    /// `errno`, if the system refuses.
    func lockInMemory() -> Bool { key.withUnsafeBytes { mlock($0.baseAddress, $0.count) == 0 } }

    /// The key in hexadecimal. Use only to encode the ring.
    var digits: [UInt8] { key.withUnsafeBytes { Hex.digits($0) } }

    /// Derives a key of 32 bytes with HKDF-SHA256 (RFC 5869).
    func derived(salt: [UInt8], info: [UInt8]) -> SecretKey {
        SecretKey(KeyDerivation.key(from: key, salt: salt, info: info))
    }
}

extension SecretKey: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    var description: String { "secret" }
    var debugDescription: String { description }
    /// Without this, `dump` and other reflection would reveal the key.
    var customMirror: Mirror { Mirror(self, children: [:]) }
}
