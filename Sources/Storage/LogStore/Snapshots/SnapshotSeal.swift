// Seals (encrypts and authenticates) one snapshot file: each section is sealed separately, with its
// number and the file's header as authenticated data; the trailer has a tag. So sections cannot be
// moved within or between files, and truncation is detected.

import Bytes
import Sealing

struct SnapshotSeal {
    static let purpose = "holdfast snapshot 1"
    /// No section has this number.
    private static let trailerNumber = UInt64.max

    let context: SealingContext
    /// The encoded header of the file.
    let header: [UInt8]

    func encrypt(_ section: ArraySlice<UInt8>, number: UInt64, into writer: inout ByteWriter) {
        header.withUnsafeBytes {
            context.seal(section, number: number, associated: $0, into: &writer)
        }
    }

    func decrypt(
        _ ciphertext: ArraySlice<UInt8>,
        number: UInt64
    ) throws(DecodeError) -> [UInt8] {
        do {
            return try context.open(ciphertext, number: number, associated: header[...])
        } catch {
            throw .checksumMismatch
        }
    }

    /// Returns the tag that authenticates the header and `trailer`.
    func tag(of trailer: [UInt8]) -> [UInt8] {
        context.seal([], number: Self.trailerNumber, associated: (header + trailer)[...])
    }

    func check(
        _ tag: ArraySlice<UInt8>,
        of trailer: [UInt8]
    ) throws(DecodeError) {
        do {
            let associated = (header + trailer)[...]
            _ = try context.open(tag, number: Self.trailerNumber, associated: associated)
        } catch {
            throw .checksumMismatch
        }
    }
}
