// Receives a snapshot from another node: the chunks of its file, in order. Before the file gets its
// final name, its checksums are verified and the caller decodes its sections. So a snapshot that
// cannot be loaded does not replace a valid one. A rejected file is removed.
//
//     append ... append -> verify -> commit

package import Bytes
package import RaftCore
package import Sealing

/// A snapshot that is being received. Used by one thread at a time.
package final class SnapshotReceiver {
    private let files: SnapshotFiles
    private let header: SnapshotHeader
    private let file: UnfinishedFile
    private var state = State.receiving
    /// The bytes received so far while the header is incomplete; `nil` once it has been decoded.
    private var partialHeader: [UInt8]? = []
    /// The key with which the sections are sealed (encrypted). `nil`: unencrypted, or the header is
    /// not complete yet.
    package private(set) var key: KeyID?

    private enum State {
        case receiving
        case verified
        case committed
    }

    init(_ files: SnapshotFiles, _ header: SnapshotHeader) throws(LogStoreError) {
        self.files = files
        self.header = header
        file = try files.begin()
        // The wait for the next chunk leaves the disk to commits.
        file.makesPauses = false
    }

    package var mark: SnapshotMark { header.mark }
    package var nextOffset: UInt64 { file.byteCount }

    /// Adds the chunk at `offset`. Throws `LogStoreError.invalidSnapshot` if it is not the next
    /// one, or if the header belongs to another snapshot. Throws `LogStoreError.missingKey` as soon
    /// as the header names an unknown key.
    package func append(
        _ bytes: ArraySlice<UInt8>,
        at offset: UInt64
    ) throws(LogStoreError) {
        precondition(state == .receiving)
        guard offset == nextOffset else { throw ScanFailure.misplacedChunk.refusal(of: header) }
        try readHeader(bytes)
        try file.append(bytes)
    }

    /// Checks the header early: if the key is missing, the rest need not be sent.
    private func readHeader(_ bytes: ArraySlice<UInt8>) throws(LogStoreError) {
        guard let start = partialHeader else { return }
        let buffered = start + bytes.prefix(SnapshotFormat.headerBytesMax)
        let found: (header: SnapshotHeader, sealedHead: SealedHead?)?
        do {
            found = try SnapshotFormat.headerIfComplete(buffered)
        } catch {
            throw ScanFailure.invalid(error).refusal(of: header)
        }
        partialHeader = found == nil ? buffered : nil
        guard let found else { return }
        guard found.header == header else { throw ScanFailure.otherSnapshot.refusal(of: header) }
        guard let sealedHead = found.sealedHead else { return }
        guard files.keys.has(sealedHead.key) else {
            throw ScanFailure.missingKey(sealedHead.key).refusal(of: header)
        }
        key = sealedHead.key
    }

    /// Checks the complete file, and passes its sections to `body`. Throws
    /// `LogStoreError.invalidSnapshot` if it is not the announced snapshot, or is invalid, or if
    /// `body` throws. Also throws `LogStoreError.missingKey`.
    package func verify(
        _ body: SectionConsumer
    ) throws(LogStoreError) {
        precondition(state != .committed)
        let reader = try file.reader()
        do {
            try SnapshotScanner.scan(reader, expected: header, files.keys, body)
        } catch {
            throw error.refusal(of: header)
        }
        state = .verified
    }

    /// Finds an error of the disk before `commit` would.
    package func sync() throws(LogStoreError) { try file.sync() }

    /// Creates the error for valid sections that the caller cannot decode.
    package func invalid(_ error: DecodeError) -> LogStoreError {
        ScanFailure.invalid(error).refusal(of: header)
    }

    /// Makes the verified snapshot durable and visible to recovery. `level` is the group's cluster
    /// level.
    package func commit(level: ClusterLevel = .first) throws(LogStoreError) {
        precondition(state == .verified)
        state = .committed
        try files.commit(file, header, level: level)
    }
}
