// The limits of keys and their commands, with their reasons. Decoders enforce them on untrusted
// bytes; the RESP layer checks requests earlier, and more strictly.

package import HoldfastWire

package enum KeyspaceLimits {
    /// Maximum length of a stored key. The length is stored in 16 bits.
    package static let keyBytes = 16 * 1024
    /// Maximum length of a value. A value is sent in one Raft entry and must not delay the group's
    /// heartbeats.
    package static let valueBytes = 4 * 1024 * 1024
    /// Maximum number of keys in one command, which is atomic in each group. Deleting one takes
    /// about 0.5 us.
    package static let keysPerCall = 16_384
    /// Maximum total size of the arguments of a write: the largest value, its key and options.
    package static let argumentBytes = valueBytes + keyBytes
    /// Maximum size of an encoded `Call`.
    static let callBytes = argumentBytes + 4 * (keysPerCall + 1)
    /// Maximum total size of the values in one reply. Without a limit, a request of a few kilobytes
    /// could make a node build a reply of gigabytes.
    package static let replyBytes = 64 * 1024 * 1024
    /// Maximum length of a SCAN pattern. Matching a key takes O(pattern length * key length) steps.
    static let patternBytes = 256
    /// Maximum COUNT of a SCAN call; larger values are clamped, because the call blocks the group.
    static let scanKeys = 1_000
    /// Number of records that share a digest sum and are checked together for memory corruption.
    /// The check takes about 1 ms with a cold CPU cache.
    static let recordsPerSum = 4_096
    /// Maximum number of record slots. Ids are 32 bits, and the top 65,536 are reserved for the
    /// timer wheel's list heads.
    package static let recordSlots = 0xffff_0000
}

extension ErrorReply {
    package static let replyLimit = ErrorReply(
        "ERR the reply would have more than \(KeyspaceLimits.replyBytes) bytes; "
            + "ask for fewer keys at a time"
    )
    package static let recordLimit = ErrorReply(
        "OOM the shard group has reached its record limit; end sessions or delete keys"
    )
}
