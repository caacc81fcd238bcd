// Reads the source of an import: one server, or all masters of a Redis Cluster. After each read it
// checks that the server is still the same, so no result comes from a source that has lost keys
// during the run. The target of an export is reached the same way.

import ClusterStatus
import HoldfastWire

final class ImportSource {
    private struct Shard {
        let reader: KeyReader
        var server: SourceServer
        /// The node's view of itself; `nil` outside of a cluster.
        let node: SourceNode?
        var connection: UInt64 = 0
        var lastReset: UInt64?
        /// The number of keys after the previous read, if the server has no `identity`.
        var keyCount = 0
    }

    private var shards: [Shard] = []
    /// The index of each slot's shard.
    private var owners = [Int](repeating: 0, count: HashSlot.count)
    private let database: Int
    /// Whether a server has failed the check after a read.
    private(set) var hasChanged = false

    var isReplica: Bool { shards.contains(where: \.server.isReplica) }
    var isHoldfast: Bool { shards.contains(where: \.server.isHoldfast) }
    var evictions: UInt64 { shards.reduce(0) { $0 &+ $1.server.evictions } }
    var shardCount: Int { shards.count }
    /// The latest clock of the servers and of this host.
    var milliseconds: Int64 { shards.map(\.server.milliseconds).reduce(KeyReader.now, max) }
    var origin: Origin { Origin(shards.map(\.server), database: database) }

    init(_ url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        database = url.database
        let first = try await KeyReader(source: url, tls: tls)
        let server = try await describe(first)
        if server.isCluster {
            try await follow(first, url, tls)
        } else {
            shards = [Shard(reader: first, server: server, node: nil)]
        }
        for index in shards.indices {
            let id = try await shards[index].reader.nextConnectionID()
            shards[index].connection = id
            shards[index].lastReset = shards[index].server.lastReset(before: id)
            try await verify(index)
        }
    }

    /// Returns the rules for each key, as of the latest read.
    func rules(preferring preference: ImportPreference?) -> ([UInt8]) -> ImportRules {
        let common = ImportRules(origin: origin, milliseconds: milliseconds, preference: preference)
        return { [self] key in
            var rules = common
            let shard = shards[owner(of: key)]
            (rules.origin.connection, rules.lastReset) = (shard.connection, shard.lastReset)
            rules.origin.frees = shard.server.frees
            return rules
        }
    }

    private func follow(_ first: KeyReader, _ url: RedisURL, _ tls: SourceTLS)
        async throws(ProbeError)
    {
        for master in try await Self.masters(first) {
            var address = url
            (address.host, address.port) = (
                master.host.isEmpty ? url.host : master.host, master.port
            )
            let reader = master.isReplying ? first : try await KeyReader(source: address, tls: tls)
            let server = try await describe(reader)
            guard let node = try await Self.masters(reader).first(where: \.isReplying) else {
                throw Self.unsettled
            }
            shards.append(Shard(reader: reader, server: server, node: node))
        }
        guard let found = SourceNode.owners(shards.compactMap(\.node)) else { throw Self.unsettled }
        owners = found
    }

    private func describe(_ reader: KeyReader) async throws(ProbeError) -> SourceServer {
        SourceServer(try await reader.send(SourceServer.requests), database: database)
    }

    private static func masters(_ reader: KeyReader) async throws(ProbeError) -> [SourceNode] {
        guard let text = try await reader.send([words("CLUSTER NODES")])[0].bulkText else {
            throw ProbeError(
                "\(reader.name) is part of a Redis Cluster, and does not list the "
                    + "other masters; grant its user +cluster|nodes"
            )
        }
        return SourceNode.masters(in: text)
    }

    /// A scan misses a key that moves to a master that it has passed.
    private static let unsettled = ProbeError(
        "the Redis Cluster has slots that are moving or have no master, so keys could be "
            + "missed; try again after its resharding or failover has ended"
    )

    private func verify(_ index: Int) async throws(ProbeError) {
        let (reader, old) = (shards[index].reader, shards[index].server)
        let new = try await describe(reader)
        // Without INFO, only this shows a flush.
        let keyCount = new.identity == nil && new.problem == nil ? try await reader.count() : 0
        hasChanged =
            new.problem != nil || !new.continues(old) || 2 * keyCount < shards[index].keyCount
        if let problem = new.problem { throw ProbeError("\(reader.name) \(problem)") }
        guard !hasChanged else {
            throw ProbeError(
                "\(reader.name) was restarted, replaced or flushed during this "
                    + "run, or has reset its statistics or its replication id; check that it "
                    + "still has its keys"
            )
        }
        (shards[index].server, shards[index].keyCount) = (new, keyCount)
        guard let node = shards[index].node else { return }
        guard try await Self.masters(reader).contains(node) else { throw Self.unsettled }
    }

    func count() async throws(ProbeError) -> Int {
        var count = 0
        for shard in shards { count += try await shard.reader.count() }
        return count
    }

    func page(of shard: Int, from cursor: String, matching pattern: String) async throws(ProbeError)
        -> (keys: Words, values: [StoredKey], next: String)
    {
        let (keys, next) = try await names(of: shard, from: cursor, matching: pattern)
        let values = try await shards[shard].reader.read(keys)
        try await verify(shard)
        return (keys, values, next)
    }

    func names(of shard: Int, from cursor: String, matching pattern: String)
        async throws(ProbeError) -> (keys: Words, next: String)
    {
        let page = try await shards[shard].reader.page(from: cursor, matching: pattern)
        return (page.keys.filter { owner(of: $0) == shard }, page.next)
    }

    /// Runs the commands for each key at its master. Fails at any error, also in a transaction.
    func write(_ steps: [(key: [UInt8], commands: [Words])]) async throws(ProbeError) {
        for (shard, steps) in Dictionary(grouping: steps, by: { owner(of: $0.key) }) {
            let reader = shards[shard].reader
            for reply in try await reader.send(steps.flatMap { $0.commands }) {
                let parts = if case .array(let parts) = reply { parts } else { [reply] }
                if let error = parts.compactMap(\.asError).first { throw reader.refusal(error) }
            }
            try await verify(shard)
        }
    }

    func read(_ keys: Words) async throws(ProbeError) -> [StoredKey] {
        var values = keys.map { _ in StoredKey.absent }
        for (shard, indices) in Dictionary(grouping: keys.indices, by: { owner(of: keys[$0]) }) {
            let found = try await shards[shard].reader.read(indices.map { keys[$0] })
            for (index, value) in zip(indices, found) { values[index] = value }
            try await verify(shard)
        }
        return values
    }

    /// Returns those of the keys that the source does not have.
    func missing(_ keys: Words) async throws(ProbeError) -> Set<[UInt8]> {
        var missing = Set<[UInt8]>()
        for (shard, keys) in Dictionary(grouping: keys, by: owner) {
            missing.formUnion(try await shards[shard].reader.missing(keys))
            try await verify(shard)
        }
        return missing
    }

    private func owner(of key: [UInt8]) -> Int { owners[Int(HashSlot.of(key))] }
}
