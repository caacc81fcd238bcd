// Keeps the files beside the log complete: it has deleted files written again, and failed snapshots
// tried again. Used only on the snapshot thread.

import ClusterStatus
import LogStore
import Logging
import NodeBasics
import RaftCore

struct FileUpkeep {
    private let files: SnapshotFiles
    private let faults: StorageFaults
    private let logger: Logger
    private var smallFiles: SmallFileWatch
    /// The newest snapshot that each group should have.
    private var newest: [GroupID: LogIndex]
    /// The groups whose newest snapshot is gone, or could not be stored.
    private var wanting: Set<GroupID> = [] { didSet { faults.set(.snapshots, !wanting.isEmpty) } }

    init(files: SnapshotFiles, space: DiskSpace, logger: Logger) {
        (self.files, faults, self.logger) = (files, space.faults, logger)
        smallFiles = SmallFileWatch(directory: space.directory, snapshots: files)
        // The next check reports a failure.
        newest = (try? files.newest()) ?? [:]
        restoreSmallFiles()
    }

    mutating func stored(_ index: LogIndex, of group: GroupID) {
        newest[group] = max(index, newest[group] ?? index)
        wanting.remove(group)
    }

    mutating func failed(_ group: GroupID) { wanting.insert(group) }

    mutating func forget(_ group: GroupID) {
        newest[group] = nil
        wanting.remove(group)
    }

    /// Returns the groups that must store a snapshot. Ends the process if only a new start can open
    /// the saved log, and that start would find all that it needs.
    mutating func check() -> Set<GroupID> {
        let hasSavedLog = faults.hasSavedLog
        // The path may lead to another directory.
        guard hasSavedLog || !faults.hasLostLog else { return [] }
        restoreSmallFiles()
        do {
            let found = try files.newest()
            for (group, index) in newest where found[group].map({ $0 < index }) ?? true {
                // `restoreSmallFiles` takes care of an empty one.
                guard index > .zero else { continue }
                guard wanting.insert(group).inserted else { continue }
                logger.error(
                    "a snapshot was deleted; the node stores a new one",
                    metadata: ["group": "\(group.rawValue)"]
                )
            }
            newest.merge(found, uniquingKeysWith: max)
        } catch {
            // The attempts to store them will log the reason.
            wanting.formUnion(newest.filter { $1 > .zero }.keys)
        }
        if hasSavedLog, wanting.isEmpty, !faults.present.contains(.lostFiles) {
            fatal(
                .disk("the log was deleted, and is written again. Start the node: nothing is lost")
            )
        }
        return wanting
    }

    private mutating func restoreSmallFiles() {
        do {
            for path in try smallFiles.restore(empty: Array(newest.filter { $1 == .zero }.keys)) {
                logger.warning(
                    "a file was deleted; the node has written it again",
                    metadata: ["file": "\(path)"]
                )
            }
            faults.set(.lostFiles, false)
        } catch {
            guard faults.set(.lostFiles, true) else { return }
            logger.error("cannot write a deleted file again", metadata: ["reason": "\(error)"])
        }
    }
}
