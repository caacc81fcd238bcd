// Implements the cryptography of sessions; `SessionSecrets` documents each function.
//
// - Secrets are hashed with SHA-256.
// - Ids come from the system's secure random source (getrandom on Linux). For a forwarded request
//   they come from SHA-512 of 32 such bytes and their purpose (`Envelope`).
// - Device signatures are ECDSA over P-256 with SHA-256.
// - When an id is rotated, the new secret is encrypted with AES-256-GCM. The key is derived from
//   the old secret (HKDF, RFC 5869). The handles (public halves) of both ids are the associated
//   data, so the ciphertext is valid only for that rotation.
//
// Layout of an encrypted secret, with sizes in bytes:
//
//     version (1) | nonce (12) | ciphertext (46) | tag (16)

package import Bytes
package import Commands
import Crypto
package import HoldfastWire
import Randomness
package import StateMachine

package struct SystemSecrets: SessionSecrets {
    private var seed: [UInt8]?

    package init() {}

    package func derived(from seed: [UInt8]) -> any SessionSecrets {
        var derived = self
        derived.seed = seed
        return derived
    }

    package func mintBytes(_ count: Int) -> [UInt8] { SystemRandom.bytes(count) }

    package func longDigest(of bytes: [UInt8]) -> [UInt8] {
        SHA512.hash(data: bytes).withUnsafeBytes { Array($0) }
    }

    package func sum(ofScript source: [UInt8]) -> String {
        String(decoding: Hex.digits(Array(Insecure.SHA1.hash(data: source))), as: UTF8.self)
    }

    /// Returns up to 64 unpredictable bytes.
    private func random(_ count: Int, for purpose: Unicode.Scalar) -> [UInt8] {
        guard let seed else { return SystemRandom.bytes(count) }
        return SHA512.hash(data: seed + [UInt8(ascii: purpose)]).withUnsafeBytes {
            Array($0[..<count])
        }
    }

    package func digest(of secret: UnsafeRawBufferPointer) -> SecretDigest {
        var hasher = SHA256()
        hasher.update(bufferPointer: secret)
        return hasher.finalize().withUnsafeBytes { hash in
            // A SHA-256 digest is four words, read as little-endian on every machine.
            func word(_ offset: Int) -> UInt64 {
                UInt64(littleEndian: hash.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            }
            return SecretDigest(word(0), word(8), word(16), word(24))
        }
    }

    package func mintSeed() -> Seed { words(for: "s") }

    private func words(for purpose: Unicode.Scalar) -> Seed {
        random(16, for: purpose).withUnsafeBytes {
            Seed(
                high: $0.loadUnaligned(as: UInt64.self),
                low: $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
            )
        }
    }

    package func mintRequest() -> RequestID {
        let number = words(for: "r").low >> 1 | 1
        guard let request = RequestID(rawValue: number) else { preconditionFailure("above 0") }
        return request
    }

    package func mintChallenge() -> Challenge {
        let words = words(for: "c")
        return Challenge(high: words.high, low: words.low)
    }

    package func isPublicKey(_ bytes: [UInt8]) -> Bool {
        (try? P256.Signing.PublicKey(x963Representation: bytes)) != nil
    }

    package func isSigned(_ text: [UInt8], _ signature: [UInt8], by key: [UInt8]) -> Bool {
        guard let key = try? P256.Signing.PublicKey(x963Representation: key),
            signature.count <= Self.derBytesMax,
            let signature = (try? P256.Signing.ECDSASignature(rawRepresentation: signature))
                ?? (try? P256.Signing.ECDSASignature(derRepresentation: signature))
        else { return false }
        return key.isValidSignature(signature, for: text)
    }

    package func seal(_ new: SessionID, for old: SessionID) -> [UInt8] {
        let associatedData = Self.associatedData(of: new.handle, for: old.handle)
        do {
            let key = Self.key(of: old)
            let box = try AES.GCM.seal(new.secret, using: key, authenticating: associatedData)
            // `combined` (nonce, ciphertext, tag) is non-nil for the default 96-bit nonce.
            guard let combined = box.combined else { preconditionFailure("a nonce of 96 bits") }
            return [Self.sealVersion] + combined
        } catch {
            preconditionFailure("a key of 256 bits seals 46 bytes: \(error)")
        }
    }

    package func open(
        _ sealed: [UInt8],
        of handle: SessionHandle,
        for old: SessionID
    ) -> SessionID? {
        let associatedData = Self.associatedData(of: handle, for: old.handle)
        guard sealed.first == Self.sealVersion,
            let box = try? AES.GCM.SealedBox(combined: sealed.dropFirst()),
            let secret = try? AES.GCM.open(
                box,
                using: Self.key(of: old),
                authenticating: associatedData
            )
        else { return nil }
        return SessionID(parsing: handle.ascii + [UInt8(ascii: ".")] + Array(secret))
    }

    /// The keystores of phones sign in DER: two integers of up to 33 bytes, and three headers.
    private static let derBytesMax = 72
    private static let sealVersion: UInt8 = 1

    private static func key(of old: SessionID) -> SymmetricKey {
        HKDF<SHA256>.deriveKey(
            inputKeyMaterial: SymmetricKey(data: old.secret),
            info: Array("holdfast successor".utf8),
            outputByteCount: 32
        )
    }

    private static func associatedData(of new: SessionHandle, for old: SessionHandle) -> [UInt8] {
        old.ascii + new.ascii
    }

    package func mint(slot: UInt16) -> SessionID {
        SessionID.mint(randomBytes: random(SessionID.randomByteCount, for: "i"), slot: slot)
    }
}
