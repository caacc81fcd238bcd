// Derives the cluster's certificate-signing keys from its master keys. So a node needs no external
// certificate authority. This grants no extra access, because the master keys already decrypt all
// data. HKDF derives the keys for data at rest separately, so a key of one kind reveals nothing
// about the other.

package import Crypto

extension KeyRing {
    /// A signing key, and the id of the master key from which it is derived.
    package struct AuthorityKey {
        package let id: KeyID
        package let key: P256.Signing.PrivateKey
    }

    /// Returns a signing key for each master key, the active one first. `cluster` distinguishes
    /// clusters with the same master keys.
    package func authorityKeys(cluster: [UInt8]) -> [AuthorityKey] {
        let active = entries.filter { $0.id == self.active }
        return (active + entries.filter { $0.id != self.active }).map { entry in
            AuthorityKey(id: entry.id, key: entry.secret.signingKey(salt: cluster))
        }
    }
}

extension SecretKey {
    private static let signingPurpose = Array("holdfast certificate authority".utf8)

    fileprivate func signingKey(salt: [UInt8]) -> P256.Signing.PrivateKey {
        // One in 2^32 derived numbers is not a valid private key of this curve; then the next
        // attempt is used.
        for attempt: UInt8 in 0...UInt8.max {
            let secret = derived(salt: salt, info: Self.signingPurpose + [attempt])
            let key = secret.key.withUnsafeBytes {
                try? P256.Signing.PrivateKey(rawRepresentation: $0)
            }
            if let key { return key }
        }
        preconditionFailure("256 numbers in a row cannot all be above the order of the curve")
    }
}
