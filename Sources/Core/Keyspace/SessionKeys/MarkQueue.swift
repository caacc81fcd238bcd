// The marks of one rule's deleted keys, oldest first. They are no records, because a mark must be
// much smaller than the key that it replaces: a logout then always frees memory.

struct MarkQueue: Sendable {
    struct Mark: Sendable {
        /// Of the key's name. A new key matches one of a million marks once in 10^13 times.
        var hash: UInt64
        /// `nil` once the key was created again. The mark then only holds its place.
        var leftAt: MachineTime? { time == .latest ? nil : time }
        var time: MachineTime

        fileprivate var digest: UInt64 { DigestFunction.mix(hash, time.millisecondsSince1970) }
        fileprivate var shortHash: UInt32 { UInt32(truncatingIfNeeded: hash) }
    }

    /// A mark with its entry in the index.
    static let markBytes = 32
    private static let pageSize = PagedArray<Mark>.pageSize

    private var pages: [[Mark]] = []
    /// The position of the oldest mark in the first page.
    private var start = 0
    /// Has the serial numbers of the marks, which wrap.
    private var index = HashIndex()
    private var firstNumber: UInt32 = 0
    private(set) var count = 0
    private(set) var digest: UInt64 = 0

    /// The number of marks that do not only hold a place.
    var liveCount: Int { index.count }

    private(set) subscript(position: Int) -> Mark {
        get { pages[(start + position) / Self.pageSize][(start + position) % Self.pageSize] }
        set {
            pages[(start + position) / Self.pageSize][(start + position) % Self.pageSize] = newValue
        }
    }

    func position(of hash: UInt64) -> Int? {
        let short = UInt32(truncatingIfNeeded: hash)
        for entry in index.candidates(for: short) where entry.hash == short {
            let position = Int(entry.record &- firstNumber)
            if self[position].hash == hash { return position }
        }
        return nil
    }

    /// Replaces any earlier mark of the key.
    mutating func append(_ mark: Mark) {
        if mark.leftAt != nil {
            if let earlier = position(of: mark.hash) { cancel(at: earlier) }
            index.insert(number(at: count), hash: mark.shortHash)
        }
        if start + count == pages.count * Self.pageSize {
            pages.append([])
            pages[pages.count - 1].reserveCapacity(Self.pageSize)
        }
        pages[pages.count - 1].append(mark)
        count += 1
        digest &+= mark.digest
    }

    mutating func cancel(at position: Int) {
        index.remove(number(at: position), hash: self[position].shortHash)
        digest &-= self[position].digest
        self[position].time = .latest
        digest &+= self[position].digest
    }

    mutating func removeFirst() {
        if self[0].leftAt != nil { index.remove(firstNumber, hash: self[0].shortHash) }
        digest &-= self[0].digest
        firstNumber &+= 1
        count -= 1
        start = (start + 1) % Self.pageSize
        if start == 0 { pages.removeFirst() }
    }

    private func number(at position: Int) -> UInt32 {
        firstNumber &+ UInt32(truncatingIfNeeded: position)
    }
}
