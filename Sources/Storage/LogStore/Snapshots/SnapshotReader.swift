// Reads a snapshot: its sections, for a state machine, or the file in chunks, for a follower.

package import Bytes
package import RaftCore
package import Sealing

/// An open snapshot. It stays readable after the store has removed it, and occupies disk space
/// until the reader is released.
package final class SnapshotReader: Sendable {
    package var group: GroupID { header.group }
    package var mark: SnapshotMark { header.mark }
    let file: ReadableFile
    private let header: SnapshotHeader
    private let keys: SealingKeys
    /// The key with which the sections are sealed (encrypted). `nil`: unencrypted.
    package let key: KeyID?
    /// The checksum of the header, which distinguishes this file from a resealed copy with the same
    /// name.
    package let tag: UInt32

    /// Throws `LogStoreError.damage` if the file's header does not match its name.
    init(
        _ file: ReadableFile,
        _ name: SnapshotName,
        _ cluster: ClusterID,
        _ keys: SealingKeys
    ) throws(LogStoreError) {
        self.file = file
        self.keys = keys
        do {
            let scanner = try SnapshotScanner(file, keys)
            header = scanner.header
            key = scanner.sealedHead?.key
            tag = scanner.tag
        } catch {
            throw error.damage(of: file)
        }
        guard header.cluster == cluster, group == name.group, mark.position == name.position else {
            throw ScanFailure.otherSnapshot.damage(of: file)
        }
    }

    /// Creates the error for valid sections that the caller cannot decode.
    package func invalid(_ error: DecodeError) -> LogStoreError {
        ScanFailure.invalid(error).damage(of: file)
    }

    package var byteCount: UInt64 { file.byteCount }

    /// Returns at most `bytesMax` bytes of the file from `offset` on; `gone` if `offset` is past
    /// the end.
    package func read(at offset: UInt64, bytesMax: Int) throws(LogStoreError) -> FetchedChunk {
        guard offset <= byteCount else { return .gone }
        let wanted = Int(min(UInt64(max(bytesMax, 0)), byteCount - offset))
        let bytes = try file.read(at: offset, count: wanted)
        guard bytes.count == wanted else { throw ScanFailure.truncated.damage(of: file) }
        return .bytes(bytes[...], isLast: offset + UInt64(wanted) == byteCount)
    }

    /// Checks the authentication tag at the end of a sealed file. No checksum covers that tag, so a
    /// recipient without the key, such as a backup, cannot detect damage there.
    package func checkEnd() throws(LogStoreError) {
        var scanner = try scanner()
        do { try scanner.checkEnd() } catch { throw error.damage(of: file) }
    }

    /// Returns the maximum size that this unencrypted file would have if it were sealed, computed
    /// from its trailer. Sealed sections are not compressed.
    func sealedByteCountMax() throws(LogStoreError) -> UInt64 {
        let trailerBytes = UInt64(SnapshotFormat.trailerBytes)
        let start = byteCount - min(byteCount, trailerBytes)
        let trailer: [UInt8]
        do {
            trailer = try file.read(at: start, count: SnapshotFormat.trailerBytes)
        } catch {
            throw ScanFailure.io(error).damage(of: file)
        }
        do {
            return try SnapshotFormat.sealedByteCountMax(SnapshotFormat.decodeTrailer(trailer))
        } catch {
            throw invalid(error)
        }
    }

    /// Returns a scanner for the sections, for callers with other work in between.
    func scanner() throws(LogStoreError) -> SnapshotScanner {
        do {
            return try SnapshotScanner(file, keys)
        } catch {
            throw error.damage(of: file)
        }
    }

    /// Passes the sections to `body` in order, as they were written. Throws `LogStoreError.damage`
    /// if the file is invalid anywhere or `body` throws: then the sections already passed must be
    /// discarded. Also throws `LogStoreError.missingKey`.
    package func sections(
        _ body: SectionConsumer
    ) throws(LogStoreError) {
        do {
            try SnapshotScanner.scan(file, expected: header, keys, body)
        } catch {
            throw error.damage(of: file)
        }
    }
}
