// Reads the state that a stopped node would recover at startup, without modifying its directory.
// Used to salvage the data of a node whose cluster no longer exists.

import Glibc
import RaftCore
package import Sealing

package struct DirectoryContents {
    package let node: NodeIdentity
    /// Sorted by group number. Each has a snapshot, and the entries after its base.
    package let groups: [RecoveredGroup]

    /// Reads the directory at `path`. `progress` receives the number of rows read and their total
    /// from time to time; `load` receives a snapshot of each group, and an older one if it throws.
    /// Throws if damaged data has no intact copy in the directory.
    package static func read(
        _ path: String,
        keys: SealingKeys,
        progress: @escaping (_ rows: Int, _ of: Int) -> Void,
        load: SnapshotLoader
    ) throws(LogStoreError) -> DirectoryContents {
        let lock = try DataDirectory.lock(path)
        defer { DataDirectory.unlock(lock) }
        do {
            let identity = try DataDirectory.identity(in: path)
            try identity.requireSupportedFormat(path)
            var groups = try readJournal(path, identity, keys, progress)
            for (index, record) in try votes(in: path, identity).enumerated() {
                // After a reset, the vote file has the repairing flag before the journal does.
                groups[index].hardState.isRepairing =
                    groups[index].hardState.isRepairing || record.isRepairing
            }
            let files = SnapshotFiles(in: path, of: identity.node.cluster, keys)
            for (index, names) in try files.names(groupCount: identity.groupCount).enumerated() {
                let base = groups[index].base.index
                let found = try files.firstUsable(of: names, from: base, load)
                guard let mark = found.mark else {
                    let group = groups[index].group
                    throw found.unusable.first?.error ?? .damage(.noSnapshot(group, base: base))
                }
                groups[index].snapshot = mark
            }
            return DirectoryContents(node: identity.node, groups: groups)
        } catch {
            throw DataDirectory.diagnose(LogStore.failure("reading \(path)", error), in: path)
        }
    }

    /// Returns whether the log of every group is empty, and always was. Needs no snapshots.
    static func isLogUnused(_ path: String, _ identity: Identity, keys: SealingKeys) throws -> Bool
    {
        let lock = try DataDirectory.lock(path)
        defer { DataDirectory.unlock(lock) }
        try identity.requireSupportedFormat(path)
        return try readJournal(path, identity, keys) { _, _ in }
            .allSatisfy { $0.entries.isEmpty && $0.base == .origin }
    }

    /// Returns no votes if they are unreadable: a valid journal contains them, too.
    private static func votes(
        in path: String,
        _ identity: Identity
    ) throws(LogStoreError) -> [VoteRecord] {
        do throws(LogStoreError) {
            return try VoteFile.contents(
                of: path + DataDirectory.votesName,
                groupCount: identity.groupCount
            ).records
        } catch .damage {
            return []
        }
    }

    private static func readJournal(
        _ path: String,
        _ identity: Identity,
        _ keys: SealingKeys,
        _ progress: @escaping (_ rows: Int, _ of: Int) -> Void
    ) throws -> [RecoveredGroup] {
        let database = path + DataDirectory.databaseName
        let durable = try Sidecar.contents(of: path + DataDirectory.sidecarName).row
        guard access(database, F_OK) == 0 else {
            throw LogStoreError.damage(.missingFile(database))
        }
        return try JournalReader.inspect(database, durable, identity, keys, progress: progress) {
            _ in
        }
    }
}
