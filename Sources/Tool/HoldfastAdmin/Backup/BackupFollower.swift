// Keeps a directory current, for `holdfast backup DIRECTORY --follow`. These tasks run side by
// side, so that neither a lost node nor a long snapshot holds up the log:
//
//     one for each group   asks its leader for new entries, and appends them to the `BackupLog`
//     the log's keeper     adds the progress, syncs, and begins a new file each minute
//     the backups          a whole one at the start, each hour, after a gap or a long log, and
//                          after a change of the configuration or the keys
//     the reporter         finds new members and credentials, and reports that the copy is current

import ClusterConfig
package import ClusterStatus
import Dispatch
import Glibc
import HoldfastWire
import LogStore
import NodeBasics
import RaftCore
import Synchronization

package final class BackupFollower: Sendable {
    private struct State {
        var cluster: KnownCluster
        var file: (number: Int, writer: BackupLogWriter)
        /// The last entry of each group that the log has; `origin` until that is known.
        var ends: [LogPosition]
        var progress: CopyProgress
        /// The bytes of entries since the last backup began.
        var bytes = 0
        /// How often entries were missed, and how many of these gaps the last backup covers.
        var gaps = (all: 0, covered: -1)
        var settings: Int64?
        var unfinished: String?
        var reportedAt: Int?
    }

    /// Ends a run: the nodes belong to another cluster, or their log has another history.
    private enum Change: Error { case cluster, history }

    /// In milliseconds. A leader keeps only a megabyte of log behind its snapshot, so the pause
    /// between two requests shrinks while the replies are large.
    private static let pause = 2...200
    private static let replyBytes = (32 * 1024)...(128 * 1024)
    /// A replay takes a few times as long as loading as many bytes of snapshots.
    private static let logBytesMin = 32 * 1024 * 1024

    private let (path, keep): (String, Int)
    private let log: @Sendable (String) -> Void
    private let state: Mutex<State>
    private let started = ContinuousClock.now

    private var now: Int { Int((.now - started) / .milliseconds(1)) }
    private var cluster: KnownCluster { state.withLock(\.cluster) }
    private var directory: BackupDirectory { BackupDirectory(path, of: cluster) }

    /// The caller must have claimed the directory.
    package init(
        _ cluster: KnownCluster,
        into path: String,
        keep: Int,
        log: @escaping @Sendable (String) -> Void
    ) throws {
        (self.path, self.keep, self.log) = (path, keep, log)
        let directory = BackupDirectory(path, of: cluster)
        if let folder = try directory.putAside(all: false) {
            log("moved the files of another cluster to \(folder)")
        }
        // The first backup replaces a log that cannot be read.
        var ends = (try? BackupDirectory.open(path, keys: nil))?.ends ?? []
        if ends.count != cluster.groupCount {
            ends = Array(repeating: .origin, count: cluster.groupCount)
        }
        let number = (directory.logs.last ?? 0) + 1
        let writer = try BackupLogWriter(path: directory.path(ofLog: number), at: ends)
        state = Mutex(
            State(
                cluster: cluster,
                file: (number, writer),
                ends: ends,
                progress: CopyProgress(groupCount: ends.count)
            )
        )
    }

    /// Returns when a new follower must take over. `reread` returns the cluster with the present
    /// credentials; `ready` is called after each backup.
    package func run(
        reread: @escaping @Sendable (KnownCluster) -> KnownCluster,
        ready: @escaping @Sendable (_ file: String, _ bytes: UInt64) -> Void
    ) async throws {
        do {
            try await withThrowingDiscardingTaskGroup { tasks in
                for group in 0..<cluster.groupCount {
                    tasks.addTask { try await self.follow(group) }
                }
                tasks.addTask(executorPreference: OwnThread()) { try await self.keepLog() }
                tasks.addTask(executorPreference: OwnThread()) { try await self.takeBackups(ready) }
                tasks.addTask { try await self.report(reread) }
            }
        } catch let change as Change {
            state.withLock { try? mark($0, hasStopped: false) }
            guard change == .history, let folder = try directory.putAside(all: true) else { return }
            log("the cluster has gone back to older data: moved the earlier files to \(folder)")
        }
    }

    /// Ends the process. A cluster that is down now may run again, so its sessions are in doubt.
    package func exit() {
        state.withLock {
            try? mark($0, hasStopped: false)
            $0.unfinished.map(BackupRun.abandon)
            _exit(0)
        }
    }

    /// Reports at most one problem in a minute.
    private func complain(_ text: String) {
        let isDue = state.withLock { state in
            guard state.reportedAt.map({ now - $0 >= 60_000 }) ?? true else { return false }
            state.reportedAt = now
            return true
        }
        if isDue { log("trying again, because \(text)") }
    }

    // MARK: The log

    private func follow(_ group: Int) async throws {
        var (next, failures, pause) = (0, 0, Self.pause.upperBound)
        while true {
            let known = cluster
            let node = known.nodes[next % known.nodes.count]
            // Short at first, to find the next leader soon. A slow link needs more for an entry.
            let timeout = Duration.seconds(failures <= 2 * known.nodes.count ? 2 : 8)
            let connection = known.connect(to: node, timeout: timeout)
            defer { connection.close() }
            var (start, refusal): (Int, ErrorReply?) = (now, nil)
            do {
                while true {
                    start = now
                    let end = state.withLock { $0.ends[group] }
                    let reply = try await connection.send([
                        "HOLDFAST", "BACKUP", "LOG", "\(group)", "\(end.term.rawValue)",
                        "\(end.index.rawValue)",
                    ])
                    refusal = reply.asError
                    if refusal?.code == "DIVERGED" { throw Change.history }
                    guard let bytes = try store(reply.unlessError(), of: group, askedAt: start)
                    else { continue }
                    failures = 0
                    if !Self.replyBytes.contains(bytes) {
                        pause = bytes < Self.replyBytes.lowerBound ? pause * 2 : pause / 4
                        pause = min(max(pause, Self.pause.lowerBound), Self.pause.upperBound)
                    }
                    // A leader keeps no state for a follower, so it pushes no entries.
                    try await Task.sleep(for: .milliseconds(pause))
                }
            } catch  where error is ProbeError || error is LogStoreError {
                // A node that has too many clients, or an older release, may serve them.
                let isSilent =
                    (error as? ProbeError).map { $0.cause == nil && refusal?.code != "ERR" }
                    ?? false
                let leader = refusal?.redirect?.address
                state.withLock {
                    $0.progress.record(
                        isSilent ? .silent : .refused,
                        of: group,
                        during: start...now
                    )
                }
                failures += 1
                next =
                    known.nodes.firstIndex { "\($0.host):\($0.clusterPort)" == leader } ?? next + 1
                if failures > 10 * known.nodes.count || !isSilent {
                    complain("the log of group \(group) is not copied: \(error)")
                }
                // Nothing announces a leader or free space.
                try await Task.sleep(
                    for: .milliseconds(
                        failures <= known.nodes.count ? 0 : isSilent && failures < 20 ? 100 : 1_000
                    )
                )
            }
        }
    }

    /// Appends a reply's entries. Returns their size; `nil` if the leader has more.
    private func store(_ reply: RESPValue, of group: Int, askedAt start: Int) throws -> Int? {
        guard case .array(let parts) = reply, parts.count == 6, case .bulk(let sealed) = parts[5],
            case let words = parts.compactMap(\.unsigned), words.count == 4
        else { throw ProbeError("it sent an unexpected reply") }
        let last = LogPosition(term: Term(words[1]), index: LogIndex(words[2]))
        return try state.withLock { state in
            guard parts[0] == .text(state.cluster.id.text) else { throw Change.cluster }
            if last != state.ends[group] {
                try state.file.writer.append(
                    .entries(
                        GroupID(UInt16(group)),
                        after: LogIndex(words[0]),
                        last: last,
                        sealed: sealed
                    )
                )
                if words[0] != state.ends[group].index.rawValue { state.gaps.all += 1 }
                (state.ends[group], state.bytes) = (last, state.bytes + sealed.count + 32)
            }
            state.progress.record(
                words[3] == 1 ? .current : .behind,
                of: group,
                during: start...now
            )
            return words[3] == 1 ? sealed.count : nil
        }
    }

    private func mark(_ state: State, hasStopped: Bool) throws {
        guard let complete = state.progress.completeAt else { return }
        let date = UInt64(clamping: WallClock.microseconds() / 1_000)
        let until = date - min(date, UInt64(now - complete))
        let (writer, silentAt) = (state.file.writer, hasStopped ? date : nil)
        try writer.append(
            .progress(.init(completeUntil: until, silentAt: silentAt, birth: writer.birth))
        )
    }

    private func keepLog() async throws {
        var (fileAt, written) = (now, (at: now, ends: [LogPosition](), hasStopped: false))
        while true {
            // One sync serves all groups, and is well within the promised second.
            try await Task.sleep(for: .milliseconds(200))
            let now = now
            let (ends, file, hasStopped) = state.withLock {
                ($0.ends, $0.file, $0.progress.hasClusterStopped(at: now))
            }
            guard
                ends != written.ends || hasStopped != written.hasStopped
                    || now - written.at >= 1_000
            else { continue }
            written = (now, ends, hasStopped)
            do {
                // A group may have answered since.
                try state.withLock {
                    try mark($0, hasStopped: $0.progress.hasClusterStopped(at: now))
                }
                // During an outage nothing deletes files.
                if now - fileAt >= 60_000, !hasStopped {
                    let next = directory.path(ofLog: file.number + 1)
                    try state.withLock {
                        $0.file = (file.number + 1, try BackupLogWriter(path: next, at: $0.ends))
                    }
                    fileAt = now
                }
            } catch {
                complain("the log cannot be written: \(error)")
            }
            // After a failed sync, only reading the files again shows what they have.
            try file.writer.sync()
        }
    }

    // MARK: Whole backups

    private func takeBackups(_ ready: (String, UInt64) -> Void) async throws {
        var last = (at: now, bytes: 0, settings: Int64?.none, log: state.withLock(\.file.number))
        while true {
            // The other tasks and the time both make a backup due.
            try await Task.sleep(for: .milliseconds(200))
            let begun = state.withLock(\.self)
            // The log must reach back to the snapshots.
            guard let complete = begun.progress.completeAt, now - complete < 5_000,
                begun.gaps.all != begun.gaps.covered || now - last.at >= 3_600_000
                    || begun.bytes >= max(last.bytes, Self.logBytesMin)
                    || begun.settings != last.settings
            else { continue }
            let directory = directory
            state.withLock { $0.unfinished = directory.newBackup }
            do {
                let bytes = try await BackupRun(begun.cluster) { _, _, _ in }.run(
                    to: directory.newBackup
                )
                state.withLock {
                    ($0.gaps.covered, $0.bytes) = (begun.gaps.all, $0.bytes - begun.bytes)
                }
                // The previous backup keeps its log, for a copy of the directory that is under way.
                for number in directory.logs where number < last.log {
                    unlink(directory.path(ofLog: number))
                }
                directory.prune(keeping: keep).problems.forEach(complain)
                last = (now, Int(bytes), begun.settings, begun.file.number)
                _ = try? await begun.cluster.administer(["BACKUP", "DONE"])
                // `join` waits for the unit's start, and `doctor` may run right after it.
                await reportIfCurrent()
                ready(directory.newBackup, bytes)
            } catch {
                try Task.checkCancellation()
                complain("no backup was written: \(error)")
                // Each attempt makes the leaders take snapshots.
                try await Task.sleep(for: .seconds(5))
            }
        }
    }

    private func report(_ reread: (KnownCluster) -> KnownCluster) async throws {
        while true {
            let known = await reread(cluster).withAllMembers()
            guard known.id == cluster.id else {
                // A restore writes the configuration of one node. Until the new cluster runs, the
                // restores of the others need the record that the old one is still down.
                for node in known.nodes where (try? await known.identify(node)) != nil {
                    throw Change.cluster
                }
                // Nothing announces its start.
                try await Task.sleep(for: .seconds(2))
                continue
            }
            let settings = await known.settingsForBackup()?.checksum
            state.withLock { ($0.cluster, $0.settings) = (known, settings ?? $0.settings) }
            await reportIfCurrent()
            // Nothing announces changed files or members.
            try await Task.sleep(for: .seconds(2))
        }
    }

    /// An alert shows a failure.
    private func reportIfCurrent() async {
        let (gaps, complete) = state.withLock { ($0.gaps, $0.progress.completeAt) }
        guard gaps.all == gaps.covered, let complete, now - complete < 2_000 else { return }
        _ = try? await cluster.administer(["BACKUP", "CURRENT"])
    }
}

/// Runs a task that waits for the disk. On the shared threads it would hold up the others.
private final class OwnThread: TaskExecutor {
    private let queue = DispatchQueue(label: "backup")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
