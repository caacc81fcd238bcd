// Manages the snapshots of all groups in one directory. Each snapshot is a file, whose name
// consists of the group, index and term in decimal. A file is written under a temporary name,
// synced and renamed, and then the directory is synced: so every file with a snapshot's name was
// complete. A file that is unusable at startup is renamed to `NAME.damaged`.
//
// The directory is listed on each call, not cached, so any thread can use it, even during a sync of
// the log. The newest two snapshots of a group are kept; an open file can be read to its end after
// it was removed.

package import Bytes
import FoundationEssentials
import Glibc
package import RaftCore
import Sealing

package struct SnapshotFiles: Sendable {
    let directory: String
    let cluster: ClusterID
    let keys: SealingKeys
    /// The format of the data directory; `nil` if the snapshots are outside a data directory or are
    /// only read.
    var format: DirectoryFormat?
    let stored = StoredSnapshots()
}

extension SnapshotFiles {

    /// The snapshots of the data directory at `path`, which no store has open.
    init(in path: String, of cluster: ClusterID, _ keys: SealingKeys) {
        self.init(directory: path + DataDirectory.snapshotsName, cluster: cluster, keys: keys)
    }

    /// See `ChainHash`. No release that knows only whole chains opens such a directory.
    var allowsBriefChains: Bool { format?.level ?? .first > .floor }

    // MARK: For callers

    /// Starts writing a snapshot of this node's own state.
    package func writer(
        of group: GroupID,
        at mark: SnapshotMark
    ) throws(LogStoreError) -> SnapshotWriter {
        try SnapshotWriter(self, SnapshotHeader(cluster: cluster, group: group, mark: mark))
    }

    /// Starts receiving a snapshot from another node.
    package func receiver(
        of group: GroupID,
        at mark: SnapshotMark
    ) throws(LogStoreError) -> SnapshotReceiver {
        try SnapshotReceiver(self, SnapshotHeader(cluster: cluster, group: group, mark: mark))
    }

    /// Opens a snapshot; `nil` if none exists at that position.
    package func reader(
        of group: GroupID,
        at position: LogPosition
    ) throws(LogStoreError) -> SnapshotReader? {
        let name = SnapshotName(group: group, position: position)
        guard let file = try ReadableFile(path: path(name)) else { return nil }
        return try SnapshotReader(file, name, cluster, keys)
    }

    /// Returns the number of bytes by which the unencrypted snapshots grow when they are sealed one
    /// by one, plus the size of the largest, of which two copies exist for a while.
    func bytesNeededToSeal() throws(LogStoreError) -> UInt64 {
        var growth: UInt64 = 0
        var largest: UInt64 = 0
        for name in try names() {
            do throws(LogStoreError) {
                guard let reader = try reader(of: name.group, at: name.position),
                    reader.key == nil
                else { continue }
                let sealed = try reader.sealedByteCountMax()
                growth += sealed - min(sealed, reader.byteCount)
                largest = max(largest, sealed)
            } catch .damage {
                // A damaged snapshot will not be resealed.
                continue
            }
        }
        return growth + largest
    }

    /// Records that a group is at `level`, the feature version of the cluster. From then on an
    /// older release refuses the directory. Storing a snapshot of that level does the same.
    /// Returns false if the directory had this level when it was opened.
    @discardableResult
    package func raiseFormat(to level: ClusterLevel) throws(LogStoreError) -> Bool {
        try format?.raise(to: level) ?? false
    }

    /// Removes the snapshots of a group whose log was dropped, or now starts after `index`.
    package func removeAll(of group: GroupID, before index: LogIndex? = nil) throws(LogStoreError) {
        for name in try names(of: group) where index.map({ name.position.index < $0 }) ?? true {
            try removeFile(path(name))
        }
        try DataDirectory.sync(directory)
    }

    // MARK: Internal

    /// Returns the snapshots of each group, newest first. Ignores groups that this node does not
    /// have.
    func names(groupCount: Int) throws(LogStoreError) -> [[SnapshotName]] {
        var sorted = [[SnapshotName]](repeating: [], count: groupCount)
        for name in try names() where Int(name.group.rawValue) < groupCount {
            sorted[Int(name.group.rawValue)].append(name)
        }
        return sorted.map { $0.sorted { $0.isNewer(than: $1) } }
    }

    /// Returns the snapshots of one group, newest first.
    func names(of group: GroupID) throws(LogStoreError) -> [SnapshotName] {
        try names().filter { $0.group == group }.sorted { $0.isNewer(than: $1) }
    }

    /// Returns the newest usable snapshot of a group, and the errors of the newer ones. `names` is
    /// sorted newest first. A snapshot is usable if `load` accepts it and it is not before `base`,
    /// the index after which the group's log starts.
    ///
    /// A file that cannot be opened is skipped, too. A disk error is usually fatal, because the
    /// result of a failed write is unknown, but nothing is written here. Falling back is safe: an
    /// older snapshot and the log from `base` yield the same state, unless the skipped snapshot is
    /// ahead of the log. In that case the node has never acknowledged it.
    func firstUsable(
        of names: [SnapshotName],
        from base: LogIndex,
        _ load: SnapshotLoader
    ) throws(LogStoreError) -> SnapshotChoice {
        var unusable: [(SnapshotName, LogStoreError)] = []
        for name in names where name.position.index >= base {
            do throws(LogStoreError) {
                guard let reader = try reader(of: name.group, at: name.position) else {
                    throw .damage(.missingFile(path(name)))
                }
                try load(reader)
                return (reader.mark, unusable)
            } catch {
                // The file is not damaged: the operator must provide the key.
                if case .missingKey = error { throw error }
                unusable.append((name, error))
            }
        }
        return (nil, unusable)
    }

    /// Renames a file so that it no longer counts as a snapshot: otherwise it would be one of the
    /// two that are kept, and storing the next snapshot would remove a valid one. The file is not
    /// removed, because the operator may want to examine it.
    func setAside(_ name: SnapshotName, because error: LogStoreError) throws(LogStoreError)
        -> SkippedSnapshot
    {
        let old = path(name)
        var new = old + ".damaged"
        var number = 1
        while access(new, F_OK) == 0 {
            number += 1
            new = old + ".\(number).damaged"
        }
        guard rename(old, new) == 0 || errno == ENOENT else {
            throw .systemError("rename of \(old)")
        }
        try DataDirectory.sync(directory)
        return SkippedSnapshot(file: old, keptAs: new, error: error)
    }

    /// Removes unfinished files that a crash left behind. Call this only before the first new file.
    func removeUnfinished() throws(LogStoreError) {
        for name in try list() where name.hasPrefix(UnfinishedFile.prefix) {
            try removeFile(directory + "/" + name)
        }
    }

    func begin() throws(LogStoreError) -> UnfinishedFile { try UnfinishedFile(in: directory) }

    /// Commits a complete file as a group's snapshot, and removes the snapshots that it supersedes.
    /// `level` is the group's cluster level.
    func commit(_ file: UnfinishedFile, _ header: SnapshotHeader, level: ClusterLevel)
        throws(LogStoreError)
    {
        let name = SnapshotName(group: header.group, position: header.mark.position)
        try raiseFormat(to: level)
        try file.commit(as: name.text)
        stored.record(name)
        for old in try names(of: name.group).dropFirst(Limits.snapshotsKept) {
            try removeFile(path(old))
        }
    }

    func path(_ name: SnapshotName) -> String { directory + "/" + name.text }

    func names() throws(LogStoreError) -> [SnapshotName] {
        try list().compactMap(SnapshotName.init)
    }

    private func list() throws(LogStoreError) -> [String] {
        do {
            return try FileManager.default.contentsOfDirectory(atPath: directory)
        } catch {
            throw .io(call: "listing \(directory)", reason: "\(error)")
        }
    }
}

/// A group's newest usable snapshot, and the errors of the newer ones.
typealias SnapshotChoice = (
    mark: SnapshotMark?, unusable: [(name: SnapshotName, error: LogStoreError)]
)

/// Loads a snapshot at startup. Throws if it cannot be used.
package typealias SnapshotLoader = (SnapshotReader) throws(LogStoreError) -> Void

/// A snapshot that was unusable at startup. An older one and the log replace it.
package struct SkippedSnapshot: Hashable, Sendable {
    package var file: String
    /// The new name of the file.
    package var keptAs: String
    package var error: LogStoreError

    /// The reason, without the advice for fatal errors.
    package var reason: String {
        switch error {
        case .damage(let damage): "\(damage)"
        case .io(let call, let reason): "\(call) failed: \(reason)."
        default: "\(error)"
        }
    }
}

struct SnapshotName: Hashable {
    var group: GroupID
    var position: LogPosition

    private static let suffix = ".snapshot"

    /// `00007-00000000000000001234-00000000000000000009.snapshot`: the names sort like the
    /// snapshots.
    var text: String {
        let parts = [
            Self.decimal(UInt64(group.rawValue), digits: 5),
            Self.decimal(position.index.rawValue, digits: 20),
            Self.decimal(position.term.rawValue, digits: 20),
        ]
        return parts.joined(separator: "-") + Self.suffix
    }

    func isNewer(than other: SnapshotName) -> Bool {
        (position.index, position.term) > (other.position.index, other.position.term)
    }

    private static func decimal(_ value: UInt64, digits: Int) -> String {
        let text = String(value)
        return String(repeating: "0", count: max(0, digits - text.count)) + text
    }
}

extension SnapshotName {
    init?(_ text: String) {
        guard text.hasSuffix(Self.suffix) else { return nil }
        let parts = text.dropLast(Self.suffix.count).split(separator: "-")
        guard parts.count == 3, let group = UInt16(parts[0]), let index = UInt64(parts[1]),
            let term = UInt64(parts[2])
        else { return nil }
        self.group = GroupID(group)
        position = LogPosition(term: Term(term), index: LogIndex(index))
        guard self.text == text else { return nil }
    }
}
