// Finds old tombstones and devices for a `Trim`, some records at a time. An index by age would cost
// memory for each, so the search draws a sample from the whole table and takes its oldest quarter.

package import Keyspace

package struct TrimSearch: Sendable {
    private let owner: ApplicationID?
    private let kinds: [UInt8]
    private let bytes: Int
    private var position: Int
    private var visited = 0
    private var sample: [(date: MachineTime, record: RecordID)] = []
    private var sampleBytes = 0
    /// Whether the search has found more than its `Trim` takes.
    package private(set) var hasMore = false

    private static let sampleFactor = 4
    /// Up to half a millisecond, because each misses the cache.
    package static let recordsPerStep = 1_024
    /// A prime above all record numbers, so that a pass visits each once.
    private static let stride = 11_400_714_823

    /// Searches about so many bytes in these kinds of records. `nil` stands for any owner.
    package init(_ kinds: [RecordKind], of owner: ApplicationID?, bytes: Int, seed: UInt64) {
        self.kinds = kinds.map(\.rawValue)
        self.owner = owner
        self.bytes = bytes
        position = Int(DigestFunction.mix(seed, 1) >> 32)
    }

    private var isSampleFull: Bool {
        sample.count >= Self.sampleFactor * Trim.recordsMax
            || sampleBytes >= Self.sampleFactor * bytes
    }

    /// Returns `nil` if the search needs another step. `now` is the leader's clock: that of the
    /// state stands still while all writes are refused.
    package mutating func step(in machine: borrowing StateMachine, at now: MachineTime) -> Trim? {
        for _ in 0..<Self.recordsPerStep {
            guard visited < machine.records.slots, !isSampleFull else { return oldest(in: machine) }
            visited += 1
            position = (position + Self.stride) % machine.records.slots
            let payload = machine.records.payload(RecordID(position))
            guard let kind = payload.first, kinds.contains(kind),
                owner == nil || ApplicationID(ofRecord: payload) == owner,
                let date = machine.dateIfTrimmable(RecordID(position), at: max(now, machine.time))
            else { continue }
            sample.append((date, RecordID(position)))
            sampleBytes += payload.count + KeyspaceLimits.recordOverheadBytes
        }
        return nil
    }

    private mutating func oldest(in machine: borrowing StateMachine) -> Trim {
        var trim = Trim()
        var freed = 0
        for (date, first) in sample.sorted(by: { $0.date < $1.date }) {
            var next: RecordID? = first
            while let record = next {
                hasMore = freed >= bytes || trim.records.count == Trim.recordsMax
                if hasMore { return trim }
                trim.records.append(record)
                trim.latest = date
                freed += machine.records.payload(record).count + KeyspaceLimits.recordOverheadBytes
                next = machine.predecessor(of: record)
            }
        }
        return trim
    }
}

extension StateMachine {
    /// Returns the record of the id before a rotated one.
    fileprivate func predecessor(of record: RecordID) -> RecordID? {
        let payload = records.payload(record)
        guard payload.first == RecordKind.tombstone.rawValue,
            let handle = TombstoneView(payload: payload).link?.predecessor
        else { return nil }
        return storedRecord(handle, hash: hash(handle))
    }
}
