// Derives ids and refresh tokens, so that a retry can get the same ones although the cluster stores
// only their hashes. They follow from two things:
//
//     a seed    128 random bits, which the session stores as long as a retry is allowed
//     a text    which only the caller has: its request with the key in it, or its refresh token
//
// The seed makes the result unpredictable even for a weak key. The text keeps it from anybody who
// reads the seed on a disk. The function is SHA-512 over the purpose, the text and the seed: the
// one-step key derivation of NIST SP 800-56C.

import Bytes
import HoldfastWire
import StateMachine

struct Derivation {
    private let text: [UInt8]
    private let secrets: any SessionSecrets

    /// Derives from all arguments of a request, so that another request with the same key does not
    /// get the id of the first.
    init(_ frame: RequestFrame, _ secrets: any SessionSecrets) {
        self.secrets = secrets
        var writer = ByteWriter(capacity: frame.byteCount)
        for index in 2..<frame.count { writer.writeLengthPrefixed(frame.bytes(index)[...]) }
        text = writer.bytes
    }

    init(binding id: SessionID, _ secrets: any SessionSecrets) {
        (text, self.secrets) = (id.ascii, secrets)
    }

    /// Returns the id of a login or a rotation, and the refresh token that a login may have.
    func first(_ handle: SessionHandle, _ seed: Seed, refreshes: Bool) -> (
        SessionID, RefreshSecret?
    ) {
        (id(handle, seed), refreshes ? token(handle, seed) : nil)
    }

    func id(_ handle: SessionHandle, _ seed: Seed) -> SessionID {
        SessionID(handle: handle, digits: secrets.digits("i", text, seed)[...])
    }

    func token(_ handle: SessionHandle, _ seed: Seed) -> RefreshSecret {
        let digits = secrets.digits("f", text, seed)
        return RefreshSecret(
            handle: handle,
            familyDigits: digits.prefix(RefreshSecret.familyCount),
            digits: digits.suffix(RefreshSecret.secretCount)
        )
    }
}

extension SessionSecrets {
    /// Returns the handle that all attempts of a request share. `scope` is the subject of a login,
    /// or the old id of a rotation.
    func handle(key: ArraySlice<UInt8>, scope: [UInt8], slot: UInt16) -> SessionHandle {
        var writer = ByteWriter(capacity: key.count + scope.count + 4)
        writer.writeLengthPrefixed(key)
        writer.write(scope)
        let digits = digits("h", writer.bytes, Seed(high: 0, low: 0))
        return SessionHandle.mint(digits: digits[...], slot: slot)
    }

    /// Returns the pair that replaces `token`.
    func pair(after token: RefreshSecret, _ seed: Seed) -> (SessionID, RefreshSecret) {
        let digits = digits("r", token.ascii, seed)
        return (
            SessionID(handle: token.handle, digits: digits[...]),
            token.successor(digits: digits.suffix(RefreshSecret.secretCount))
        )
    }

    /// Returns 84 digits of six bits each.
    fileprivate func digits(_ purpose: Unicode.Scalar, _ text: [UInt8], _ seed: Seed) -> [UInt8] {
        var input = ByteWriter(capacity: text.count + 17)
        input.write(UInt8(ascii: purpose))
        input.write(text)
        input.write(seed.high)
        input.write(seed.low)
        return longDigest(of: input.bytes).withUnsafeBytes { hash in
            [UInt8](unsafeUninitializedCapacity: 84) { digits, count in
                for group in 0..<21 {
                    let (a, b, c) = (hash[3 * group], hash[3 * group + 1], hash[3 * group + 2])
                    (digits[4 * group], digits[4 * group + 1]) = (a & 63, b & 63)
                    digits[4 * group + 2] = c & 63
                    digits[4 * group + 3] = a >> 6 | (b >> 6) << 2 | (c >> 6) << 4
                }
                count = 84
            }
        }
    }
}
