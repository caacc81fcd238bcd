// Proves that a process has the cluster's keys, without revealing any: HMAC-SHA256 of a nonce from
// the peer, with a key that is derived from a master key only for this purpose.

import Bytes
import Crypto

extension KeyRing {
    /// Returns the proof for `nonce` in hexadecimal, computed with the active key.
    package func proof(of nonce: [UInt8], cluster: [UInt8]) -> String {
        activeSecret.proof(of: nonce, cluster)
    }

    /// Whether `proof` is valid for `nonce` under any key of the ring: during a rotation, processes
    /// can have different active keys.
    package func isValidProof(_ nonce: [UInt8], _ proof: [UInt8], cluster: [UInt8]) -> Bool {
        entries.reduce(false) { found, entry in
            // Compares all keys, so that timing reveals nothing.
            let isEqual = Array(entry.secret.proof(of: nonce, cluster).utf8)
                .equalsInConstantTime(proof)
            return found || isEqual
        }
    }
}

extension SecretKey {
    fileprivate func proof(of nonce: [UInt8], _ cluster: [UInt8]) -> String {
        let key = derived(salt: cluster, info: Array("holdfast proof of keys".utf8)).key
        let code = HMAC<SHA256>.authenticationCode(for: nonce, using: key)
        return String(decoding: Hex.digits(Array(code)), as: UTF8.self)
    }
}
