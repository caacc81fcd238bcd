// Lists the members of each hash and set. Like the index of keys, it is derived from the records:
// a snapshot does not contain it.

/// The indexes of members, by the record number of their key.
struct MemberTable: Sendable {
    struct Members: Sendable {
        var index = HashIndex()
        /// The total length of their records.
        var bytes = 0
    }

    /// Maps an owner to its position in `lists`, which is stored in `Entry.record`.
    private var positions = HashIndex()
    private var lists = DeferringArray<Members>()
    private var free = PagedArray<RecordID>()

    /// Where `relocate` continues.
    private var moving = (position: 0, bucket: 0)

    private static let empty = Members()

    /// The number of owners.
    var count: Int { positions.count }
    var isSettled: Bool { lists.isSettled }

    /// The first change adds an owner.
    subscript(owner: RecordID) -> Members {
        _read {
            if let position = position(of: owner) {
                yield lists[position]
            } else {
                yield Self.empty
            }
        }
        _modify {
            let position = position(of: owner) ?? add(owner)
            yield &lists[position]
        }
    }

    /// See `DeferringArray.settle`.
    mutating func settle(steps limit: Int) -> Int { lists.settle(steps: limit) }

    /// Relocates the next buckets of all indexes in turn; see `HashIndex.relocate`. There are fewer
    /// buckets than records, so a pass over the records covers them all.
    mutating func relocate(_ range: Range<Int>, where isChosen: (UnsafeRawBufferPointer) -> Bool)
        -> Int
    {
        var (left, bytes) = (range.count, positions.relocate(range, where: isChosen))
        while left > 0, lists.count > 0 {
            let bucketCount = lists[moving.position].index.bucketCount
            let end = min(bucketCount, moving.bucket + left)
            let next = min(moving.bucket, end)..<end
            bytes += lists[moving.position].index.relocate(next, where: isChosen)
            left -= max(1, next.count)
            moving =
                end < bucketCount
                ? (moving.position, end) : ((moving.position + 1) % lists.count, 0)
        }
        return bytes
    }

    mutating func remove(_ owner: RecordID) {
        guard let position = position(of: owner) else { return }
        lists[position] = Self.empty
        positions.remove(RecordID(position), hash: Self.hash(owner))
        free.append(RecordID(position))
    }

    private mutating func add(_ owner: RecordID) -> Int {
        if free.count == 0 {
            free.append(RecordID(lists.count))
            lists.append(Self.empty)
        }
        let position = free.removeLast()
        positions.insert(position, hash: Self.hash(owner))
        return Int(position)
    }

    private func position(of owner: RecordID) -> Int? {
        let hash = Self.hash(owner)
        return positions.candidates(for: hash).first { $0.hash == hash }.map { Int($0.record) }
    }

    /// A permutation, so equal hashes mean equal owners.
    private static func hash(_ owner: RecordID) -> UInt32 {
        let product = owner &* 0x9e37_79b1
        return product ^ product >> 16
    }
}
