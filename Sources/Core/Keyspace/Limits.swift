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
    /// Maximum length of a pattern. Matching takes one step for each 64 of its bytes, and each byte
    /// of the key.
    package static let patternBytes = 256
    /// Maximum length of a channel's name, which each pattern of a subscriber is matched against.
    package static let channelBytes = 1_024
    /// Maximum number of members of a hash or set: reading all takes some tens of milliseconds.
    package static let members = 250_000
    /// Maximum number of elements of a list. Each command reads all, and each write copies them.
    package static let listElements = 4_096
    /// Maximum size of the keys that one command reads whole, and of a transaction's replies.
    static let readBytes = 96 * 1024 * 1024
    /// What each member or element adds to that size, besides its bytes.
    package static let elementBytes = 256
    /// A slice in a reply may keep twice its size alive, and this much. Small records need no copy.
    static let sliceSlackBytes = 1_024
    /// Maximum number of names in the reply to KEYS, which the client's node collects.
    package static let listedKeys = 1024 * 1024
    /// Maximum number of members of a key whose deletion pays for other writes of a transaction.
    static let refundedMembers = 1_024
    /// Maximum number of members that one step of the timer wheel frees.
    static let membersPerStep = 64
    /// Number of records that each entry checks after a flush: about 0.5 ms.
    static let flushStepsPerEntry = 2_048
    /// Maximum number of commands in a transaction or of writes in a script, and of their guards.
    package static let callsPerTransaction = 16_384
    /// Maximum size of their arguments: they are one log entry, like the largest value.
    package static let transactionBytes = valueBytes + 1024 * 1024
    /// Maximum number of scripts that SCRIPT LOAD keeps for an application. Most have a few dozen.
    static let loadedScripts = 1_024
    /// How long an import can be repeated. Meanwhile each key that is written leaves a record.
    package static let importWindow = Milliseconds.seconds(3 * 86_400)
    /// How long the parts of an imported key wait for the next one. The tool may have ended.
    static let importPartWindow = Milliseconds.seconds(60)
    /// During an import, a shorter timeout for a key that is not here counts as its logout.
    package static let logoutTimeout = Milliseconds.seconds(10)
    /// A page of a scan ends once its names and values have this size.
    static let scanBytes = 1024 * 1024
    /// Maximum COUNT of a SCAN call; larger values are clamped, because the call blocks the group.
    package static let scanKeys = 1_000
    /// Number of records that share a digest sum and are checked together for memory corruption.
    /// The check takes about 1 ms with a cold CPU cache.
    static let recordsPerSum = 4_096
    /// From this length on a record's hash is kept, so that its removal need not read it.
    static let largeRecordBytes = 2_048
    /// Maximum size of the large records that are checked for memory corruption at a time.
    static let scrubBytes = 8 * 1024 * 1024
    /// Memory overhead per record: array header (32), allocator (12), table slot (8), timer (16),
    /// index entry (13). Measured with 1,000,000 records.
    package static let recordOverheadBytes = 81
    /// What remains of that when a record is freed: table slot, timer, and its number (4).
    package static let freeSlotBytes = 28
    /// Memory of the index that each hash or set has: three arrays, and its entry in a table.
    static let collectionOverheadBytes = 190
    /// Maximum number of record slots. Ids are 32 bits, and the top 65,536 are reserved for the
    /// timer wheel's list heads.
    package static let recordSlots = 0xffff_0000
}

extension ErrorReply {
    package static let longPattern = ErrorReply(
        "ERR the pattern has more than \(KeyspaceLimits.patternBytes) bytes"
    )
    package static let longChannel = ErrorReply(
        "ERR the channel's name has more than \(KeyspaceLimits.channelBytes) bytes"
    )
    package static let largeTransaction = ErrorReply(
        "ERR a transaction or script has at most \(KeyspaceLimits.callsPerTransaction) commands "
            + "and keys, with "
            + "\(KeyspaceLimits.transactionBytes) bytes; split it"
    )
    package static let replyLimit = ErrorReply(
        "ERR the reply would have more than \(KeyspaceLimits.replyBytes) bytes; "
            + "ask for fewer keys at a time"
    )
    package static let listLimit = ErrorReply(
        "ERR KEYS returns at most \(KeyspaceLimits.listedKeys) names with "
            + "\(KeyspaceLimits.replyBytes) bytes; use SCAN, or a narrower pattern"
    )
    package static let recordLimit = ErrorReply(
        "OOM the shard group has reached its record limit; end sessions or delete keys"
    )
}
