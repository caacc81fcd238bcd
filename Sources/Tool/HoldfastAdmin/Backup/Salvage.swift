// Creates a backup from the data of stopped nodes, for a cluster that has permanently lost a
// majority of its disks. It includes the whole log, even entries that are not known to be
// committed: most of them are, and no other node can confirm it. So the backup may contain writes
// that were never acknowledged, and lacks writes that were acknowledged without these nodes. Each
// group comes from the node with its most up-to-date log.
//
// In: data directories, which are not changed. Out: a backup.

package import ClusterConfig
import Keyspace
import LogStore
import NodeBasics
import NodeData
import RaftCore
import Sealing
import StateMachine

package struct Salvage {
    private let configuration: ClusterConfiguration
    private let directories: [String]
    private let progress: ProgressHandler

    package init(
        _ configuration: ClusterConfiguration,
        from directories: [String],
        progress: @escaping ProgressHandler
    ) {
        self.configuration = configuration
        self.directories = directories
        self.progress = progress
    }

    /// Writes the backup to `path`, which must not exist. Returns its size in bytes.
    package func run(to path: String) async throws -> UInt64 {
        let keys = try configuration.atRest.readKeys()
        var best: [GroupID: Part] = [:]
        var groupCount = 0
        for directory in directories {
            groupCount = try await read(directory, keys, into: &best)
        }
        let missing = (0..<groupCount).filter { best[GroupID(UInt16($0))] == nil }
        guard missing.isEmpty else { throw incomplete(lacking: missing) }
        let parts = best.sorted { $0.key.rawValue < $1.key.rawValue }.map(\.value)
        let header = BackupHeader(
            cluster: configuration.cluster,
            groupCount: parts.count,
            takenAt: Self.takenAt(
                parts.map { part in
                    (
                        part.machine.dateOffset.date(of: part.machine.time)
                            .millisecondsSince1970, part.machine.countSessions()
                    )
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
    }

    private typealias Part = (mark: SnapshotMark, machine: StateMachine)

    /// Adds the groups of a directory that are more up to date than those in `best`. Returns the
    /// number of groups.
    private func read(
        _ directory: String,
        _ keys: SealingKeys,
        into best: inout [GroupID: Part]
    ) async throws -> Int {
        var machines: [GroupID: StateMachine] = [:]
        let contents = try DirectoryContents.read(
            directory,
            keys: keys,
            progress: { progress("rows of the log", $0, $1) },
            load: { (reader) throws(LogStoreError) in
                machines[reader.group] = try StateMachine.load(reader)
            }
        )
        try check(contents, of: directory)
        for group in contents.groups where !group.hardState.isRepairing {
            progress("groups read", Int(group.group.rawValue), contents.groups.count)
            // Yield, because the task that handles interrupts may need this thread.
            await Task.yield()
            // The snapshot of each group was loaded above.
            var machine = machines.removeValue(forKey: group.group)!
            let mark: SnapshotMark
            do {
                mark = try group.replay(on: &machine)
            } catch {
                throw FatalReason.damage("\(directory) has an entry that cannot be read: \(error)")
            }
            // A node that has not got the entry that adds it may have any part of the group.
            let hasMembers =
                mark.membership != .none
                || group.entries.contains {
                    if case .membership = $0.content { true } else { false }
                }
            if hasMembers,
                best[group.group]?.mark.position.isAtLeastAsUpToDate(as: mark.position) != true
            {
                best[group.group] = (mark, machine)
            }
        }
        return contents.groups.count
    }

    private func incomplete(lacking groups: [Int]) -> FatalReason {
        let numbers = groups.map { "\($0)" }.joined(separator: ", ")
        return .damage(
            "\(directories.joined(separator: " with ")) is incomplete: groups \(numbers) are "
                + "on other nodes, or its node was repairing them from other nodes. Add the "
                + "data of another node with a further --from."
        )
    }

    /// Returns the time from which a list of ended sessions must be complete: the earliest time of
    /// a group with sessions. One node's data does not show whether such a group was idle or
    /// lagging. A group without sessions has none that could become valid again, so it counts only
    /// if no group has any.
    static func takenAt(_ groups: [(time: UInt64, sessions: Int)]) -> UInt64 {
        let earliest = groups.filter { $0.sessions > 0 }.map { $0.time }.min()
        return earliest ?? groups.map { $0.time }.max() ?? 0
    }

    private func check(_ contents: DirectoryContents, of directory: String) throws(FatalReason) {
        guard contents.node.cluster == configuration.cluster else {
            throw .configuration(
                "\(directory) belongs to cluster \(contents.node.cluster.text), but the "
                    + "configuration is for \(configuration.cluster.text): use the "
                    + "configuration that the node ran with"
            )
        }
    }
}
