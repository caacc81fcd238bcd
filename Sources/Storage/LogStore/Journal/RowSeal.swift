// Seals (encrypts and authenticates) and opens the rows of the journal, each with its own derived
// key. If encryption is off, a row is stored unchanged. A sealed row has this format:
//
//     1 byte     3 (an unencrypted row starts with its version, which differs from 3)
//     40 bytes   the master key's id, and a salt (`SealedHead`)
//     4 bytes    CRC-32C of everything before: a flipped bit must not look like a missing key
//     ...        the encrypted row and its tag, which also authenticates the sequence number
//
// The hash chain that links the rows (`ChainHash`) is computed over the plaintext, so resealing a
// row with another key does not change it.

import Bytes
import Sealing

enum RowSeal {
    static let sealedMarker: UInt8 = 3
    private static let headBytes = 1 + SealedHead.byteCount + 4
    private static let purpose = "holdfast journal row 1"

    /// The id of a row's master key; `nil` if the row is unencrypted.
    typealias Key = KeyID?

    /// Returns the bytes to store for `row`, and the id of the master key that sealed them.
    static func seal(
        _ row: [UInt8],
        sequence: UInt64,
        _ keys: SealingKeys
    ) -> (blob: [UInt8], key: Key) {
        guard let (head, context) = keys.begin(purpose: purpose) else { return (row, nil) }
        var blob = ByteWriter(capacity: headBytes + row.count + SealingContext.tagByteCount)
        blob.write(sealedMarker)
        head.write(to: &blob)
        blob.write(CRC32C.checksum(blob.bytes))
        withUnsafeBytes(of: sequence.littleEndian) {
            context.seal(row[...], number: 0, associated: $0, into: &blob)
        }
        return (blob.bytes, head.key)
    }

    /// Decrypts a stored row if it is sealed. Throws `LogStoreError.missingKey`, or damage if the
    /// blob was not sealed with this sequence number.
    static func open(
        _ blob: [UInt8],
        sequence: UInt64,
        _ keys: SealingKeys
    ) throws(LogStoreError) -> (row: [UInt8], key: Key) {
        guard blob.first == sealedMarker else { return (blob, nil) }
        let head: SealedHead
        do {
            var reader = try ByteReader(checked: blob.prefix(headBytes))
            _ = try reader.readUInt8()
            head = try SealedHead(from: &reader)
            try reader.expectEnd()
        } catch {
            throw .damage(.row(sequence: sequence, error))
        }
        do throws(SealError) {
            let context = try keys.resume(head, purpose: purpose)
            let row = try context.open(
                blob[headBytes...],
                number: 0,
                associated: withUnsafeBytes(of: sequence.littleEndian) { ArraySlice($0) }
            )
            return (row, head.key)
        } catch {
            guard case .missingKey(let key) = error else {
                throw .damage(.row(sequence: sequence, .checksumMismatch))
            }
            throw .missingKey(key, of: "row \(sequence) of the log")
        }
    }
}

/// Tracks the keys with which the rows of the journal are sealed.
struct KeyUsage {
    /// The latest row of each key. `nil`: unencrypted.
    private var latest: [RowSeal.Key: UInt64] = [:]

    mutating func record(_ key: RowSeal.Key, row: UInt64) { latest[key] = row }

    /// Records that all rows before `first` have been resealed with `key`.
    mutating func record(_ key: RowSeal.Key, inAllBefore first: UInt64) {
        forget(before: first)
        latest[key] = max(latest[key] ?? 0, first - 1)
    }

    /// Returns the latest row with another key; `nil` if all rows have this one.
    func latestRow(without key: RowSeal.Key) -> UInt64? {
        latest.filter { $0.key != key }.values.max()
    }

    var keys: Set<RowSeal.Key> { Set(latest.keys) }

    /// Forgets the rows before `first`, which were removed.
    mutating func forget(before first: UInt64) {
        latest = latest.filter { $0.value >= first }
    }
}
