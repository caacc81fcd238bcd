// The snapshot format: framed sections in this order, some of which may repeat.
//
//     section   tag u8 | length of body u32 | CRC-32C of tag and body u32 | body
//     1 header  version u8 | level u8 (not in version 4) | seed 2 x u64 | time | next sequence |
//               counters | slots | position of the wheel | pending level |
//               next record of the sweep + 1 (0: none) | newest event |
//               newest event that was dropped | policies | users (not in version 4)
//     2 records one per record number, ascending from 0: length (0: free) | bytes |
//               deadline + 1 (0: none)
//     3 free    the stack of free record numbers, bottom first
//     4 timers  runs of the wheel's lists: slot | n | n record numbers, in list order
//     5 events  chunks, oldest first
//     6 end     digest u64
//
// Integers are varints unless stated otherwise. The hash tables and the subject index are not
// stored: they are rebuilt from the records. Everything that can affect a later entry is stored:
// record numbers, the free stack and list order decide which records expire first within an entry's
// budget, and in what order the next snapshot lists them. So a decoded machine continues exactly
// like the encoded one.

enum SnapshotSection: UInt8, Comparable {
    case header = 1
    case records = 2
    case free = 3
    case timers = 4
    case events = 5
    case end = 6

    static func < (left: SnapshotSection, right: SnapshotSection) -> Bool {
        left.rawValue < right.rawValue
    }
}

enum SnapshotFormat {
    /// The version of the first release, still used by groups at the first level.
    static let firstVersion: UInt8 = 4
    static let version: UInt8 = 5
    /// Tag, length, checksum.
    static let frameBytes = 9
}
