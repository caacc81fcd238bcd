// Seals data at rest: AES-256-GCM with a key that is derived for each object.
//
// In: a ring of master keys, a purpose, plaintext, a number, and associated data to authenticate.
// Out: a "box", which is the ciphertext followed by a 16-byte tag. Opening reverses this.
//
// An object is a journal row or a snapshot file, and consists of numbered boxes. A `SealingContext`
// holds its key.
//
//     key of an object = HKDF-SHA256(master key, the object's random salt, purpose)
//     nonce of a box   = 4 zero bytes, then the box's number (8 bytes, big-endian)
//
// Two boxes with the same key and nonce reveal the XOR of their plaintexts and allow forgeries. So
// all security depends on these rules:
// - Use a context for one object only, and never use a number twice in it.
// - Never seal with a context from `resume`: that could repeat a number.
// - Draw each salt at random. Never rely on a value such as a term and an index for uniqueness:
//   after a disk image is restored, it repeats with different data.
//
// The purpose separates the keys of different kinds of objects; change it whenever the meaning of
// the sealed data changes.
//
// Opened data is returned as a whole, and only if it is authentic. Lengths are not hidden.

package import Bytes
import Crypto
import FoundationEssentials

/// The key of one object. See the rules at the top of this file.
package struct SealingContext: Sendable {
    /// The size of the authentication tag that sealing appends.
    package static let tagByteCount = 16
    private static let nonceBytes = 12
    private static let firstNonce = nonce(0)

    private let secret: SecretKey

    init(_ master: SecretKey, salt: [UInt8], purpose: String) {
        self.init(derived: master.derived(salt: salt, info: Array(purpose.utf8)))
    }

    /// Creates a context with the object's own key.
    init(derived secret: SecretKey) {
        self.secret = secret
    }

    /// Encrypts `plaintext`. Returns the ciphertext followed by the tag, which also authenticates
    /// `associated` and `number`. `number` must never be reused in this context.
    package func seal(
        _ plaintext: ArraySlice<UInt8>,
        number: UInt64,
        associated: ArraySlice<UInt8>
    ) -> [UInt8] {
        var box = ByteWriter(capacity: plaintext.count + Self.tagByteCount)
        associated.withUnsafeBytes { seal(plaintext, number: number, associated: $0, into: &box) }
        return box.bytes
    }

    /// Does the same, and appends the result to `writer`.
    package func seal(
        _ plaintext: ArraySlice<UInt8>,
        number: UInt64,
        associated: UnsafeRawBufferPointer,
        into writer: inout ByteWriter
    ) {
        precondition(plaintext.count <= Limits.plaintextBytesMax)
        do {
            let sealed = try AES.GCM.seal(
                plaintext,
                using: secret.key,
                nonce: number == 0 ? Self.firstNonce : Self.nonce(number),
                authenticating: associated
            )
            guard let combined = sealed.combined else { preconditionFailure("a nonce of 96 bits") }
            combined.withUnsafeBytes { writer.write(raw: .init(rebasing: $0[Self.nonceBytes...])) }
        } catch {
            // AES-GCM only rejects a wrong key size or an oversized plaintext; both are ruled out.
            preconditionFailure("a key of 32 bytes seals: \(error)")
        }
    }

    /// Decrypts a box that was sealed in this context with the same number and associated data.
    package func open(
        _ box: ArraySlice<UInt8>,
        number: UInt64,
        associated: ArraySlice<UInt8>
    ) throws(SealError) -> [UInt8] {
        guard box.count >= Self.tagByteCount else { throw .notAuthentic }
        do {
            let sealed = try AES.GCM.SealedBox(
                nonce: Self.nonce(number),
                ciphertext: box.dropLast(Self.tagByteCount),
                tag: box.suffix(Self.tagByteCount)
            )
            return Array(try AES.GCM.open(sealed, using: secret.key, authenticating: associated))
        } catch {
            // The sizes are valid, so the tag does not match.
            throw .notAuthentic
        }
    }

    private static func nonce(_ number: UInt64) -> AES.GCM.Nonce {
        var bytes = [UInt8](repeating: 0, count: nonceBytes)
        for index in 0..<8 {
            bytes[4 + index] = UInt8(truncatingIfNeeded: number >> UInt64(56 - 8 * index))
        }
        do {
            return try AES.GCM.Nonce(data: bytes)
        } catch {
            preconditionFailure("12 bytes are a nonce: \(error)")
        }
    }
}

extension SealingContext: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    package var description: String { "a sealing context" }
    package var debugDescription: String { description }
    package var customMirror: Mirror { Mirror(self, children: [:]) }
}
