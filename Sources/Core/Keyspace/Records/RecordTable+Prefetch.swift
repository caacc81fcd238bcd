// Loads the records that a batch of requests will use into the processor's cache. A lookup in a
// large table waits for main memory at each step: bucket, table slot, record. If each step is done
// for the whole batch before the next one, the processor overlaps these waits.
//
// Prefetching changes no state and no result.

extension RecordTable {
    private static let cacheLineBytes = 64
    /// The processor automatically prefetches the rest of a longer record.
    private static let prefetchBytesMax = 512

    package func prefetch(_ hashes: [UInt32], in index: HashIndex) {
        // Swift has no prefetch instruction, so this reads one value from each cache line.
        var sum: UInt64 = 0
        for hash in hashes {
            let bucket = index.candidates(for: hash)
            if let last = bucket.last { sum &+= UInt64(last.hash ^ bucket[bucket.count / 2].hash) }
        }
        var found: [RecordID] = []
        found.reserveCapacity(hashes.count)
        for hash in hashes {
            if let entry = index.candidates(for: hash).first(where: { $0.hash == hash }) {
                found.append(entry.record)
            }
        }
        for record in found {
            sum &+= UInt64(self.payload(record).count)
            sum &+= wheel.nodes[Int(record)].deadline
        }
        for record in found {
            let payload = self.payload(record)
            let end = min(payload.count, Self.prefetchBytesMax)
            for offset in stride(from: end - 1, to: 0, by: -Self.cacheLineBytes) {
                sum &+= UInt64(payload[offset])
            }
        }
        Self.keep(sum)
    }

    /// Keeps the compiler from removing the reads that `sum` depends on.
    @inline(never) @_optimize(none)
    private static func keep(_ sum: UInt64) {}
}
