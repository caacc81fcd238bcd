// The hashes and random values that parsing needs. The module `Secrets` implements them; the
// simulator has its own, which follow from its seed.

package import Bytes
package import HoldfastWire
package import StateMachine

/// Cryptographic functions for the parser, provided by the server.
package protocol SessionSecrets: Sendable {
    /// Returns the SHA-256 of a secret.
    func digest(of secret: UnsafeRawBufferPointer) -> SecretDigest
    /// Returns the 64 bytes of SHA-512, for `Derivation`.
    func longDigest(of bytes: [UInt8]) -> [UInt8]
    /// Returns the SHA-1 of a script, in lower case.
    func sum(ofScript source: [UInt8]) -> String
    /// Returns unpredictable bytes for `derived(from:)`.
    func mintBytes(_ count: Int) -> [UInt8]
    /// Returns the secrets of one request, which follow from `seed`. A second value of the same
    /// kind would equal the first; no command needs two.
    func derived(from seed: [UInt8]) -> any SessionSecrets
    /// Returns a new random id in this slot.
    func mint(slot: UInt16) -> SessionID
    /// Returns an unpredictable seed for `Derivation`.
    func mintSeed() -> Seed
    /// Returns a random id for a request without `REQ`.
    func mintRequest() -> RequestID
    /// Returns an unpredictable number for a device to sign.
    func mintChallenge() -> Challenge
    /// Returns whether the bytes are a P-256 public key (SEC 1, uncompressed).
    func isPublicKey(_ bytes: [UInt8]) -> Bool
    /// Verifies `signature` (r and s, 32 bytes each or in DER) over the SHA-256 of `text` with the
    /// public `key`.
    func isSigned(_ text: [UInt8], _ signature: [UInt8], by key: [UInt8]) -> Bool
    /// Encrypts the secret of `new` so that only `old` can decrypt it. The result is at most
    /// `Limits.sealedSecretBytes`.
    func seal(_ new: SessionID, for old: SessionID) -> [UInt8]
    /// Decrypts the output of `seal` for the successor with that handle; `nil` if it is invalid.
    func open(_ sealed: [UInt8], of handle: SessionHandle, for old: SessionID) -> SessionID?
}

extension SessionSecrets {
    package func digest(ofSecret bytes: [UInt8]) -> SecretDigest {
        bytes.withUnsafeBytes(digest(of:))
    }
}
