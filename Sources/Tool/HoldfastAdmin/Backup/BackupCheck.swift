// Checks a backup for `holdfast verify`: decrypts and loads every group as a restore does, one at a
// time, and creates no data directory.

import ClusterConfig
package import ClusterStatus
import LogStore
package import NodeBasics
import RaftCore
package import Sealing
import StateMachine

/// The contents of an intact backup.
package struct BackupCheck: Sendable {
    private let header: BackupHeader
    /// The id of the cluster that the backup is from.
    package var cluster: String { header.cluster.text }
    package var taken: CreationTime { header.taken }
    package var groupCount: Int { header.groupCount }
    package let byteCount: UInt64
    package private(set) var sessions = 0
    package private(set) var values = 0

    /// Reads the whole backup. Throws if it is damaged or cannot be read.
    package init(
        _ input: BackupInput,
        keys source: KeySource?,
        progress: BackupRun.Progress
    ) throws(StartError) {
        let ring = try AtRest(source: source, seals: false).loadKeys().ring
        do {
            let backup = try input.open(ring, of: source, oldKeys: [])
            header = backup.header
            byteCount = backup.byteCount
            for number in 0..<groupCount {
                progress("groups read", number, groupCount)
                let gauges = try backup.stateMachine(of: GroupID(UInt16(number))).gauges
                sessions += gauges.sessions
                values += gauges.values
            }
        } catch {
            throw input.failure(error)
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
