// Checks a backup for `holdfast verify`: decrypts and loads every group as a restore does, one at a
// time, and creates no data directory.

package import ClusterStatus
import LogStore
package import NodeBasics
import RaftCore
package import Sealing
import StateMachine

/// The contents of an intact backup.
package struct BackupCheck: Sendable {
    private let header: BackupHeader
    package var cluster: String { header.cluster.text }
    package var taken: CreationTime { header.taken }
    package var groupCount: Int { header.groupCount }
    package let completeUntil: CreationTime
    package let byteCount: UInt64
    /// Without keys, only a directory's checksums are read.
    package let isLoaded: Bool
    package private(set) var sessions = 0
    package private(set) var values = 0

    /// Reads the whole backup. Throws if it is damaged or cannot be read.
    package init(
        _ input: BackupInput,
        keys source: KeySource?,
        progress: ProgressHandler
    ) throws(FatalReason) {
        isLoaded = source != nil || !BackupDirectory.holdsOnlyBackups(input.name)
        let backup = try isLoaded ? input.open(keys: source, oldKeys: []) : input.open(keys: nil)
        (header, completeUntil) = (backup.header, backup.completeUntil)
        byteCount = backup.snapshots.byteCount + (backup.log?.byteCount ?? 0)
        if let gap = backup.gap {
            throw .damage("\(gap), so the data is complete only until \(completeUntil)")
        }
        do {
            if isLoaded { _ = try backup.snapshots.configuration() }
            for number in 0..<groupCount {
                progress("groups read", number, groupCount)
                guard isLoaded else {
                    try backup.snapshots.sections(of: GroupID(UInt16(number))) { _ in }
                    continue
                }
                let machine = try backup.stateMachine(of: number)
                sessions += machine.countSessions()
                values += machine.gauges.values
            }
        } catch {
            throw BackupInput.failure(error, in: input.name)
        }
    }

    /// Returns why this is no current backup of the cluster; `nil` if it is one.
    package func reasonNotToRecord(in known: KnownCluster) -> String? {
        header.reasonNotToRecord(in: known.id, at: .now)
    }
}

extension BackupHeader {
    /// The cluster records the time of the report, not that of the backup. So an old backup must
    /// not be reported, or it would silence the alert. This leaves time for a slow upload.
    private static let recordableHours: Int64 = 2

    func reasonNotToRecord(in id: ClusterID?, at now: CreationTime) -> String? {
        guard id == cluster else {
            return "it is from cluster \(cluster.text), not from \(id?.text ?? "this one")"
        }
        guard now.unixSeconds - taken.unixSeconds <= Self.recordableHours * 3_600 else {
            return "it was taken at \(taken), more than \(Self.recordableHours) hours ago"
        }
        return nil
    }
}
