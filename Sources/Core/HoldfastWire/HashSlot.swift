// Maps keys to the 16,384 slots of Redis Cluster: CRC-16/XMODEM of the key, or of its hash tag, the
// part in its first pair of braces. Also maps slots to shard groups, in ranges of nearly equal
// size.

/// The slots of a cluster, and their distribution over its shard groups.
package enum HashSlot {
    /// The number of slots in Redis Cluster.
    package static let count = 16_384

    package static func of(_ key: some Collection<UInt8>) -> UInt16 { key.withRawBytes { of($0) } }

    package static func of(_ key: UnsafeRawBufferPointer) -> UInt16 {
        slot(ofChecksum: CRC16.update(0, tag(key)))
    }

    /// Returns the slot of a key from its CRC-16.
    static func slot(ofChecksum crc: UInt16) -> UInt16 { crc & UInt16(count - 1) }

    /// Returns the part of the key that is hashed: the contents of its first pair of braces, or all
    /// of it if there are none or they are empty.
    private static func tag(_ key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard let open = key.firstIndex(of: UInt8(ascii: "{")),
            let close = key[(open + 1)...].firstIndex(of: UInt8(ascii: "}")), close > open + 1
        else { return key }
        return UnsafeRawBufferPointer(rebasing: key[(open + 1)..<close])
    }

    package static func group(of slot: UInt16, groupCount: Int) -> Int {
        precondition((1...count).contains(groupCount), "every group has a slot")
        precondition(slot < count)
        return Int(slot) * groupCount / count
    }

    package static func range(ofGroup group: Int, groupCount: Int) -> ClosedRange<UInt16> {
        precondition((1...count).contains(groupCount), "every group has a slot")
        precondition((0..<groupCount).contains(group))
        // The first slot for which `group(of:groupCount:)` returns the group.
        let first = (group * count + groupCount - 1) / groupCount
        let next = ((group + 1) * count + groupCount - 1) / groupCount
        return UInt16(first)...UInt16(next - 1)
    }
}

extension Collection<UInt8> {
    /// Calls `body` with the bytes, which are copied only if they are not contiguous.
    func withRawBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        withContiguousStorageIfAvailable { body(UnsafeRawBufferPointer($0)) }
            ?? Array(self).withUnsafeBytes(body)
    }
}

/// CRC-16/XMODEM: polynomial 0x1021, no reflection, starts at 0.
enum CRC16 {
    static func update(_ start: UInt16, _ bytes: some Collection<UInt8>) -> UInt16 {
        table.withUnsafeBufferPointer { table in
            bytes.indices.reduce(start) { crc, index in
                crc << 8 ^ table[Int(UInt8(truncatingIfNeeded: crc >> 8) ^ bytes[index])]
            }
        }
    }

    /// Does the same, four bytes at a time.
    static func update(_ start: UInt16, _ bytes: UnsafeRawBufferPointer) -> UInt16 {
        slices.withUnsafeBufferPointer { table in
            var (crc, index) = (start, 0)
            while index &+ 4 <= bytes.count {
                let first = table[768 &+ Int(crc >> 8 ^ UInt16(bytes[index]))]
                let second = table[512 &+ Int(crc & 255 ^ UInt16(bytes[index &+ 1]))]
                crc =
                    first ^ second ^ table[256 &+ Int(bytes[index &+ 2])]
                    ^ table[Int(bytes[index &+ 3])]
                index &+= 4
            }
            for byte in UnsafeRawBufferPointer(rebasing: bytes[index...]) {
                crc = crc << 8 ^ table[Int(crc >> 8 ^ UInt16(byte))]
            }
            return crc
        }
    }

    /// `table` for a byte that zero to three others follow.
    private static let slices: [UInt16] = (0..<4).flatMap { count in
        table.map { update($0, repeatElement(0, count: count)) }
    }

    /// The contribution of each value of the top byte.
    static let table: [UInt16] = (0..<256).map { byte in
        var crc = UInt16(byte) << 8
        for _ in 0..<8 { crc = crc & 0x8000 == 0 ? crc << 1 : crc << 1 ^ 0x1021 }
        return crc
    }
}
