// Computes and checks the verifiers that a cluster stores instead of passwords:
//
//     sha256$DIGEST          for a generated password: its 256 random bits cannot be guessed, so a
//                            fast hash is enough
//     scrypt$SALT$DIGEST     for a password that a person has chosen
//
// Salts and digests are hexadecimal.

import Bytes
import Crypto
import CryptoExtras
import HoldfastWire
import Randomness

/// A password hash with its scheme and, for scrypt, its salt.
package struct PasswordVerifier: Hashable, Sendable {
    package let text: String

    /// Reads a stored verifier.
    package init(_ bytes: some Collection<UInt8>) { text = String(decoding: bytes, as: UTF8.self) }

    private init(text: String) { self.text = text }

    /// Generates a password with 256 random bits, and its verifier.
    package static func generate() -> (password: String, verifier: PasswordVerifier) {
        let bytes = SystemRandom.bytes(32)
        let password = Base64URL.encode(bytes)
        return (password, PasswordVerifier(text: "sha256$" + sha256Digest(Array(password.utf8))))
    }

    /// Creates a verifier for a password that a person has chosen. Takes about 100 ms. A user's
    /// second password gets the `salt` of the first, so that one hash checks both.
    package static func scrypt(password: [UInt8], salt: String? = nil) -> PasswordVerifier {
        let salt = salt ?? SystemRandom.bytes(16).hexadecimal
        return PasswordVerifier(text: "scrypt$\(salt)$" + scryptDigest(password, salt))
    }

    /// Returns the verifiers that a user with this salt may have for a password.
    package static func candidates(for password: [UInt8], salt: String?) -> [PasswordVerifier] {
        // The fast hash of a chosen password would help to guess it.
        let fast =
            password.count == 43 ? [PasswordVerifier(text: "sha256$" + sha256Digest(password))] : []
        return fast + (salt == nil ? [] : [scrypt(password: password, salt: salt)])
    }

    /// Whether `matches` takes too long to run on an event loop.
    package var isSlow: Bool { text.hasPrefix("scrypt$") }

    /// `nil` unless the verifier is slow.
    package var salt: String? { isSlow && parts.count == 3 ? parts[1] : nil }

    private var parts: [String] {
        text.utf8.split(separator: UInt8(ascii: "$"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns whether the password is correct. Digests are compared in constant time.
    package func matches(_ password: [UInt8]) -> Bool {
        Self.first(of: [self], matching: password) != nil
    }

    /// Returns the verifier of the password. Computes one slow hash for each distinct salt.
    package static func first(
        of verifiers: [PasswordVerifier],
        matching password: [UInt8]
    ) -> PasswordVerifier? {
        first(of: verifiers, matching: password, slowHash: scryptDigest)
    }

    static func first(
        of verifiers: [PasswordVerifier],
        matching password: [UInt8],
        slowHash: (_ password: [UInt8], _ salt: String) -> String
    ) -> PasswordVerifier? {
        var digests: [String: String] = [:]
        for verifier in verifiers {
            let parts = verifier.parts
            let digest: String
            switch (parts.first, parts.count) {
            case ("sha256", 2): digest = sha256Digest(password)
            case ("scrypt", 3):
                digest = digests[parts[1]] ?? slowHash(password, parts[1])
                digests[parts[1]] = digest
            default: continue
            }
            if digest.equalsInConstantTime(parts[parts.count - 1]) { return verifier }
        }
        return nil
    }

    private static func sha256Digest(_ password: [UInt8]) -> String {
        Array(SHA256.hash(data: password)).hexadecimal
    }

    private static func scryptDigest(_ password: [UInt8], _ salt: String) -> String {
        do {
            // About 100 ms and 32 MiB. This is less memory than OWASP recommends for scrypt,
            // because a node may check several passwords at once.
            let key = try KDF.Scrypt.deriveKey(
                from: password,
                salt: Array(salt.utf8),
                outputByteCount: 32,
                rounds: 1 << 15,
                blockSize: 8,
                parallelism: 1
            )
            return key.withUnsafeBytes { Array($0) }.hexadecimal
        } catch {
            preconditionFailure("the parameters of scrypt are constant: \(error)")
        }
    }
}

/// Computes fingerprints that recognize a password without storing it. They are valid only in this
/// process, because the key is random.
package struct PasswordFingerprinter: Sendable {
    package struct Fingerprint: Hashable, Sendable { fileprivate let code: [UInt8] }

    private let key = SymmetricKey(size: .bits256)

    package init() {}

    package func fingerprint(of password: [UInt8]) -> Fingerprint {
        Fingerprint(code: Array(HMAC<SHA256>.authenticationCode(for: password, using: key)))
    }
}

extension String {
    fileprivate func equalsInConstantTime(_ other: String) -> Bool {
        Array(utf8).equalsInConstantTime(Array(other.utf8))
    }
}

extension [UInt8] {
    fileprivate var hexadecimal: String { String(decoding: Hex.digits(self), as: UTF8.self) }
}
