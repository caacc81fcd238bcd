// The records on a simulated disk. As in LogStore, each log row has a checksum and is hash-chained
// to the previous row, so that any damage is detected.

import Bytes
import RaftCore

/// One entry on a disk.
struct StoredRow: Equatable, Sendable {
    var bytes: [UInt8]
    var checksum: UInt32
    /// A hash of the row's checksum and the previous row's chain.
    var chain: UInt32

    init(_ entry: Entry, after chain: UInt32) {
        var writer = ByteWriter(capacity: 32 + entry.payloadBytes)
        writer.write(entry.term.rawValue)
        writer.write(entry.index.rawValue)
        switch entry.content {
        case .noop: writer.write(UInt8(0))
        case .command(let payload):
            writer.write(UInt8(1))
            writer.write(payload)
        case .membership(let membership):
            writer.write(UInt8(2))
            writer.write(membership.encoded[...])
        }
        bytes = writer.bytes
        checksum = CRC32C.checksum(bytes)
        self.chain = Self.chain(checksum, after: chain)
    }

    /// Combines a row's checksum with the previous chain hash, using the multipliers of SplitMix64.
    static func chain(_ checksum: UInt32, after chain: UInt32) -> UInt32 {
        var mixed = (UInt64(chain) << 32 | UInt64(checksum)) &* 0x9e37_79b9_7f4a_7c15
        mixed ^= mixed >> 29
        return UInt32(truncatingIfNeeded: mixed &* 0xbf58_476d_1ce4_e5b9 >> 32)
    }

    /// Returns the start of the chain after `base`.
    static func chain(from base: LogPosition) -> UInt32 {
        chain(UInt32(truncatingIfNeeded: base.term.rawValue &* 31 &+ base.index.rawValue), after: 1)
    }

    /// Returns the entry, or `nil` if the row is damaged or does not follow `chain`.
    func entry(after chain: UInt32) -> Entry? {
        guard CRC32C.checksum(bytes) == checksum, Self.chain(checksum, after: chain) == self.chain
        else { return nil }
        return uncheckedEntry
    }

    var uncheckedEntry: Entry? {
        var reader = ByteReader(bytes)
        guard let term = try? reader.readUInt64(), let index = try? reader.readUInt64(),
            let tag = try? reader.readUInt8()
        else { return nil }
        let rest = bytes[(bytes.count - reader.remaining)...]
        let content: Entry.Content
        switch tag {
        case 0: content = .noop
        case 1: content = .command(rest)
        case 2:
            guard let membership = Membership(encoded: rest) else { return nil }
            content = .membership(membership)
        default: return nil
        }
        return Entry(term: Term(term), index: LogIndex(index), content: content)
    }
}

/// A small record with a checksum: hard state, base, durable mark.
struct Checksummed<Value: Hashable & Sendable>: Sendable {
    private(set) var value: Value
    /// Stands in for a checksum: `false` after a bit flip.
    private(set) var isValid = true

    init(_ value: Value) { self.value = value }

    mutating func damage() { isValid = false }
}

/// A snapshot on a disk.
struct SnapshotFile: Sendable {
    var mark: SnapshotMark
    var bytes: [UInt8]
    /// The checksum of `bytes` as written.
    var checksum: UInt32

    init(mark: SnapshotMark, bytes: [UInt8]) {
        self.mark = mark
        self.bytes = bytes
        checksum = CRC32C.checksum(bytes)
    }

    var isValid: Bool { CRC32C.checksum(bytes) == checksum }
}
