// Copies the keys of a Redis server into a cluster, or compares the two. The cluster decides which
// keys a copy may replace (`Imports` in `Keyspace`), so each step can be repeated, and a run needs
// no state but the cursor of its scan.

import ClusterConfig
package import ClusterStatus
import Commands
import HoldfastWire
import Keyspace

package struct Import {
    /// Counts of keys by what happened to them, and a few names for each count.
    package struct Report {
        package enum Result: String, CaseIterable {
            case copied, deleted, kept, skipped
            case equal, different, missing, extra
        }

        package private(set) var counts: [Result: Int] = [:]
        package private(set) var examples: [Result: [String]] = [:]

        fileprivate mutating func count(_ result: Result, _ key: [UInt8], _ reason: String = "") {
            counts[result, default: 0] += 1
            guard examples[result, default: []].count < 5 else { return }
            // Only the beginning: the rest of a name is usually a session's id.
            let name = String(decoding: key.prefix(min(32, max(4, key.count - 12))), as: UTF8.self)
            examples[result, default: []].append(
                name + (name.utf8.count < key.count ? "..." : "")
                    + (reason.isEmpty ? "" : " (\(reason))")
            )
        }
    }

    package var pattern = "*"
    /// The position in the source's scan up to which all keys are done.
    package var cursor = "0"
    package private(set) var report = Report()
    package var progress: (_ label: String, _ done: Int, _ total: Int, _ cursor: String) -> Void = {
        _,
        _,
        _,
        _ in
    }

    private let cluster: KnownCluster
    private let database: Int
    private var target: BatchConnection

    /// Deadlines of servers before Redis 7 are calculated, and vary by the time of a request.
    private static let deadlineTolerance: Int64 = 2_000
    /// With a majority, one of these attempts comes after any election.
    private static let attempts = 5

    package init(into cluster: KnownCluster, database: Int) async throws(ProbeError) {
        (self.cluster, self.database) = (cluster, database)
        target = try await Self.connect(cluster, database, first: 0)
    }

    private static func connect(_ cluster: KnownCluster, _ database: Int, first: Int)
        async throws(ProbeError) -> BatchConnection
    {
        var problems: [String] = []
        for step in cluster.nodes.indices {
            do {
                return try await BatchConnection(
                    to: cluster.nodes[(first + step) % cluster.nodes.count],
                    of: cluster,
                    database: database
                )
            } catch {
                problems.append(error.description)
            }
        }
        throw ProbeError(description: problems.joined(separator: "; "))
    }

    /// Ends the import. Returns whether one was running.
    package mutating func finish() async throws(ProbeError) -> Bool {
        try await require(words("IMPORT.END")) != .integer(0)
    }

    /// Copies all keys, and deletes the copies of those that the source no longer has.
    package mutating func copy(from url: RedisURL, authority: String?, again: Bool)
        async throws(ProbeError)
    {
        let source = KeyReader(connection: try await BatchConnection(to: url, authority: authority))
        defer { source.connection.close() }
        // A source that refuses to be read must not use up the first import.
        _ = try await source.page(from: "0", matching: pattern)
        try await require(words(again ? "IMPORT.BEGIN AGAIN" : "IMPORT.BEGIN"))
        var (done, total) = (0, try await source.count())
        repeat {
            let (keys, next) = try await source.page(from: cursor, matching: pattern)
            try await store(keys, try await source.read(keys))
            (cursor, done) = (next, done + keys.count)
            progress("keys copied", done, max(done, total), cursor)
        } while cursor != "0"
        try await forKeysOnlyHere(source) { run, keys throws(ProbeError) in
            for (key, reply) in zip(
                keys,
                try await run.send(keys.map { words("IMPORT.DEL", [$0]) })
            ) {
                if let error = reply.asError { throw run.target.refusal(error) }
                if reply == .integer(1) { run.report.count(.deleted, key) }
            }
        }
    }

    package mutating func compare(with url: RedisURL, authority: String?) async throws(ProbeError) {
        let source = KeyReader(connection: try await BatchConnection(to: url, authority: authority))
        defer { source.connection.close() }
        var (done, total) = (0, try await source.count())
        repeat {
            let (keys, next) = try await source.page(from: cursor, matching: pattern)
            let pairs = zip(
                try await source.read(keys),
                try await KeyReader(connection: target).read(keys)
            )
            for (key, pair) in zip(keys, pairs) {
                switch pair {
                case (.absent, _): break
                case (.unsupported(let reason), _): report.count(.skipped, key, reason)
                case (_, .absent): report.count(.missing, key)
                case (
                    .present(let type, let items, let end),
                    .present(let ownType, let ownItems, let ownEnd)
                )
                where type == ownType && items == ownItems:
                    let isEqual = (end &- ownEnd).magnitude <= Self.deadlineTolerance
                    report.count(isEqual ? .equal : .different, key, isEqual ? "" : "deadline")
                default: report.count(.different, key, "value")
                }
            }
            (cursor, done) = (next, done + keys.count)
            progress("keys compared", done, max(done, total), cursor)
        } while cursor != "0"
        try await forKeysOnlyHere(source) { run, keys in
            for key in keys { run.report.count(.extra, key) }
        }
    }

    private mutating func forKeysOnlyHere(
        _ source: KeyReader,
        _ body: (inout Import, Words) async throws(ProbeError) -> Void
    ) async throws(ProbeError) {
        var (position, done, total) = ("0", 0, try await KeyReader(connection: target).count())
        repeat {
            let (keys, next) = try await KeyReader(connection: target).page(
                from: position,
                matching: pattern
            )
            // An error is no absence: a node of Redis Cluster replies MOVED for the others' keys.
            let replies = try await source.connection.send(keys.map { words("TYPE", [$0]) })
            try await body(&self, zip(keys, replies).filter { $0.1 == .status("none") }.map(\.0))
            (position, done) = (next, done + keys.count)
            progress("keys here checked", done, max(done, total), cursor)
        } while position != "0"
    }

    private mutating func store(_ keys: Words, _ values: [StoredKey]) async throws(ProbeError) {
        var small: [(key: [UInt8], command: Words)] = []
        for (key, value) in zip(keys, values) {
            if case .unsupported(let reason) = value { try await skip(key, reason) }
            let parts = Self.commands(for: key, value)
            guard parts.count > 1 else {
                small += parts.map { (key, $0) }
                continue
            }
            // One at a time, so that the last part cannot follow one that has failed.
            var reply = RESPValue.integer(1)
            for part in parts where reply == .integer(1) { reply = try await send([part])[0] }
            try await count(key, reply)
        }
        for ((key, _), reply) in zip(small, try await send(small.map(\.command))) {
            try await count(key, reply)
        }
    }

    private mutating func count(_ key: [UInt8], _ reply: RESPValue) async throws(ProbeError) {
        guard let error = reply.asError else {
            return report.count(reply == .integer(1) ? .copied : .kept, key)
        }
        guard error != .importEnded else {
            throw ProbeError(
                description: "\(target.refusal(error)). It ended during this run: by --finish or "
                    + "FLUSHDB, or because the memory had no room for its marks, which a node logs"
            )
        }
        guard error.code == "ERR" else { throw target.refusal(error) }
        try await skip(key, error.message)
    }

    /// An earlier copy of the key is outdated, and may have rights that were taken away since.
    private mutating func skip(_ key: [UInt8], _ reason: String) async throws(ProbeError) {
        report.count(.skipped, key, reason)
        guard key.count <= RequestBounds.keyBytesMax else { return }
        try await require(words("IMPORT.DEL", [key]))
    }

    private static func commands(for key: [UInt8], _ value: StoredKey) -> [Words] {
        guard case .present(let type, let items, let deadline) = value else { return [] }
        var (parts, bytes): ([Words], Int) = ([[]], 0)
        for (name, value) in items {
            if bytes > 0,
                parts[parts.count - 1].count >= 4_000
                    || bytes + name.count + value.count > 256 * 1_024
            {
                parts.append([])
                bytes = 0
            }
            parts[parts.count - 1] += type == "hash" ? [name, value] : [name]
            bytes += name.count + value.count
        }
        return parts.enumerated().map {
            words("IMPORT.PUT", [key] + words("\(type) \(deadline) \($0) \(parts.count)", $1))
        }
    }

    @discardableResult
    private mutating func require(_ command: Words) async throws(ProbeError) -> RESPValue {
        let reply = try await send([command])[0]
        if let error = reply.asError { throw target.refusal(error) }
        return reply
    }

    /// Sends commands that can be repeated, if need be to another node.
    private mutating func send(_ commands: [Words]) async throws(ProbeError) -> [RESPValue] {
        for attempt in 1..<Self.attempts {
            if let replies = try? await target.send(commands),
                !replies.contains(where: {
                    ["UNAVAILABLE", "OVERLOADED"].contains($0.asError?.code)
                })
            {
                return replies
            }
            target.close()
            target = try await Self.connect(cluster, database, first: attempt)
        }
        return try await target.send(commands)
    }
}
