// Sends the steps of an import to the cluster (`Imports` in `Keyspace`). Each can be repeated, if
// need be at another node.

package import ClusterStatus
import HoldfastWire
import Keyspace

package final class ImportTarget {
    let reader: KeyReader
    /// Whether a step was refused because the import has ended.
    private(set) var hasEnded = false
    let cluster: KnownCluster
    let application: String?
    let database: Int

    /// With a majority, one of these attempts comes after any election.
    private static let attempts = 5

    package init(_ cluster: KnownCluster, database: Int, application: String?)
        async throws(ProbeError)
    {
        (self.cluster, self.database, self.application) = (cluster, database, application)
        reader = try await KeyReader(attempts: Self.attempts) { first throws(ProbeError) in
            var problems: [String] = []
            for step in cluster.nodes.indices {
                let node = cluster.nodes[(first + step) % cluster.nodes.count]
                do throws(ProbeError) {
                    return try await ImportConnection(
                        to: node,
                        of: cluster,
                        database: database,
                        application: application
                    )
                } catch {
                    problems.append(error.description)
                }
            }
            throw ProbeError(problems.joined(separator: "; "))
        }
    }

    func begin(again: Bool) async throws(ProbeError) {
        try await require(words(again ? "IMPORT.BEGIN AGAIN" : "IMPORT.BEGIN"))
        guard try await isRunning() else { throw refusal(.importEnded) }
    }

    func isRunning() async throws(ProbeError) -> Bool {
        // No key is ever dropped in this state.
        guard let error = try await reader.send([words("IMPORT.DROP probe own")])[0].asError else {
            return true
        }
        guard error == .importEnded else { throw refusal(error) }
        return false
    }

    func isRestored() async -> Bool {
        await ClusterStatus.fetch(cluster).nodes.contains { $0.restored != nil }
    }

    /// Begins the first import after a restore. The cluster refuses that for session keys.
    func beginRestored() async throws(ProbeError) {
        try await require(words("IMPORT.BEGIN RESTORED"))
    }

    /// Returns whether an import was running.
    func end() async throws(ProbeError) -> Bool {
        try await require(words("IMPORT.END")) != .integer(0)
    }

    func histories(of keys: Words) async throws(ProbeError) -> [KeyHistory] {
        let replies = try await reader.send(keys.map { words("IMPORT.STATE", [$0]) })
        return try zip(replies, await offsets(of: keys)).map { reply, offset throws(ProbeError) in
            guard case .array(let items) = reply, items.count == 3,
                case .status(let name) = items[0],
                let state = ImportState(rawValue: name), case .integer(let date) = items[1],
                case .bulk(let note) = items[2]
            else { throw refusal(reply.asError ?? .syntax) }
            let end = date < 0 ? -1 : max(0, min(date, 1 << 62) - offset)
            return KeyHistory(state: state, deadline: end, note: CopyNote(note), offset: offset)
        }
    }

    /// Returns each key's `KeyHistory.offset`. A script has the time of its key's group, by which
    /// the key expires; TIME alone has that of one host.
    private func offsets(of keys: Words) async throws(ProbeError) -> [Int64] {
        let count = cluster.groupCount
        let groups = keys.map { HashSlot.group(of: HashSlot.of($0), groupCount: count) }
        let samples = Dictionary(zip(groups, keys)) { first, _ in first }
        let script = Array("local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000".utf8)
        let requests = samples.values.map { words("EVAL_RO", [script] + words("1", [$0])) }
        // The time before the request, so that no deadline is early.
        let (start, replies) = try await KeyReader.promptly { _ throws(ProbeError) in
            (KeyReader.now, try await reader.send(requests))
        }
        var offsets: [Int: Int64] = [:]
        for (group, reply) in zip(samples.keys, replies) {
            guard case .integer(let time) = reply else { throw refusal(reply.asError ?? .syntax) }
            offsets[group] = time - start
        }
        return groups.compactMap { offsets[$0] }
    }

    func commands(
        _ step: ImportRules.Step,
        _ key: [UInt8],
        _ value: StoredKey,
        _ history: KeyHistory,
        from origin: Origin
    ) -> [Words] {
        if step == .drop { return [words("IMPORT.DROP", [key] + words(history.state.rawValue))] }
        guard step == .copy || step == .note,
            case .present(let type, let items, let end) = value,
            let digest = value.digest
        else { return [] }
        let deadline = end < 0 ? -1 : max(0, end + history.offset)
        var note = CopyNote(origin: origin, digest: digest, isSet: ["set", "list"].contains(type))
        note.isEarlier = step == .note && history.isEarlier
        let receipt = words(history.state.rawValue, [note.bytes])
        guard step == .copy else {
            return [words("IMPORT.NOTE", [key] + words("\(deadline)", receipt))]
        }
        let parts = Self.parts(of: items, type)
        return parts.enumerated().map {
            words(
                "IMPORT.COPY",
                [key] + words("\(type) \(deadline) \($0) \(parts.count)", receipt + $1)
            )
        }
    }

    static func parts(of items: [[UInt8]: [UInt8]], _ type: String) -> [Words] {
        guard type != "list" else {
            return [(0..<items.count).compactMap { items[StoredKey.position($0)] }]
        }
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
        return parts
    }

    /// Runs the commands of each key, and returns the last reply for each: 1 if all were done.
    func run(_ steps: [[Words]]) async throws(ProbeError) -> [RESPValue] {
        var replies = [RESPValue](repeating: .integer(1), count: steps.count)
        let small = steps.indices.filter { steps[$0].count == 1 }
        for (index, reply) in zip(small, try await reader.send(small.map { steps[$0][0] })) {
            replies[index] = reply
        }
        // One at a time, so that the last part cannot follow one that has failed.
        for index in steps.indices where steps[index].count > 1 {
            for part in steps[index] where replies[index] == .integer(1) {
                replies[index] = try await reader.send([part])[0]
            }
            guard replies[index] != .integer(1) else { continue }
            // Frees the earlier parts, which may have filled the memory.
            _ = try await reader.send([words("IMPORT.DROP", [steps[index][0][1]] + words("own"))])
        }
        for error in replies.compactMap(\.asError)
        where error == .importEnded || error.code != "ERR" {
            throw refusal(error)
        }
        return replies
    }

    private func refusal(_ error: ErrorReply) -> ProbeError {
        guard error.code != "OOM" else {
            return ProbeError(
                "\(reader.name) replied: \(error.cause). This run is incomplete: "
                    + "its changes stay, but keys and logouts may be missing. Free memory "
                    + "or raise the limit"
            )
        }
        guard error.code != "NOPERM" else {
            return ProbeError("\(reader.refusal(error)); use the role operator")
        }
        guard error == .importEnded else { return reader.refusal(error) }
        hasEnded = true
        return ProbeError(
            "\(reader.refusal(error)). An import ends by --finish, FLUSHDB or "
                + "a restore, after three days, or if the memory has no room for its "
                + "marks, which a node logs"
        )
    }

    @discardableResult
    private func require(_ command: Words) async throws(ProbeError) -> RESPValue {
        let reply = try await reader.send([command])[0]
        if let error = reply.asError { throw refusal(error) }
        return reply
    }
}
