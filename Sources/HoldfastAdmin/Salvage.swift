// Creates a backup from a single node's data, for a cluster that has permanently lost a majority of
// its disks. It includes the whole log, even entries that are not known to be committed: most of
// them are, and no other node can confirm it. So the backup may contain writes that were never
// acknowledged, and lacks writes that were acknowledged without this node.
//
// In: the data directory of a stopped node, which is not changed. Out: a backup.

import Bytes
package import ClusterConfig
import Keyspace
import LogStore
package import NodeBasics
import NodeData
import RaftCore
import StateMachine

package struct Salvage {
    private let configuration: ClusterConfiguration
    private let directory: String
    private let progress: BackupRun.Progress

    package init(
        _ configuration: ClusterConfiguration,
        from directory: String,
        progress: @escaping BackupRun.Progress
    ) {
        self.configuration = configuration
        self.directory = directory
        self.progress = progress
    }

    /// Writes the backup to `path`, which must not exist. Returns its size in bytes.
    package func run(to path: String) async throws(StartError) -> UInt64 {
        let keys = try configuration.atRest.loadKeys()
        var machines: [GroupID: StateMachine] = [:]
        do {
            let contents = try DirectoryContents.read(
                directory,
                keys: keys,
                progress: { progress("rows of the log", $0, $1) },
                load: { (reader) throws(LogStoreError) in
                    machines[reader.group] = try StateMachine.load(reader)
                }
            )
            try check(contents)
            var parts: [(mark: SnapshotMark, machine: StateMachine)] = []
            for group in contents.groups {
                progress("groups read", Int(group.group.rawValue), contents.groups.count)
                // Yield, because the task that handles interrupts may need this thread.
                await Task.yield()
                // The snapshot of each group was loaded above.
                var machine = machines.removeValue(forKey: group.group)!
                parts.append((try apply(group, to: &machine), machine))
            }
            let header = BackupHeader(
                cluster: contents.node.cluster,
                groupCount: parts.count,
                takenAt: Self.takenAt(
                    parts.map { part in
                        (part.machine.time.millisecondsSince1970, part.machine.gauges.sessions)
                    }
                )
            )
            let writer = try BackupWriter(path: path, header)
            for (index, part) in parts.enumerated() {
                progress("groups written", index, parts.count)
                await Task.yield()
                try writer.writeWholeGroup(at: part.mark, keys: keys, part.machine.store)
            }
            return try writer.finish()
        } catch let error as LogStoreError {
            throw .reason(FatalReason(error))
        } catch let error as StartError {
            throw error
        } catch {
            throw .reason(.damage("\(directory) has an entry that cannot be read: \(error)"))
        }
    }

    /// Returns the time from which a list of ended sessions must be complete: the earliest time of
    /// a group with sessions. One node's data does not show whether such a group was idle or
    /// lagging. A group without sessions has none that could become valid again, so it counts only
    /// if no group has any.
    static func takenAt(_ groups: [(time: UInt64, sessions: Int)]) -> UInt64 {
        let earliest = groups.filter { $0.sessions > 0 }.map { $0.time }.min()
        return earliest ?? groups.map { $0.time }.max() ?? 0
    }

    private func check(_ contents: DirectoryContents) throws(StartError) {
        guard contents.node.cluster == configuration.cluster else {
            throw .reason(
                .configuration(
                    "\(directory) belongs to cluster \(contents.node.cluster.text), but the "
                        + "configuration is for \(configuration.cluster.text): use the "
                        + "configuration that the node ran with"
                )
            )
        }
        guard !contents.groups.contains(where: \.hardState.isRepairing) else {
            throw .reason(
                .damage(
                    "\(directory) is incomplete: its node was repairing it from other nodes. "
                        + "Use the data of another node."
                )
            )
        }
    }

    /// Applies the entries after the snapshot, like a replica.
    private func apply(
        _ group: RecoveredGroup,
        to machine: inout StateMachine
    ) throws(DecodeError) -> SnapshotMark {
        // `DirectoryContents` returns only groups with a snapshot.
        var mark = group.snapshot!
        // A snapshot from a leader may have replaced a log that diverged from it.
        let logContinuesSnapshot =
            mark.position == group.base || group.entries.contains { $0.position == mark.position }
        guard logContinuesSnapshot else { return mark }
        for entry in group.entries where entry.index > mark.position.index {
            mark.position = entry.position
            guard case .command(let payload) = entry.content else { continue }
            var commands = try EntryPayload(decoding: payload)
            machine.beginEntry(
                at: commands.time,
                commandCount: commands.count,
                index: entry.index.rawValue
            )
            while let command = try commands.next() { _ = machine.apply(command) }
        }
        return mark
    }
}
