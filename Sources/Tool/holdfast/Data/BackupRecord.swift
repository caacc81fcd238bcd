// Reports a good backup to the cluster, which shows its time as a metric.

import ClusterStatus
import HoldfastAdmin

extension KnownCluster {
    /// Returns whether the cluster has recorded a backup now. A failure is only a warning: the
    /// backup is good in any case.
    func recordBackup() async -> Bool {
        do {
            try await administer(["BACKUP", "DONE"])
            return true
        } catch {
            reportError(
                "warning: the backup is good, but the cluster has not confirmed that it recorded "
                    + "its time, so the alert on the age of backups may fire: \(error)"
            )
            return false
        }
    }
}
