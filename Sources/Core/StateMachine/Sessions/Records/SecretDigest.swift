// A client authenticates with the secret of its session id. This module sees only its SHA-256.

package import Bytes

/// SHA-256 of a session's secret: 32 bytes as four little-endian words.
///
/// Comparison takes constant time, so that response times reveal nothing about the stored bytes.
package struct SecretDigest: Equatable, Sendable {
    package let word0: UInt64
    package let word1: UInt64
    package let word2: UInt64
    package let word3: UInt64

    package init(_ word0: UInt64, _ word1: UInt64, _ word2: UInt64, _ word3: UInt64) {
        self.word0 = word0
        self.word1 = word1
        self.word2 = word2
        self.word3 = word3
    }

    package static func == (left: SecretDigest, right: SecretDigest) -> Bool {
        var difference = left.word0 ^ right.word0
        difference |= left.word1 ^ right.word1
        difference |= left.word2 ^ right.word2
        difference |= left.word3 ^ right.word3
        return difference == 0
    }
}

extension SecretDigest: CustomStringConvertible {
    /// Redacted, so that the digest cannot appear in a log line by accident.
    package var description: String { "SecretDigest(redacted)" }
}

/// A presented id, as the log has it: the secret is replaced by its digest.
package struct HashedID: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest

    package init(_ handle: SessionHandle, _ digest: SecretDigest) {
        (self.handle, self.digest) = (handle, digest)
    }
}

/// The first half of a `SecretDigest`. A session with refresh tokens stores four.
package struct ShortDigest: Equatable, Sendable, CustomStringConvertible {
    let word0: UInt64
    let word1: UInt64

    package init(_ digest: SecretDigest) { (word0, word1) = (digest.word0, digest.word1) }

    package static func == (left: ShortDigest, right: ShortDigest) -> Bool {
        (left.word0 ^ right.word0) | (left.word1 ^ right.word1) == 0
    }

    package var description: String { "ShortDigest(redacted)" }
}

/// Random bits from which a node derives new secrets, together with a text that only the caller
/// has: the key of its request, or its refresh token. The seed alone reveals nothing.
package struct Seed: Equatable, Sendable {
    package let high: UInt64
    package let low: UInt64

    package init(high: UInt64, low: UInt64) { (self.high, self.low) = (high, low) }
}
