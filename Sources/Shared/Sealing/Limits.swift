// The limits of key management (`KeyRing`) and encryption at rest (`SealingKeys`), each with its
// reason.

/// Limits for rings, for commands that print them, and for sealed objects.
enum Limits {
    /// Maximum keys per ring. Each rotation adds a key, and operators remove old ones, so there are
    /// normally a few; with yearly rotations that never remove one, 64 last a lifetime.
    static let keysMax = 64
    /// Maximum size of a ring's text: 64 lines of 107 bytes and three short ones take less than 7
    /// KiB.
    static let ringBytesMax = 16 * 1024
    /// Maximum output of a command. It exceeds the size of a ring, so that stray output is reported
    /// as a parsing error, but is small enough to be harmless.
    static let commandOutputBytesMax = 64 * 1024
    /// Maximum bytes kept from the end of a command's standard error, which usually has the reason.
    static let errorOutputBytesMax = 200
    /// Maximum run of letters and digits quoted in errors: the length of a key id. Longer runs are
    /// redacted.
    static let unredactedRunMax = 16
    /// Maximum wait for the lock on a keys file. An update holds it for milliseconds.
    static let lockTimeout = Duration.seconds(10)
    /// Maximum plaintext that GCM can seal with one nonce: 2^39 - 256 bits (NIST SP 800-38D,
    /// 5.2.1.1).
    static let plaintextBytesMax = (1 << 36) - 32
}
