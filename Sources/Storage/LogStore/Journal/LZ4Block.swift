// Compresses journal rows and snapshot sections as LZ4 blocks (no frame), with the system's liblz4.
//
// In and out: byte arrays. A compressed block does not contain its original length. The caller
// stores that, and `decompress` checks it against a limit before it allocates memory.

import Bytes
import CLZ4

/// Compresses and decompresses single LZ4 blocks.
enum LZ4Block {
    /// Returns the compressed bytes; `nil` if they would not be smaller.
    static func compress(_ bytes: ArraySlice<UInt8>) -> [UInt8]? {
        guard bytes.count > 1, let length = Int32(exactly: bytes.count) else { return nil }
        // One byte less than the input: liblz4 then returns 0 instead of growing the data.
        let capacity = length - 1
        let (output, written) = run(LZ4_compress_default, on: bytes, length, capacity)
        return written > 0 ? output : nil
    }

    /// Decompresses a block. Its original length, `originalCount`, must not exceed `limit`.
    static func decompress(
        _ block: ArraySlice<UInt8>,
        originalCount: Int,
        limit: Int
    ) throws(DecodeError) -> [UInt8] {
        guard originalCount >= 0, originalCount <= limit,
            let capacity = Int32(exactly: originalCount),
            let length = Int32(exactly: block.count)
        else { throw .tooLarge(originalCount) }
        // This variant never accesses memory outside the two given lengths.
        let (output, written) = run(LZ4_decompress_safe, on: block, length, capacity)
        guard written == capacity else { throw .invalid("not an LZ4 block of that length") }
        return output
    }

    private typealias Codec = (
        UnsafePointer<CChar>?, UnsafeMutablePointer<CChar>?, Int32, Int32
    ) -> Int32

    /// Calls a liblz4 function. Returns its output (at most `capacity` bytes) and its return value,
    /// which is zero or negative on failure.
    private static func run(
        _ codec: Codec,
        on input: ArraySlice<UInt8>,
        _ length: Int32,
        _ capacity: Int32
    ) -> (output: [UInt8], written: Int32) {
        var written: Int32 = 0
        let output = [UInt8](unsafeUninitializedCapacity: Int(capacity)) { target, count in
            input.withUnsafeBytes { source in
                written = codec(
                    source.baseAddress?.assumingMemoryBound(to: CChar.self),
                    UnsafeMutableRawPointer(target.baseAddress)?
                        .assumingMemoryBound(to: CChar.self),
                    length,
                    capacity
                )
            }
            count = Int(max(written, 0))
        }
        return (output, written)
    }
}
