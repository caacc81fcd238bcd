// Takes a backup of a running cluster. For each group, it asks the leader for a snapshot with
// everything acknowledged so far, and copies the file in chunks. Writes are not blocked; concurrent
// writes may or may not be included. If the connection breaks, the copy of that group starts again.
//
// In: a cluster. Out: a complete and durable file, or none.

import ClusterConfig
package import ClusterStatus
import Glibc
import HoldfastWire
import LogStore
import NodeBasics
import RaftCore

/// Receives what is being done, how many of its parts are done, and their total.
package typealias ProgressHandler = (_ what: String, _ done: Int, _ total: Int) -> Void

package struct BackupRun {

    /// The maximum number of attempts to find a group's leader and copy its snapshot.
    private static let attemptsMax = 10
    private static let retryDelay = Duration.milliseconds(500)
    /// Timeout for creating and storing a snapshot. At 64 MiB/s, 16 GiB take four minutes, and an
    /// earlier snapshot may have to finish first. If the node fails or its disk stalls, the
    /// connection is closed.
    private static let snapshotTimeout = Duration.seconds(900)
    private static let readTimeout = Duration.seconds(30)

    private let cluster: KnownCluster
    private let progress: ProgressHandler

    package init(_ cluster: KnownCluster, progress: @escaping ProgressHandler) {
        self.cluster = cluster
        self.progress = progress
    }

    /// Writes the backup to `path`, which must not exist. Returns its size in bytes. Throws a
    /// `ProbeError` if the cluster does not answer as expected, or the task was cancelled.
    package func run(to path: String) async throws -> UInt64 {
        var header = BackupHeader(
            cluster: cluster.id,
            groupCount: cluster.groupCount,
            takenAt: UInt64(max(0, time(nil))) * 1_000
        )
        header.settings = await cluster.settingsForBackup()?.sealed
        let writer = try BackupWriter(path: path, header)
        var sources: [(node: String, end: UInt64)] = []
        for group in 0..<cluster.groupCount {
            progress("groups", group, cluster.groupCount)
            let node = try await copy(group, to: writer)
            sources.append((node, writer.bytesWritten))
        }
        do {
            return try writer.finish()
        } catch {
            guard case .damage(.backup(_, let offset, _)) = error else { throw error }
            // The last group extends to the end of the file.
            let group = sources.firstIndex { offset < $0.end } ?? sources.count - 1
            let node = sources[group].node
            throw FatalReason.damage(
                "the snapshot of group \(group) on \(node) is damaged: check its disk. "
                    + "Run this command again: the node creates a new one"
            )
        }
    }

    /// Removes the unfinished backup for `path` before the process ends.
    package static func abandon(_ path: String) { BackupWriter.removeUnfinished(for: path) }

    /// Copies a group's snapshot from its leader, with retries. Returns the name of that node.
    private func copy(_ group: Int, to writer: BackupWriter) async throws -> String {
        // With the id, `fetch` would hide a leader of another cluster. `checkCluster` must see that
        // leader to report a configuration error (exit code 78).
        var anyCluster = cluster
        anyCluster.admitsOtherClusters = true
        var copyFailure: String?
        var status = ClusterStatus(nodes: [], groupCount: cluster.groupCount)
        for attempt in 0..<Self.attemptsMax {
            if attempt > 0 {
                progress(
                    "groups, waiting for the leader of the next one",
                    group,
                    cluster.groupCount
                )
                // Nothing announces a leader or free space. A cancellation is checked next.
                try? await Task.sleep(for: Self.retryDelay)
            }
            guard !Task.isCancelled else { throw ProbeError("the backup was cancelled") }
            status = await ClusterStatus.fetch(anyCluster)
            if status.nodes.allSatisfy({ $0.problem?.isDenial == true }) { break }
            guard let leader = status.leader(of: group),
                let node = cluster.nodes.first(where: { $0.number == leader.id })
            else { continue }
            guard leader.groups.count == cluster.groupCount else {
                throw FatalReason.configuration(
                    "the cluster has \(leader.groups.count) groups, but the configuration has "
                        + "\(cluster.groupCount): use the cluster's own configuration"
                )
            }
            do {
                try await copy(group, of: node, to: writer)
                return node.name
            } catch let error as ProbeError {
                copyFailure = "\(node.name): \(error)"
            }
        }
        let reason = copyFailure ?? Self.noLeaderReason(status)
        throw ProbeError("group \(group) cannot be read: \(reason)")
    }

    /// Returns the error text for a group without a known leader, with each node's problem.
    static func noLeaderReason(_ status: ClusterStatus) -> String {
        let problems = status.nodes.compactMap { node in
            node.problem.map { "\(node.name): \($0)" }
        }
        guard !problems.isEmpty else { return "no node leads it" }
        return "no node that answers leads it (\(problems.joined(separator: "; ")))"
    }

    // MARK: Copying one group

    /// After a `ProbeError`, the next attempt may succeed.
    private func copy(_ group: Int, of node: NodeConfiguration, to writer: BackupWriter)
        async throws
    {
        let position = try await createSnapshot(group, of: node)
        let connection = cluster.connect(to: node, timeout: Self.readTimeout)
        defer { connection.close() }
        var chunk = try await readChunk(group, position, at: 0, nil, from: connection)
        let total = chunk.total
        let tag = chunk.tag
        try checkCluster(chunk.bytes, of: node)
        try writer.beginGroup(at: position, byteCount: total)
        do {
            var offset: UInt64 = 0
            while true {
                guard chunk.total == total, chunk.tag == tag, !chunk.bytes.isEmpty,
                    UInt64(chunk.bytes.count) <= total - offset
                else { throw ProbeError("its snapshot has changed during the copy") }
                let bytes = chunk.bytes[...]
                try writer.appendChunk(bytes)
                offset += UInt64(bytes.count)
                progress("bytes of group \(group)", Int(clamping: offset), Int(clamping: total))
                guard offset < total else { return }
                chunk = try await readChunk(group, position, at: offset, tag, from: connection)
            }
        } catch {
            try writer.discardGroup()
            throw error
        }
    }

    /// Checks the cluster's id: another cluster may have used the same addresses.
    private func checkCluster(_ firstChunk: [UInt8], of node: NodeConfiguration) throws {
        guard let found = ClusterID.parse(snapshotPrefix: firstChunk[...]),
            found != cluster.id
        else { return }
        throw FatalReason.configuration(
            "\(node.name) belongs to cluster \(found.text), but the configuration is for "
                + "\(cluster.id.text): use the cluster's own configuration"
        )
    }

    /// Makes the leader store a new snapshot of the group. Returns its log position.
    private func createSnapshot(_ group: Int, of node: NodeConfiguration) async throws
        -> LogPosition
    {
        let reply = try await requestSnapshot(group, of: node)
        guard case .array(let parts) = reply, parts.count == 2,
            let term = parts[0].unsigned, let index = parts[1].unsigned
        else { throw ProbeError("it sent an unexpected reply to the request for a snapshot") }
        return LogPosition(term: Term(term), index: LogIndex(index))
    }

    /// Requests a new snapshot and returns the reply. Reports every second that it is still
    /// waiting.
    private func requestSnapshot(_ group: Int, of node: NodeConfiguration) async throws -> RESPValue
    {
        let connection = cluster.connect(to: node, timeout: Self.snapshotTimeout)
        defer { connection.close() }
        let arguments = ["HOLDFAST", "BACKUP", "CUT", "\(group)"]
        return try await withThrowingTaskGroup(of: RESPValue?.self) { tasks in
            tasks.addTask { try await connection.send(arguments).unlessError() }
            defer { tasks.cancelAll() }
            while true {
                // After cancellation a sleep returns at once, which would make this loop spin.
                _ = tasks.addTaskUnlessCancelled {
                    // Only paces the progress. Another task waits for the reply.
                    try? await Task.sleep(for: .seconds(1))
                    return nil
                }
                if case let reply?? = try await tasks.next() { return reply }
                progress("groups, waiting for the next one's snapshot", group, cluster.groupCount)
            }
        }
    }

    /// Reads the snapshot at `offset`. `total` is its size; `tag` identifies the file, to detect a
    /// replacement during the copy, and is `nil` in the first request.
    private func readChunk(
        _ group: Int,
        _ position: LogPosition,
        at offset: UInt64,
        _ tag: UInt64?,
        from connection: RESPConnection
    ) async throws -> (total: UInt64, tag: UInt64, bytes: [UInt8]) {
        var arguments = [
            "HOLDFAST", "BACKUP", "READ", "\(group)", "\(position.term.rawValue)",
            "\(position.index.rawValue)", "\(offset)",
        ]
        if let tag { arguments.append("\(tag)") }
        let reply = try await connection.send(arguments).unlessError()
        guard case .array(let parts) = reply, parts.count == 3,
            let total = parts[0].unsigned, let tag = parts[1].unsigned,
            case .bulk(let bytes) = parts[2]
        else { throw ProbeError("it sent an unexpected reply to the request for a snapshot") }
        return (total, tag, Array(bytes))
    }

}

extension KnownCluster {
    /// Returns `nil` if no node answers, or the cluster's level is too low.
    func settingsForBackup() async -> (checksum: Int64, sealed: [UInt8])? {
        guard case .array(let parts)? = try? await administer(["BACKUP", "SETTINGS"]),
            parts.count == 2,
            case (.integer(let checksum), .bulk(let sealed)) = (parts[0], parts[1])
        else { return nil }
        return (checksum, Array(sealed))
    }
}
