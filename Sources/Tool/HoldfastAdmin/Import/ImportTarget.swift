// Sends the steps of an import to the cluster (`Imports` in `Keyspace`). Each can be repeated, if
// need be at another node.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import Keyspace

final class ImportTarget {
    private(set) var reader: KeyReader
    /// Whether a step was refused because the import has ended.
    private(set) var hasEnded = false
    private let cluster: KnownCluster
    let database: Int
    private let application: String?

    /// With a majority, one of these attempts comes after any election.
    private static let attempts = 5

    init(_ cluster: KnownCluster, database: Int, application: String?) async throws(ProbeError) {
        (self.cluster, self.database, self.application) = (cluster, database, application)
        reader = try await Self.connect(cluster, database, application, first: 0)
    }

    private static func connect(
        _ cluster: KnownCluster,
        _ database: Int,
        _ application: String?,
        first: Int
    )
        async throws(ProbeError) -> KeyReader
    {
        var problems: [String] = []
        for step in cluster.nodes.indices {
            let node = cluster.nodes[(first + step) % cluster.nodes.count]
            do {
                return try await KeyReader { () async throws(ProbeError) in
                    try await ImportConnection(
                        to: node,
                        of: cluster,
                        database: database,
                        application: application
                    )
                }
            } catch {
                problems.append(error.description)
            }
        }
        throw ProbeError(problems.joined(separator: "; "))
    }

    func begin(again: Bool) async throws(ProbeError) {
        try await require(words(again ? "IMPORT.BEGIN AGAIN" : "IMPORT.BEGIN"))
        guard try await isRunning() else { throw refusal(.importEnded) }
    }

    func isRunning() async throws(ProbeError) -> Bool {
        // No key is ever dropped in this state.
        guard let error = try await send([words("IMPORT.DROP probe own")])[0].asError else {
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
        try await send(keys.map { words("IMPORT.STATE", [$0]) }).map {
            reply throws(ProbeError) in
            guard case .array(let items) = reply, items.count == 3,
                case .status(let name) = items[0],
                let state = ImportState(rawValue: name), case .integer(let deadline) = items[1],
                case .bulk(let note) = items[2]
            else { throw refusal(reply.asError ?? .syntax) }
            return KeyHistory(state: state, deadline: deadline, note: CopyNote(note))
        }
    }

    /// Returns the commands of a step on a key.
    func commands(
        _ step: ImportRules.Step,
        _ key: [UInt8],
        _ value: StoredKey,
        _ history: KeyHistory,
        from origin: Origin
    ) -> [Words] {
        if step == .drop { return [words("IMPORT.DROP", [key] + words(history.state.rawValue))] }
        guard step == .copy || step == .note,
            case .present(let type, let items, let deadline) = value,
            let digest = value.digest
        else { return [] }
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
        for (index, reply) in zip(small, try await send(small.map { steps[$0][0] })) {
            replies[index] = reply
        }
        // One at a time, so that the last part cannot follow one that has failed.
        for index in steps.indices where steps[index].count > 1 {
            for part in steps[index] where replies[index] == .integer(1) {
                replies[index] = try await send([part])[0]
            }
            guard replies[index] != .integer(1) else { continue }
            // Frees the earlier parts, which may have filled the memory.
            _ = try await send([words("IMPORT.DROP", [steps[index][0][1]] + words("own"))])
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
        let reply = try await send([command])[0]
        if let error = reply.asError { throw refusal(error) }
        return reply
    }

    /// Returns the result of some requests, if need be from another node. The last attempt's result
    /// counts even if it is not `isFinal`.
    func retrying<Value>(
        until isFinal: (Value) -> Bool = { _ in true },
        _ body: (KeyReader) async throws(ProbeError) -> Value
    ) async throws(ProbeError) -> Value {
        for attempt in 1..<Self.attempts {
            if let value = try? await body(reader), isFinal(value) { return value }
            reader = try await Self.connect(cluster, database, application, first: attempt)
        }
        return try await body(reader)
    }

    private func send(_ commands: [Words]) async throws(ProbeError) -> [RESPValue] {
        func isServed(_ replies: [RESPValue]) -> Bool {
            !replies.contains { ["UNAVAILABLE", "OVERLOADED"].contains($0.asError?.code) }
        }
        return try await retrying(until: isServed) { reader throws(ProbeError) in
            try await reader.send(commands)
        }
    }
}
