// SCAN, HSCAN and SSCAN: their options, and one page of an index.

import HoldfastWire

struct Scan {
    /// What follows the cursor. If an option is repeated, the last one counts.
    private struct Options {
        var count = 10
        /// The positions of the arguments of MATCH and TYPE.
        var pattern: Int?
        var type: Int?
        var error: ErrorReply?

        init(_ call: Call, from start: Int) {
            do { try read(call, from: start) } catch { (self.error, count) = (error, 0) }
        }

        private mutating func read(_ call: Call, from start: Int) throws(ErrorReply) {
            for index in stride(from: start, to: call.count, by: 2) {
                guard index + 1 < call.count else { throw .syntax }
                if call.equals(index, "MATCH") {
                    guard call[index + 1].count <= KeyspaceLimits.patternBytes else {
                        throw .longPattern
                    }
                    pattern = index + 1
                } else if call.equals(index, "COUNT") {
                    count = min(Int(clamping: try call.integer(index + 1)), KeyspaceLimits.scanKeys)
                    guard count >= 1 else { throw .syntax }
                } else if call.equals(index, "TYPE"), start == 2 {
                    type = index + 1
                } else {
                    throw .syntax
                }
            }
        }
    }

    private let start: UInt32
    private let count: Int
    private let pattern: GlobPattern?
    /// The position of the argument of TYPE.
    let type: Int?

    /// Reads the cursor at `position`, and the options after it. Only the low half of a cursor is
    /// used: the RESP layer keeps the group in the high half.
    init(_ call: Call, cursorAt position: Int) throws(ErrorReply) {
        start = try Self.cursor(call[position])
        let options = Options(call, from: position + 1)
        if let error = options.error { throw error }
        count = options.count
        pattern = options.pattern.map { GlobPattern(call[$0]) }
        type = options.type
    }

    /// More records than a bucket of an index has, except by a rare chance.
    static let bucketMax = 64

    /// Returns the price of a page of at most so many records, with so many bytes in all.
    static func price(of call: Call, cursorAt position: Int, records: Int, bytes: Int) -> Price {
        let options = Options(call, from: position + 1)
        let visited = min(records, options.count + bucketMax)
        let names = min(bytes, KeyspaceLimits.scanBytes + bucketMax * KeyspaceLimits.keyBytes)
        return Price(
            reply: min(position == 1 ? names : bytes, KeyspaceLimits.replyBytes)
                + (2 * visited + 3) * KeyspaceLimits.elementBytes,
            steps: visited * Steps.record
                + (options.pattern.map { GlobPattern.steps(call[$0].count, matching: names) } ?? 0)
        )
    }

    private static func cursor(_ text: ArraySlice<UInt8>) throws(ErrorReply) -> UInt32 {
        guard let cursor = UInt64(String(decoding: text, as: UTF8.self)) else {
            throw ErrorReply("ERR invalid cursor")
        }
        return UInt32(truncatingIfNeeded: cursor)
    }

    /// Returns the next position, 0 after the last page, and the elements of about `count` records.
    /// A page ends at the end of a bucket (see `HashIndex`), so it may have more, or none. Only a
    /// bucket with very large values is divided.
    func page(of index: HashIndex, in keyspace: Keyspace, _ elements: (RecordID) -> [RESPValue])
        -> RESPValue
    {
        var (position, visited, bytes) = (start, 0, 0)
        var found: [RESPValue] = []
        // As in Redis, visit at most ten buckets per requested key, so that a sparse table cannot
        // stall other requests.
        for _ in 0..<count * 10 {
            let step = keyspace.shortened(index.scan(from: position))
            for entry in step.entries where !keyspace.isExpired(entry.record) {
                let name = keyspace.name(of: entry.record)
                let own = pattern?.matches(name) != false ? elements(entry.record) : []
                found += own
                visited += 1
                bytes += own.reduce(name.count) { $0 + $1.size }
            }
            position = step.next
            if position == 0 || visited >= count || bytes >= KeyspaceLimits.scanBytes { break }
        }
        return .array([.text("\(position)"), .array(found)])
    }

    /// Answers HSCAN or SSCAN. As in Redis, the options count only if the key exists.
    static func members(
        _ keyspace: Keyspace,
        _ call: Call,
        _ kind: RecordKind,
        _ elements: (RecordID) -> [RESPValue]
    ) throws(ErrorReply) -> RESPValue {
        _ = try cursor(call[2])
        guard let owner = try keyspace.collection(keyspace.find(call.key(1)), kind) else {
            return .array([.text("0"), .array([])])
        }
        return try Scan(call, cursorAt: 2).page(
            of: keyspace.members[owner].index,
            in: keyspace,
            elements
        )
    }
}

extension Keyspace {
    /// Returns the first part of a step if its members together are too large for a reply.
    fileprivate func shortened(_ step: HashIndex.ScanStep) -> HashIndex.ScanStep {
        let limit = KeyspaceLimits.replyBytes / 2
        guard let first = step.entries.first, records.kind(first.record) == .member,
            step.entries.reduce(0, { $0 + records.payload($1.record).count }) > limit
        else { return step }
        let positions = step.entries.map(\.hash.bitReversed).sorted()
        // Entries at one position stay together, because a cursor cannot tell them apart.
        guard let next = positions.first(where: { $0 > positions[0] }) else { return step }
        return HashIndex.ScanStep(
            entries: step.entries.filter { $0.hash.bitReversed < next },
            next: next
        )
    }
}
