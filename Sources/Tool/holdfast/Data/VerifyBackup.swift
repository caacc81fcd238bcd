// Implements `holdfast verify` for a backup.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import NodeBasics
import Sealing

extension Verify {
    func verifyBackup(keys source: KeySource?) async throws {
        let input = BackupInput(path)
        let check: BackupCheck
        do {
            check = try BackupCheck(input, keys: source, progress: showProgress)
        } catch {
            if json, case .damage(let text) = error {
                printOutput(json: ["sound": .flag(false), "problems": [["problem": .text(text)]]])
            }
            throw error
        }
        var isRecorded = false
        if record {
            let known = await cluster.discover()
            if let reason = check.reasonNotToRecord(in: known) {
                throw CommandFailure(
                    "the backup is intact, but is not recorded: \(reason). Take a new backup of "
                        + "this cluster, or leave out --record"
                )
            }
            isRecorded = await known.recordBackup()
        }
        printOutput(json ? [check.json(isRecorded).encoded] : check.lines(input.name, isRecorded))
    }
}

extension BackupCheck {
    fileprivate func lines(_ name: String, _ isRecorded: Bool) -> [String] {
        [
            "\(name): backup of cluster \(cluster), complete until \(completeUntil)",
            isLoaded
                ? "\(groupCount) groups, \(sessions) sessions, \(values) values, \(byteCount) bytes"
                : "\(groupCount) groups, \(byteCount) bytes; without --keys, only the "
                    + "checksums were read",
            "no damage found" + (isRecorded ? "; the cluster has recorded the backup" : ""),
        ]
    }

    fileprivate func json(_ isRecorded: Bool) -> JSON {
        [
            "cluster": .text(cluster), "takenAt": .number(taken.unixSeconds),
            "completeUntil": .number(completeUntil.unixSeconds), "groups": .number(groupCount),
            "sessions": .number(isLoaded ? sessions : nil),
            "values": .number(isLoaded ? values : nil),
            "bytes": .number(byteCount), "recorded": .flag(isRecorded), "sound": .flag(true),
            "problems": [],
        ]
    }
}
