// Implements `holdfast verify` for a backup.

import ArgumentParser
import ClusterStatus
import HoldfastAdmin
import NodeBasics
import Sealing

extension Verify {
    func verifyBackup(keys source: KeySource?) async throws {
        let input = BackupInput(path)
        var bar = ProgressBar()
        let check: BackupCheck
        do {
            check = try BackupCheck(input, keys: source) { bar.show($0, $1, of: $2) }
        } catch .reason(let reason) {
            bar.clear()
            if json, case .damage(let text) = reason {
                printOutput("{\"sound\":false,\"problems\":[{\"problem\":\(text.quoted)}]}")
            }
            fail(reason)
        }
        bar.clear()
        var isRecorded = false
        if record {
            let known = await cluster.discover()
            if let reason = check.reasonNotToRecord(in: known) {
                reportError(
                    "the backup is intact, but is not recorded: \(reason). Take a new backup of "
                        + "this cluster, or leave out --record"
                )
                throw ExitCode(1)
            }
            isRecorded = await known.recordBackup()
        }
        printOutput(json ? [check.json(isRecorded)] : check.lines(input.name, isRecorded))
    }
}

extension BackupCheck {
    fileprivate func lines(_ name: String, _ isRecorded: Bool) -> [String] {
        [
            "\(name): backup of \(taken), of cluster \(cluster)",
            "\(groupCount) groups, \(sessions) sessions, \(values) values, \(byteCount) bytes",
            "no damage found" + (isRecorded ? "; the cluster has recorded the backup" : ""),
        ]
    }

    fileprivate func json(_ isRecorded: Bool) -> String {
        "{\"cluster\":\(cluster.quoted),\"takenAt\":\(taken.unixSeconds),\"groups\":\(groupCount)"
            + ",\"sessions\":\(sessions),\"values\":\(values),\"bytes\":\(byteCount)"
            + ",\"recorded\":\(isRecorded),\"sound\":true,\"problems\":[]}"
    }
}
