// Finds the keys that FLUSHDB has deleted and its sweep has not reached. They have no marks yet,
// and a late write must not bring them back either.

struct FlushedKeys: Sendable {
    /// The indexes that flushes have dropped.
    private var indexes: [HashIndex] = []

    /// A smaller index is merged into another, in about 3 ms, so that there are only a few.
    private static let mergedKeysMax = 65_536

    var isEmpty: Bool { indexes.isEmpty }

    mutating func add(_ index: HashIndex) {
        guard !indexes.isEmpty, index.count <= Self.mergedKeysMax else {
            return indexes.append(index)
        }
        for bucket in 0..<index.bucketCount {
            for entry in index.bucket(bucket) { insert(entry.record, hash: entry.hash) }
        }
    }

    mutating func insert(_ record: RecordID, hash: UInt32) {
        if indexes.isEmpty { indexes.append(HashIndex()) }
        indexes[indexes.count - 1].insert(record, hash: hash)
    }

    /// Returns `false` if the record is not listed.
    mutating func remove(_ record: RecordID, hash: UInt32) -> Bool {
        let found = indexes.firstIndex { $0.candidates(for: hash).contains { $0.record == record } }
        guard let found else { return false }
        indexes[found].remove(record, hash: hash)
        if indexes[found].count == 0 { indexes.remove(at: found) }
        return true
    }

    func candidates(for hash: UInt32) -> [HashIndex.Entry] {
        indexes.flatMap { $0.candidates(for: hash) }
    }
}
