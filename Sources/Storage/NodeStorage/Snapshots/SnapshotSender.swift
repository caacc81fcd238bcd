// Reads the chunks of the snapshots that this node sends to followers. Used only on the snapshot
// thread.

import ClusterStatus
import LogStore
import Logging
import NodeBasics
import RaftCore
import Replica

struct SnapshotSender {
    private let files: SnapshotFiles
    private let faults: StorageFaults
    private let logger: Logger
    /// Limits how many snapshots are sent at once.
    private var gate = StreamGate(
        limit: Limits.snapshotStreamsMax,
        timeout: Limits.snapshotStreamTimeout
    )
    /// The open files of the snapshots that are being sent to each group's followers.
    private var streams: [GroupID: SnapshotStreams] = [:]

    init(files: SnapshotFiles, faults: StorageFaults, logger: Logger) {
        (self.files, self.faults, self.logger) = (files, faults, logger)
    }

    mutating func closeAll() { streams = [:] }

    mutating func closeStreams(of group: GroupID) {
        streams[group] = nil
        gate.closeAll(of: group)
    }

    mutating func closeStalledStreams(at now: Instant) {
        for stream in gate.takeStalled(at: now) {
            streams[stream.group]?.close(stream.follower)
        }
    }

    mutating func read(_ fetch: SnapshotFetch, _ group: GroupID, _ reactor: any GroupOwner) {
        let now = MonotonicClock.now()
        closeStalledStreams(at: now)
        let stream = StreamGate.Stream(group: group, follower: fetch.follower)
        let snapshot = fetch.mark.position
        guard gate.admits(stream, snapshot, offset: fetch.offset, at: now) else {
            // The stream may have been moved back to the queue, where it holds no open file.
            streams[group]?.close(fetch.follower)
            return
        }
        let chunk: FetchedChunk
        do {
            chunk = try streams[group, default: SnapshotStreams(files, of: group)].read(fetch)
        } catch {
            faults.record(.unreadable)
            logger.error(
                "cannot read a snapshot for a follower",
                metadata: ["group": "\(group.rawValue)", "reason": "\(error)"]
            )
            chunk = .gone
        }
        switch chunk {
        case .bytes(_, isLast: false): break
        case .bytes(_, isLast: true), .gone:
            gate.close(stream)
            streams[group]?.close(fetch.follower)
        }
        reactor.notify(group) { $0.fetched(fetch, chunk) }
    }
}
