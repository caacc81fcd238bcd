// Logs at startup the entries at which this node keeps dying, with the way out, and lets the
// replicas record their steps for the next startup (`ApplyRecord`).
//
// The node starts all the same: it may have more memory now, or a corrected release.
//
// It must never log a part of a command: that is users' data.

import ClusterConfig
import Logging
import NodeData
import NodeStorage
import RaftCore
import Replica

struct DeathReport {
    let skips: CommandSkips
    let logger: Logger

    /// Call this before the reactors start.
    func run(on node: inout RecoveredNode) {
        let record: ApplyRecord
        do {
            record = try ApplyRecord(directory: skips.directory, groupCount: node.replicas.count)
        } catch {
            return logger.warning(
                "cannot record the entry that is being applied",
                metadata: ["reason": "\(error)"]
            )
        }
        for group in node.groupsWithNewSkips { record.forgetDeaths(of: group) }
        for number in node.replicas.indices {
            let group = node.replicas[number].group
            node.replicas[number].onApply = { record.record($0, of: group) }
            node.replicas[number].suspectedEntry = record.suspectedEntry(of: group)
            // A snapshot from the leader may have replaced the entry.
            guard let deaths = record.repeatedDeaths(of: group),
                deaths.entry.index > node.replicas[number].applied
            else { continue }
            report(deaths, of: group, state: node.admissions.restored?.state)
            // The process may die again before the thread of the log has run.
            LogOutput.standardError.flush()
        }
    }

    private func report(_ deaths: ApplyRecord.Deaths, of group: GroupID, state: UInt64?) {
        var metadata: Logger.Metadata = [
            "group": "\(group.rawValue)", "entry": "\(deaths.entry.index.rawValue)",
            "deaths": "\(deaths.count)",
        ]
        guard let offset = deaths.offset else {
            return logger.critical(
                """
                this node keeps dying at the same entry, before its commands: skipping one would \
                not help. Give the node more memory, or follow docs/operations/fatal-entry.md
                """,
                metadata: metadata
            )
        }
        var skip = SkippedCommand(group: group, entry: deaths.entry, offset: offset)
        skip.check = skips.check(of: skip, after: state)
        metadata["skip"] = "\(skip)"
        logger.critical(
            """
            this node keeps dying at the same entry, in one command. Give the node more memory. \
            If most nodes die there, stop all nodes, add the value of 'skip' to 'skip-commands' \
            in the configuration of all, and start them: docs/operations/fatal-entry.md
            """,
            metadata: metadata
        )
    }
}
