// SCAN, HSCAN and SSCAN: their options, and one page of an index.

import HoldfastWire

struct Scan {
    private let start: UInt32
    private var count = 10
    private var pattern: GlobPattern?
    /// The position of the argument of TYPE.
    private(set) var type: Int?

    /// Reads the cursor at `position`, and the options after it. Only the low half of a cursor is
    /// used: the RESP layer keeps the group in the high half.
    init(_ call: Call, cursorAt position: Int) throws(ErrorReply) {
        start = try Self.cursor(call[position])
        for index in stride(from: position + 1, to: call.count, by: 2) {
            guard index + 1 < call.count else { throw .syntax }
            if call.equals(index, "MATCH") {
                guard call[index + 1].count <= KeyspaceLimits.patternBytes else {
                    throw .longPattern
                }
                pattern = GlobPattern(call[index + 1])
            } else if call.equals(index, "COUNT") {
                count = min(Int(clamping: try call.integer(index + 1)), KeyspaceLimits.scanKeys)
                guard count >= 1 else { throw .syntax }
            } else if call.equals(index, "TYPE"), position == 1 {
                type = index + 1
            } else {
                throw .syntax
            }
        }
    }

    private static func cursor(_ text: ArraySlice<UInt8>) throws(ErrorReply) -> UInt32 {
        guard let cursor = UInt64(String(decoding: text, as: UTF8.self)) else {
            throw ErrorReply("ERR invalid cursor")
        }
        return UInt32(truncatingIfNeeded: cursor)
    }

    /// Returns the next position, 0 after the last page, and the elements of about `count` records.
    /// A page ends at the end of a bucket (see `HashIndex`), so it may have more, or none.
    func page(of index: HashIndex, in keyspace: Keyspace, _ elements: (RecordID) -> [RESPValue])
        -> RESPValue
    {
        var (position, visited, bytes) = (start, 0, 0)
        var found: [RESPValue] = []
        // As in Redis, visit at most ten buckets per requested key, so that a sparse table cannot
        // stall other requests.
        for _ in 0..<count * 10 {
            let step = index.scan(from: position)
            for entry in step.entries where !keyspace.isExpired(entry.record) {
                let name = keyspace.name(of: entry.record)
                let own = pattern?.matches(name) != false ? elements(entry.record) : []
                found += own
                visited += 1
                bytes += own.reduce(name.count) { $0 + $1.work }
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
