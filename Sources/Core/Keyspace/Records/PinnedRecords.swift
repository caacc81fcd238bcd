// Counts the old values that a snapshot keeps in memory while it is written. Not replicated.

package struct PinnedRecords: Sendable {
    /// One bit for each record that the snapshot still shares with the live state.
    private var shared: [UInt64]
    package private(set) var bytes = 0

    package init(slots: Int = 0) { shared = Array(repeating: .max, count: (slots + 63) / 64) }

    /// Notes that a record's payload is about to be replaced.
    @inline(__always)
    mutating func note(_ id: RecordID, bytes count: Int) {
        let bit: UInt64 = 1 << (id % 64)
        guard id / 64 < shared.count, shared[Int(id / 64)] & bit != 0 else { return }
        shared[Int(id / 64)] ^= bit
        bytes += count
    }
}
