// Keeps a node from acknowledging writes to a log that is not in its directory, and saves that log.
// Used only on the disk thread. `FileUpkeep` ends the process once the directory is whole again.

import ClusterStatus
import LogStore
import Logging
import NodeBasics
import RaftCore

struct LostLogWatch {
    private let faults: StorageFaults
    private let logger: Logger
    private var journal: JournalWatch
    private var nextCheck = Instant.zero
    private var nextSave = Instant.zero

    init(_ store: LogStore, _ faults: StorageFaults, _ logger: Logger) {
        (journal, self.faults, self.logger) = (JournalWatch(store), faults, logger)
    }

    /// Returns whether the log may be written. `progress` is called during a long copy.
    mutating func check(progress: () -> Void) -> Bool {
        let now = MonotonicClock.now()
        guard now >= nextCheck else { return !faults.hasLostLog }
        nextCheck = now.advanced(by: Limits.journalCheckInterval)
        guard let lost = journal.lostFile else {
            faults.hasSavedLog = false
            if faults.set(.lostLog, false) { logger.notice("the files of the log are back") }
            return true
        }
        if faults.set(.lostLog, true) {
            logger.error(
                "a file of the log was deleted or moved: this node acknowledges nothing more",
                metadata: ["file": "\(lost)"]
            )
            // Let the program that deletes files finish.
            nextSave = now.advanced(by: Limits.journalSavePause)
        }
        if now >= nextSave { save(progress) }
        return false
    }

    private mutating func save(_ progress: () -> Void) {
        do {
            try journal.save {
                faults.hasSavedLog = false
                progress()
            }
            faults.hasSavedLog = true
        } catch {
            faults.hasSavedLog = false
            nextSave = MonotonicClock.now().advanced(by: 5 * Limits.journalSavePause)
            logger.error(
                "cannot write the deleted log again; do not stop this node before it can",
                metadata: ["reason": "\(error)"]
            )
        }
    }
}
