// Computes CRC-32C (Castagnoli, RFC 3720 appendix B.4), the checksum of peer frames, log records
// and snapshot sections. Uses the processor's instruction if there is one, else slicing-by-8: eight
// table look-ups for eight bytes. The result is the same.

import CChecksum

/// CRC-32C of byte strings.
package enum CRC32C {
    /// Returns the checksum of `bytes`. To compute a checksum incrementally, pass the checksum of
    /// the preceding bytes as `seed`.
    package static func checksum(_ bytes: some Sequence<UInt8>, seed: UInt32 = 0) -> UInt32 {
        let contiguous = bytes.withContiguousStorageIfAvailable { buffer -> UInt32 in
            guard hasInstruction, let start = buffer.baseAddress else {
                return update(~seed, buffer)
            }
            return updateByInstruction(~seed, start, buffer.count)
        }
        if let contiguous { return ~contiguous }
        return portableChecksum(bytes, seed: seed)
    }

    /// Computes the checksum without the processor's instruction; a byte at a time if `bytes` are
    /// not contiguous.
    package static func portableChecksum(
        _ bytes: some Sequence<UInt8>,
        seed: UInt32 = 0
    ) -> UInt32 {
        if let crc = bytes.withContiguousStorageIfAvailable({ update(~seed, $0) }) { return ~crc }
        var crc = ~seed
        for byte in bytes {
            crc = step(crc, byte)
        }
        return ~crc
    }

    private static let hasInstruction = checksum_has_crc32c()
    private static let laneBytes = 512

    /// The instruction takes three cycles, but a new one can start in each. So three lanes of bytes
    /// are summed side by side. A CRC is linear: each lane's is advanced past the next, and added.
    private static func updateByInstruction(
        _ initial: UInt32,
        _ start: UnsafePointer<UInt8>,
        _ count: Int
    ) -> UInt32 {
        var (crc, offset) = (initial, 0)
        while count - offset >= 3 * laneBytes {
            var (second, third): (UInt32, UInt32) = (0, 0)
            checksum_crc32c_lanes(&crc, &second, &third, start + offset, laneBytes)
            crc = pastLane(pastLane(crc) ^ second) ^ third
            offset += 3 * laneBytes
        }
        return checksum_crc32c(crc, start + offset, count - offset)
    }

    private static func pastLane(_ crc: UInt32) -> UInt32 {
        (0..<4).reduce(0) { $0 ^ laneTables[$1 * 256 + Int(crc >> (8 * $1) & 0xff)] }
    }

    /// For each byte of a CRC, what a lane of zeros makes of it.
    private static let laneTables: [UInt32] = {
        let zeros = [UInt8](repeating: 0, count: laneBytes)
        return (0..<4 * 256).map {
            checksum_crc32c(UInt32($0 % 256) << (8 * ($0 / 256)), zeros, laneBytes)
        }
    }()

    @inline(__always)
    private static func step(_ crc: UInt32, _ byte: UInt8) -> UInt32 {
        tables[Int((crc ^ UInt32(byte)) & 0xff)] ^ (crc >> 8)
    }

    private static func update(_ initial: UInt32, _ buffer: UnsafeBufferPointer<UInt8>) -> UInt32 {
        var crc = initial
        var offset = 0
        tables.withUnsafeBufferPointer { table in
            while offset + 8 <= buffer.count {
                var word: UInt64 = 0
                for index in 0..<8 {
                    word |= UInt64(buffer[offset + index]) << UInt64(index * 8)
                }
                word ^= UInt64(crc)
                crc = 0
                for index in 0..<8 {
                    let byte = Int((word >> UInt64(index * 8)) & 0xff)
                    crc ^= table[(7 - index) * 256 + byte]
                }
                offset += 8
            }
        }
        while offset < buffer.count {
            crc = step(crc, buffer[offset])
            offset += 1
        }
        return crc
    }

    /// Eight tables of 256 entries; table k advances a byte by k further zero bytes.
    private static let tables: [UInt32] = {
        let reversedPolynomial: UInt32 = 0x82f6_3b78
        var tables = [UInt32](repeating: 0, count: 8 * 256)
        for byte in 0..<256 {
            var crc = UInt32(byte)
            for _ in 0..<8 {
                crc = crc & 1 == 1 ? (crc >> 1) ^ reversedPolynomial : crc >> 1
            }
            tables[byte] = crc
        }
        for table in 1..<8 {
            for byte in 0..<256 {
                let previous = tables[(table - 1) * 256 + byte]
                tables[table * 256 + byte] = tables[Int(previous & 0xff)] ^ (previous >> 8)
            }
        }
        return tables
    }()
}
