// Measures the free space on a node's disk and manages the ballast: a preallocated file that is
// removed to gain space when the disk is full. `SpaceWatch` turns each measurement into a level
// (ample, low or exhausted) and decides when to create or remove the ballast.
//
// - `waitForSpace` runs first, and changes nothing: the directory may belong to another node.
// - `check` does the I/O. Startup calls it once the directory is known to be this node's; later the
//   disk thread calls it.
// - `level`, `free` and `spare` return the latest results. Any thread may read them without waiting
//   for the disk.

package import ClusterConfig
import ClusterStatus
import Glibc
import LogStore
package import Logging
import NIOConcurrencyHelpers
package import NIOCore
package import Replica

package final class DiskSpace: Sendable {
    private struct State {
        var watch = SpaceWatch()
        /// As of the latest check; `nil` if the disk does not report it.
        var free: UInt64?
        /// Bytes of the largest group's state: its next snapshot must fit.
        var largestGroup: UInt64 = 0
        /// Unused bytes in the log's file.
        var reusable: UInt64 = 0
        /// Whether the ballast exists; `nil` if `findBallast` has yet to look for it.
        var hasBallast: Bool?
        /// The problems that have occurred. Each is logged once.
        var reported: Set<Problem> = []
    }

    private enum Problem {
        case freeSpaceUnknown
        case ballastNotCreated
        case ballastNotRemoved
    }

    package let directory: String
    package let faults = StorageFaults()
    private let ballastPath: String
    /// In bytes: below `low` no new data is accepted, below `reserve` nothing is written, and
    /// `ballast` is the size of the ballast.
    private let thresholds: FreeSpaceThresholds
    private let logger: Logger
    private let measure: @Sendable (String) -> Result<UInt64, IOError>
    private let state = NIOLockedValueBox(State())

    /// `measure` returns how many bytes can still be written below a path, which need not exist.
    package init(
        directory: String,
        marks: FreeSpaceThresholds,
        logger: Logger,
        measure: @escaping @Sendable (String) -> Result<UInt64, IOError> = freeBytes
    ) {
        self.directory = directory
        ballastPath = directory + "/ballast"
        thresholds = marks
        self.logger = logger
        self.measure = measure
    }

    /// The space that is left, as of the latest check.
    package var level: SpaceLevel { state.withLockedValue { $0.watch.level } }

    /// A log that was deleted takes as little as a full disk.
    package var levelOfLog: SpaceLevel { faults.hasLostLog ? .exhausted : level }

    /// Free bytes as of the latest check; `nil` if the disk does not report them.
    package var free: UInt64? { state.withLockedValue { $0.free } }

    /// Free bytes above the reserve, as of the latest check; `.max` if they are unknown.
    package var spare: Int {
        guard let free else { return .max }
        return Int(clamping: free - min(free, thresholds.reserve))
    }

    /// Sets the size of the largest snapshot that may have to be written.
    package func expect(snapshotOf bytes: Int) {
        state.withLockedValue { $0.largestGroup = UInt64(clamping: bytes) }
    }

    /// Checks the disk, and creates or removes the ballast if necessary. The disk may hang, so call
    /// this only on a thread that may block. `reusable` counts the unused bytes in the log's file.
    @discardableResult
    func check(reusable: Int) -> SpaceLevel {
        state.withLockedValue { $0.reusable = UInt64(clamping: reusable) }
        findBallast()
        switch updateLevel() {
        case nil: break
        case .makeBallast: makeBallast()
        case .releaseBallast:
            releaseBallast()
            // Measure again: the disk may be full even without the ballast.
            _ = updateLevel()
        }
        return level
    }

    /// Waits until there is enough space to start, before anything in the directory is opened. The
    /// ballast and the files that startup removes count as free space, but both stay for now: the
    /// directory may turn out to belong to another node. `waiting` is called before each pause.
    package func waitForSpace(waiting: () -> Void = {}) async {
        var secondsWaited = 0
        let ballastExists = FileStatus(ballastPath) != nil
        while true {
            state.withLockedValue { $0.hasBallast = ballastExists }
            _ = updateLevel(adding: LogStore.unfinishedBytes(directory: directory))
            guard level == .exhausted else { break }
            if secondsWaited.isMultiple(of: 10) {
                logger.error(
                    "the disk is full: startup waits for free space; delete or move other files",
                    metadata: ["free": "\(free ?? 0)", "needed": "\(thresholds.reserve)"]
                )
            }
            secondsWaited += 1
            waiting()
            // No file system reports when it has space, so this polls. Startup is never cancelled.
            try? await Task.sleep(for: .seconds(1))
        }
        // Let the first `check` look for the ballast again and verify its size.
        state.withLockedValue { $0.hasBallast = nil }
    }

    /// Measures the free space, adding the `removable` bytes, and returns what to do about the
    /// ballast.
    private func updateLevel(adding removable: UInt64 = 0) -> SpaceWatch.Step? {
        let measured: UInt64
        switch measure(directory) {
        case .success(let bytes): measured = bytes
        case .failure(let error):
            reportOnce(.freeSpaceUnknown, "cannot read the free space of the disk", "\(error)")
            return nil
        }
        let free = measured + min(removable, .max - measured)
        let (before, after, step, low) = state.withLockedValue { state in
            var thresholds = thresholds
            // If the ballast cannot be created or removed, the node does without it.
            if state.reported.contains(.ballastNotCreated)
                || state.reported.contains(.ballastNotRemoved)
            {
                thresholds.ballast = 0
            }
            let before = state.watch.level
            // `SpaceWatch` expects `true` if no ballast is wanted: there is none to create.
            let hasBallast = thresholds.ballast == 0 || state.hasBallast == true
            let step = state.watch.update(
                free: free,
                hasBallast: hasBallast,
                reusable: state.reusable,
                snapshot: state.largestGroup,
                thresholds
            )
            state.free = free
            let low = thresholds.low(reusable: state.reusable, snapshot: state.largestGroup)
            return (before, state.watch.level, step, low)
        }
        if after != before { report(after, free: free, low: low) }
        return step
    }

    private func report(_ level: SpaceLevel, free: UInt64, low: UInt64) {
        let numbers: Logger.Metadata = [
            "free": "\(free)", "low": "\(low)", "reserve": "\(thresholds.reserve)",
        ]
        switch level {
        case .ample: logger.notice("the disk has enough free space again", metadata: numbers)
        case .low:
            logger.warning(
                """
                the disk is nearly full: new sessions and values are refused here, and other nodes \
                lead if they can; free some space
                """,
                metadata: numbers
            )
        case .exhausted:
            logger.error(
                "the disk is full: nothing is stored until you free some space",
                metadata: numbers
            )
        }
    }

    private func reportOnce(_ problem: Problem, _ text: Logger.Message, _ reason: String) {
        if problem == .freeSpaceUnknown {
            faults.record(.freeSpace)
        } else {
            faults.set(.ballast, true)
        }
        let isNew = state.withLockedValue { $0.reported.insert(problem).inserted }
        guard isNew else { return }
        let (key, path) =
            problem == .freeSpaceUnknown ? ("directory", directory) : ("file", ballastPath)
        logger.warning(text, metadata: [key: "\(path)", "reason": "\(reason)"])
    }

    // MARK: The ballast

    /// Looks for the ballast once. Removes a file of the wrong size, left by an earlier
    /// configuration or a crash.
    private func findBallast() {
        guard state.withLockedValue({ $0.hasBallast == nil }) else { return }
        let size = FileStatus(ballastPath)?.size
        state.withLockedValue { $0.hasBallast = size != nil }
        if let size, size != thresholds.ballast { removeBallast() }
    }

    private func releaseBallast() {
        guard removeBallast() else { return }
        logger.warning(
            "the disk is full: removed the ballast, which leaves space to clean up",
            metadata: ["free": "\(free ?? 0)", "ballast": "\(thresholds.ballast)"]
        )
    }

    /// Removes the ballast. Returns whether it is gone.
    @discardableResult
    private func removeBallast() -> Bool {
        guard unlink(ballastPath) == 0 || errno == ENOENT else {
            reportOnce(
                .ballastNotRemoved,
                "the ballast cannot be removed: remove it by hand",
                String(cString: strerror(errno))
            )
            return false
        }
        state.withLockedValue { $0.hasBallast = false }
        return true
    }

    private func makeBallast() {
        let file = open(ballastPath, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        // The configuration keeps this far below the maximum of `off_t`.
        let code = file < 0 ? errno : posix_fallocate(file, 0, off_t(thresholds.ballast))
        defer { if file >= 0 { close(file) } }
        guard code != 0 else { return state.withLockedValue { $0.hasBallast = true } }
        if file >= 0 { unlink(ballastPath) }
        reportOnce(
            .ballastNotCreated,
            "cannot create the ballast: on a full disk, this node cannot free any space",
            String(cString: strerror(code))
        )
    }

}

/// Returns how many bytes this process can still write below `directory`, or the error of
/// `statvfs`.
@Sendable
private func freeBytes(below directory: String) -> Result<UInt64, IOError> {
    var path = directory
    while true {
        var status = statvfs()
        if statvfs(path, &status) == 0 {
            let (bytes, didOverflow) = UInt64(status.f_bavail).multipliedReportingOverflow(
                by: UInt64(status.f_frsize)
            )
            return .success(didOverflow ? UInt64.max : bytes)
        }
        let code = errno
        guard code == ENOENT, path != ".", path != "/" else {
            return .failure(IOError(errnoCode: code, reason: "statvfs"))
        }
        // The directory does not exist yet. It will be on the same disk as its parent.
        guard let slash = path.unicodeScalars.lastIndex(of: "/") else {
            path = "."
            continue
        }
        path = slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
