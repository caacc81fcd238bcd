// Loads the records that a batch of requests will use into the processor's cache. A lookup in a
// large table waits for main memory at each step: bucket, table slot, record. If each step is done
// for the whole batch before the next one, the processor overlaps these waits.
//
// Prefetching changes no state and no result.

package import Bytes
import Keyspace

extension StateMachine {
    /// The smallest batch that is worth prefetching: each key has to be hashed twice.
    package static let prefetchCountMin = 3
    private static let cacheLineBytes = 64
    /// The processor automatically prefetches the rest of a longer record.
    private static let prefetchBytesMax = 512

    package func prefetch(values keys: [ArraySlice<UInt8>]) {
        prefetch(keys.map { hash($0) }, in: keyspace.index)
    }

    package func prefetch(sessions handles: [SessionHandle]) {
        prefetch(handles.map { hash($0) }, in: sessions)
    }

    /// Prefetches the records of the most frequent kinds of commands.
    package func prefetch(for commands: [Command]) {
        var keys: [ArraySlice<UInt8>] = []
        var handles: [SessionHandle] = []
        for command in commands {
            switch command {
            case .call(let call):
                for position in call.keyPositions.prefix(1) { keys.append(call[position]) }
            case .oldCall(.set(let set)): keys.append(set.key)
            case .touch(let touched): handles += touched
            default: break
            }
        }
        prefetch(values: keys)
        prefetch(sessions: handles)
    }

    private func prefetch(_ hashes: [UInt32], in index: HashIndex) {
        // Swift has no prefetch instruction, so this reads one value from each cache line.
        var sum: UInt64 = 0
        for hash in hashes {
            let bucket = index.candidates(for: hash)
            if let last = bucket.last { sum &+= UInt64(last.hash ^ bucket[bucket.count / 2].hash) }
        }
        let found = hashes.compactMap { hash in
            index.candidates(for: hash).first { $0.hash == hash }?.record
        }
        for record in found {
            sum &+= UInt64(records.payload(record).count)
            sum &+= records.wheel.nodes[Int(record)].deadline
        }
        for record in found {
            let payload = records.payload(record)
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
