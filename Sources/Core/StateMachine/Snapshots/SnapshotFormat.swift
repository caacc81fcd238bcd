// The format of a state machine's snapshot: a sequence of sections, each framed as
//
//     tag u8 | body length u32 | CRC-32C of tag and body u32 | body
//
// Integers with a stated width are little-endian; all others are varints. Sections appear in this
// order, and all but the first and the last may repeat.
//
//     tag  section  body
//     1    header   see below
//     2    records  for each record number from 0: length | bytes | deadline + 1, or 0 for none;
//                   an unused number has only the length, 0
//     3    free     the stack of unused record numbers, bottom first
//     4    timers   runs of the timer wheel's lists: wheel slot | n | n record numbers, in order
//     5    events   length-prefixed chunks of the event log, oldest first
//     7    senders  of forwarded writes, if there are any: id u64 | last use | floor | n | n x
//                   (gap to the previous number | lane)
//     8    marks    of deleted session keys, if there are any: `SessionKeys+Snapshot.swift`
//     9    proxies  from level 6 on, if there are any: application u8 | a sender, as above
//     6    end      state digest u64
//
// The header holds, in this order:
//
//     version u8
//     cluster level u8                 not in version 4
//     hash seed, 2 x u64
//     machine time
//     next sequence number             of session ids
//     counters                         `Counters.words`
//     number of record slots           used or not
//     position of the timer wheel      `TimerWheel.current` and `pendingLevel`
//     position of the policy sweep     next record number + 1, or 0 if no sweep is running
//     id of the newest event
//     id of the newest dropped event
//     policies
//     users                            not in version 4
//     database 0 is together, u8       from level 3 on
//     state of the databases           from level 3 on: `Keyspace.words`
//     more counters                    from level 4 on: `Signals.words`
//     applications                     from level 4 on: `ApplicationTable`
//     rules of session keys            from level 4 on, if the group has ever had any
//
// The hash tables and the subject index are not stored: they are rebuilt from the records.
//
// Record numbers, the free stack and the order of the timers are stored, because a decoded state
// machine must continue exactly like the encoded one. They decide which records an entry removes if
// it cannot remove all expired ones, and in what order the next snapshot lists the records.

enum SnapshotSection: UInt8, Comparable {
    case header = 1
    case records = 2
    case free = 3
    case timers = 4
    case events = 5
    case senders = 7
    case marks = 8
    case proxies = 9
    case end = 6

    static func < (left: SnapshotSection, right: SnapshotSection) -> Bool {
        left != .end && (right == .end || left.rawValue < right.rawValue)
    }
}

enum SnapshotFormat {
    /// The version of the first release, still used by groups at the first cluster level.
    static let firstVersion: UInt8 = 4
    static let version: UInt8 = 5
    /// Tag, length, checksum.
    static let frameBytes = 9
}
