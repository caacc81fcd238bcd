// Stores all records of a group: keys, their members, sessions and tombstones. A record has a
// number (`RecordID`), a byte string (its payload), and optionally a deadline in the timer wheel.
//
// Payloads, deadlines, free numbers, the running digest and the byte count change together here.
// The first byte of a payload is its `RecordKind`; the layouts interpret the rest. The number that
// was freed last is reused first. This order is part of the replicated state, because snapshots
// list records by number.
//
// The running digest reflects the bytes as they were written. `scrub` detects later memory
// corruption by recomputing the digest, one block of records at a time.

/// The kind of a record: the first byte of its payload.
package enum RecordKind: UInt8, Sendable {
    /// A string that was written below cluster level 3.
    case value = 1
    /// A session that has not ended; its deadline may have passed.
    case session = 2
    /// A marker for an ended session.
    case tombstone = 3
    case string = 4
    case hash = 5
    case set = 6
    /// A field of a hash, or a member of a set.
    case member = 7
    /// A deleted hash or set whose members are not all freed yet.
    case remains = 8
    /// All elements are in the value (`ListValue`).
    case list = 9
    /// A user agent that sessions share.
    case agent = 10
    /// The devices from which a subject has logged in.
    case devices = 11
    /// An owner of a key (`Attachment`).
    case attachment = 12

    package var isKey: Bool { hasValue || isCollection }
    var hasValue: Bool { isString || self == .list }
    var isString: Bool { self == .value || self == .string }
    var isCollection: Bool { self == .hash || self == .set }
}

package struct RecordTable: Sendable {
    /// Indexed by record number. A payload is empty if and only if its slot is free.
    package private(set) var payloads = DeferringArray<[UInt8]>()
    /// Free numbers; the last one is reused next.
    package private(set) var free = PagedArray<RecordID>()
    package var wheel = TimerWheel()
    /// The sum of `DigestFunction.contribution` for each block of `KeyspaceLimits.recordsPerSum`
    /// records.
    package private(set) var digestSums: [UInt64] = []
    /// For each block, the hashes of its large records. Without them a small request, or the timer
    /// wheel, could hash gigabytes by deleting keys.
    private var largeHashes: [[RecordID: UInt64]] = []
    /// The index of the sum that `scrub` checks next.
    private var nextScrubBlock = 0
    /// The record from which `scrub` checks the large ones next.
    private var nextLargeScrub = 0
    /// Counts the work of all commands, in `Steps`. It wraps, and is not replicated.
    package var steps = 0
    /// The total length of all payloads.
    package private(set) var payloadBytes = 0
    package var pinned = PinnedRecords()

    package init() {}

    /// The number of record slots, used or free.
    package var slots: Int { payloads.count }
    /// The sum of all records' contributions.
    package var digestSum: UInt64 { digestSums.reduce(0, &+) }
    package var count: Int { payloads.count - free.count }
    package var isFull: Bool { free.count == 0 && payloads.count >= KeyspaceLimits.recordSlots }

    @inline(__always)
    package func payload(_ id: RecordID) -> [UInt8] { payloads[Int(id)] }

    package func isFree(_ id: RecordID) -> Bool { payloads[Int(id)].isEmpty }

    @inline(__always)
    package func deadline(_ id: RecordID) -> MachineTime? { wheel.deadline(of: id) }

    @inline(__always)
    package func kind(_ id: RecordID) -> RecordKind {
        guard let byte = payloads[Int(id)].first, let kind = RecordKind(rawValue: byte) else {
            preconditionFailure("a record number in use has no record")
        }
        return kind
    }

    /// Stores a new record; the table must not be full.
    package mutating func insert(_ payload: [UInt8], deadline: MachineTime?) -> RecordID {
        precondition(!isFull)
        precondition(!payload.isEmpty)
        let id: RecordID
        if free.count > 0 {
            id = free.removeLast()
            payloads[Int(id)] = payload
        } else {
            id = RecordID(payloads.count)
            appendSlot(payload)
            wheel.addSlot()
        }
        pinned.note(id, bytes: 0)
        if let deadline { wheel.schedule(id, at: deadline) }
        digestSums[block(of: id)] &+= hashChanged(id)
        payloadBytes += payload.count
        return id
    }

    package mutating func replace(_ id: RecordID, with payload: [UInt8], deadline: MachineTime?) {
        precondition(!payload.isEmpty)
        let old = contribution(of: id)
        forgetHash(of: id)
        pin(id)
        payloadBytes += payload.count - payloads[Int(id)].count
        payloads[Int(id)] = payload
        setTimer(id, deadline)
        digestSums[block(of: id)] &+= hashChanged(id) &- old
    }

    package mutating func setDeadline(_ id: RecordID, _ deadline: MachineTime?) {
        let old = contribution(of: id)
        steps &+= Steps.record
        setTimer(id, deadline)
        digestSums[block(of: id)] &+= contribution(of: id) &- old
    }

    /// Overwrites eight bytes of a record and sets its deadline.
    package mutating func setWord(
        _ word: UInt64,
        at offset: Int,
        of id: RecordID,
        deadline: MachineTime?
    ) {
        let old = contribution(of: id)
        pin(id)
        payloads[Int(id)].setWord(word, at: offset)
        setTimer(id, deadline)
        digestSums[block(of: id)] &+= hashChanged(id) &- old
    }

    /// Frees a record's number.
    package mutating func remove(_ id: RecordID) {
        digestSums[block(of: id)] &-= contribution(of: id)
        forgetHash(of: id)
        pin(id)
        steps &+= Steps.record
        payloadBytes -= payloads[Int(id)].count
        payloads[Int(id)] = []
        wheel.cancel(id)
        free.append(id)
    }

    /// Copies the chosen payloads to new memory, which changes no state. Returns their size.
    package mutating func relocate(
        _ range: Range<Int>,
        where isChosen: (UnsafeRawBufferPointer) -> Bool
    ) -> Int {
        var bytes = 0
        for index in range.clamped(to: 0..<slots) {
            let old = payloads[index]
            guard !old.isEmpty, old.withUnsafeBytes(isChosen) else { continue }
            pin(RecordID(index))
            payloads[index] = old.withUnsafeBufferPointer(Array.init)
            bytes += old.count
        }
        return bytes
    }

    @inline(__always)
    private mutating func pin(_ id: RecordID) {
        let bytes = payloads[Int(id)].count + KeyspaceLimits.recordOverheadBytes
        pinned.note(id, bytes: bytes)
    }

    /// See `DeferringArray.settle`.
    mutating func settle(steps limit: Int) -> Int { payloads.settle(steps: limit) }

    /// Returns a record that is due; see `TimerWheel.due`.
    package mutating func due(at now: MachineTime, budget: inout Int) -> RecordID? {
        wheel.due(at: now, budget: &budget)
    }

    @inline(__always)
    private mutating func setTimer(_ id: RecordID, _ deadline: MachineTime?) {
        if let deadline {
            wheel.schedule(id, at: deadline)
        } else {
            wheel.cancel(id)
        }
    }

    @inline(__always)
    private func contribution(of id: RecordID) -> UInt64 {
        let hash = isLarge(id) ? largeHashes[block(of: id)][id] : nil
        return DigestFunction.contribution(
            hash: hash ?? DigestFunction.hash(payloads[Int(id)]),
            deadline: wheel.deadline(of: id)
        )
    }

    /// Hashes a record whose bytes are new, and returns its contribution.
    @inline(__always)
    private mutating func hashChanged(_ id: RecordID) -> UInt64 {
        let hash = DigestFunction.hash(payloads[Int(id)])
        if isLarge(id) { largeHashes[block(of: id)][id] = hash }
        steps &+= Steps.record + payloads[Int(id)].count
        return DigestFunction.contribution(hash: hash, deadline: wheel.deadline(of: id))
    }

    @inline(__always)
    private mutating func forgetHash(of id: RecordID) {
        if isLarge(id) { largeHashes[block(of: id)][id] = nil }
    }

    @inline(__always)
    private func isLarge(_ id: RecordID) -> Bool {
        payloads[Int(id)].count >= KeyspaceLimits.largeRecordBytes
    }

    /// The index of the digest sum that includes a record.
    @inline(__always)
    private func block(of id: RecordID) -> Int { Int(id) / KeyspaceLimits.recordsPerSum }

    private mutating func appendSlot(_ payload: [UInt8]) {
        if payloads.count.isMultiple(of: KeyspaceLimits.recordsPerSum) {
            digestSums.append(0)
            largeHashes.append([:])
        }
        payloads.append(payload)
    }
}

extension RecordTable {
    /// Verifies the next block of records against its digest sum. Returns `false` if memory is
    /// corrupted.
    package mutating func scrub() -> Bool {
        guard !digestSums.isEmpty else { return true }
        let index = nextScrubBlock % digestSums.count
        nextScrubBlock = index + 1
        let first = index * KeyspaceLimits.recordsPerSum
        var sum: UInt64 = 0
        for number in first..<min(first + KeyspaceLimits.recordsPerSum, payloads.count)
        where !payloads[number].isEmpty {
            sum &+= contribution(of: RecordID(number))
        }
        return sum == digestSums[index] && scrubLarge()
    }

    /// Verifies the next large records, at most to the end of their block, against their hashes.
    private mutating func scrubLarge() -> Bool {
        var bytes = 0
        repeat {
            let id = RecordID(nextLargeScrub)
            nextLargeScrub = (nextLargeScrub + 1) % payloads.count
            guard isLarge(id) else { continue }
            guard largeHashes[block(of: id)][id] == DigestFunction.hash(payload(id)) else {
                return false
            }
            bytes += payload(id).count
        } while bytes < KeyspaceLimits.scrubBytes
            && !nextLargeScrub.isMultiple(of: KeyspaceLimits.recordsPerSum)
        return true
    }

    /// Flips a bit of a record without updating its digest, to simulate memory corruption in tests.
    package mutating func flipBit(_ bit: Int, of id: RecordID) {
        payloads[Int(id)][bit / 8] ^= 1 << UInt8(bit % 8)
    }

    /// Restores the next slot from a snapshot; `record` is `nil` for a free slot.
    package mutating func restore(_ record: (payload: [UInt8], deadline: MachineTime?)?) {
        appendSlot(record?.payload ?? [])
        wheel.restoreSlot(deadline: record?.deadline)
        guard let record else { return }
        let id = RecordID(payloads.count - 1)
        let hash = DigestFunction.hash(record.payload)
        if isLarge(id) { largeHashes[block(of: id)][id] = hash }
        digestSums[block(of: id)] &+= DigestFunction.contribution(
            hash: hash,
            deadline: record.deadline
        )
        payloadBytes += record.payload.count
    }

    /// Adds the next entry of a snapshot's stack of free numbers.
    package mutating func restoreFree(_ id: RecordID) { free.append(id) }
}
