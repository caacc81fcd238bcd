// Writes a snapshot of this node's own state to a file, section by section (see `SnapshotFormat`).
// An unfinished file is removed.

package import Bytes
import RaftCore
package import Sealing

/// A snapshot that is being written. Used by one thread at a time.
package final class SnapshotWriter {
    private let files: SnapshotFiles
    private let header: SnapshotHeader
    private let file: UnfinishedFile
    private let seal: SnapshotSeal?
    /// The key with which the snapshot will be sealed (encrypted). `nil`: unencrypted.
    package let key: KeyID?
    private var totals: SnapshotFormat.Totals
    private var isFinished = false

    init(_ files: SnapshotFiles, _ header: SnapshotHeader) throws(LogStoreError) {
        self.files = files
        self.header = header
        file = try files.begin()
        let sealing = files.keys.begin(purpose: SnapshotSeal.purpose)
        let bytes = SnapshotFormat.encode(header, sealing?.head)
        key = sealing?.head.key
        seal = sealing.map { SnapshotSeal(context: $0.context, header: bytes) }
        totals = SnapshotFormat.Totals(chain: ChainHash.value(of: bytes))
        try file.append(bytes[...])
    }

    /// Adds a section of at most `Limits.snapshotSectionBytesMax`. Readers get the same sections.
    /// Unless it `isHurried`, the writer pauses for commits.
    package func append(_ section: ArraySlice<UInt8>, isHurried: Bool = false) throws(LogStoreError)
    {
        precondition(!isFinished)
        precondition(section.count <= Limits.snapshotSectionBytesMax)
        file.makesPauses = !isHurried
        let framed = SnapshotFormat.encode(
            section: section,
            seal,
            number: totals.sections,
            hasBriefChain: files.allowsBriefChains
        )
        totals.add(framed[...], originalCount: section.count)
        try file.append(framed[...])
    }

    /// Makes the snapshot durable and visible to recovery. `level` is the group's cluster level.
    package func finish(level: ClusterLevel = .first) throws(LogStoreError) {
        precondition(!isFinished)
        isFinished = true
        let trailer = SnapshotFormat.encode(totals)
        try file.append(trailer[...])
        if let seal { try file.append(seal.tag(of: trailer)[...]) }
        try files.commit(file, header, level: level)
    }
}
