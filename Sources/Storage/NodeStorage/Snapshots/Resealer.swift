// Encrypts the snapshots again with the active key, one file at a time and in sections. A failure
// leaves the file unchanged. Used only on the snapshot thread.

import ClusterStatus
import LogStore
import Logging
import Replica

struct Resealer {
    private let files: SnapshotFiles
    private let space: DiskSpace
    private let logger: Logger
    private(set) var current: SnapshotResealing?
    /// Whether a file may lack the active key.
    var mayHaveWork = true
    /// Files that have failed since the last `resume`; skipped until the next one.
    private var failedFiles: Set<String> = []
    private var loggedFiles: Set<String> = []

    init(files: SnapshotFiles, space: DiskSpace, logger: Logger) {
        (self.files, self.space, self.logger) = (files, space, logger)
    }

    mutating func cancel() { (current, mayHaveWork) = (nil, true) }

    /// Gives the files that have failed another chance. Returns whether to call `beginNext`.
    mutating func resume() -> Bool {
        failedFiles = []
        return mayHaveWork && current == nil
    }

    mutating func beginNext() throws(LogStoreError) {
        // Resealing needs space for a copy of the file.
        guard space.level == .ample else { return }
        let next = try files.nextToReseal(skipping: failedFiles)
        for failure in next.failures { record(failure) }
        current = next.resealing
        if current == nil, failedFiles.isEmpty { (mayHaveWork, loggedFiles) = (false, []) }
    }

    /// Reseals one section. Returns whether to call `beginNext`.
    mutating func step() -> Bool {
        if space.level != .ample { cancel() }
        guard let resealing = current else { return false }
        do {
            guard try resealing.step() else { return false }
        } catch {
            record((resealing.file, error))
        }
        current = nil
        return true
    }

    private mutating func record(_ failure: SnapshotFiles.Failure) {
        failedFiles.insert(failure.file)
        space.faults.record(.resealing)
        guard loggedFiles.insert(failure.file).inserted else { return }
        logger.error(
            "cannot encrypt a snapshot with the new key; the node will try again",
            metadata: ["file": "\(failure.file)", "reason": "\(failure.error)"]
        )
    }
}
