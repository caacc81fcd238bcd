// Reads the source of an import: one server, or all masters of a Redis Cluster. After each read it
// checks that the server is still the same, so no result comes from a source that has lost keys
// during the run. The target of an export is reached the same way, but is not watched.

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
    }

    private var shards: [Shard] = []
    /// The index of each slot's shard.
    private var owners = [Int](repeating: 0, count: HashSlot.count)
    private let database: Int
    /// Whether a server has failed the check after a read.
    private(set) var hasChanged = false
    private var isWatched = false

    var isReplica: Bool { shards.contains(where: \.server.isReplica) }
    var isHoldfast: Bool { shards.contains(where: \.server.isHoldfast) }
    var missingCommands: [String] { Set(shards.flatMap(\.server.missingCommands)).sorted() }
    var readers: [KeyReader] { shards.map(\.reader) }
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
    }

    /// Tries to read a key of each server. From then on each read is checked.
    func watch(_ scan: KeyScan) async throws(ProbeError) {
        for index in shards.indices {
            let id = try await shards[index].reader.nextConnectionID()
            shards[index].connection = id
            shards[index].lastReset = shards[index].server.lastReset(before: id)
        }
        isWatched = true
        try await verify()
        try await scan.run("source tried", readers, isTrial: true) { keys throws(ProbeError) in
            try await read(Array(keys.prefix(1))) { _ in }
        }
    }

    /// Tries a key at each server. `prefix` puts it among the keys that the user may write.
    func tryKeys(after prefix: ArraySlice<UInt8>) async throws(ProbeError) {
        let names = (0..<32 * shards.count).map { _ in Array(prefix) + KeyReader.trialName }
        for (shard, names) in Dictionary(grouping: names, by: owner) {
            try await shards[shard].reader.tryKey(names[0])
        }
    }

    /// Returns the rules for each key, as of the latest read.
    func rules(preferring preference: ImportPreference?) -> ([UInt8]) -> ImportRules {
        let common = ImportRules(
            origin: origin,
            milliseconds: KeyReader.now,
            preference: preference
        )
        return { [self] key in
            var rules = common
            let shard = shards[owner(of: key)]
            (rules.origin.connection, rules.lastReset) = (shard.connection, shard.lastReset)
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
        SourceServer(try await reader.send(SourceServer.requests))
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
        let new = isWatched ? try await describe(reader) : old
        hasChanged = new.problem != nil || !new.continues(old)
        if let problem = new.problem { throw ProbeError("\(reader.name) \(problem)") }
        guard !hasChanged else {
            throw ProbeError(
                "\(reader.name) was restarted, replaced or flushed during this "
                    + "run, or has reset its statistics or its replication id; check that it "
                    + "still has its keys"
            )
        }
        shards[index].server = new
        guard let node = shards[index].node else { return }
        guard try await Self.masters(reader).contains(node) else { throw Self.unsettled }
    }

    /// Checks all servers, as after a scan, which ends early at a flush.
    func verify() async throws(ProbeError) {
        for index in shards.indices { try await verify(index) }
    }

    func write(_ keys: [Key]) async throws(ProbeError) {
        for (shard, keys) in Dictionary(grouping: keys, by: { owner(of: $0.name) }) {
            try await shards[shard].reader.write(keys)
        }
    }

    /// See `KeyReader.read`.
    func read(
        _ keys: Words,
        wants: (_ name: [UInt8], _ type: String) -> Bool = { _, _ in true },
        _ body: ([Key]) async throws(ProbeError) -> Void
    ) async throws(ProbeError) {
        for (shard, keys) in Dictionary(grouping: keys, by: owner) {
            try await shards[shard].reader.read(keys, wants: wants) { batch throws(ProbeError) in
                try await verify(shard)
                try await body(batch)
            }
        }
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
