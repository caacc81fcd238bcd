// Makes the matching keys of a Redis server equal to the cluster's. It keeps no state, and one page
// of keys in memory.
//
// It must never put a key's name into an error or a report: names contain the ids of sessions.

package import ClusterStatus
import HoldfastWire

package final class Export {
    package var pattern = "*"
    /// Whether the target's keys may be replaced and deleted.
    package var replaces = false
    package var isDryRun = false
    package var progress: ((_ label: String, _ done: Int, _ total: Int) -> Void)?
    package private(set) var copied = 0
    package private(set) var deleted = 0
    /// Whether the target may have been written.
    package private(set) var hasWritten = false
    /// Whether the run has ended because it could do harm.
    package private(set) var isRefused = false

    private let here: ImportTarget
    private let redis: ImportSource

    /// A busy key may change its type between two requests.
    private static let reads = 3
    private static let clockToleranceMilliseconds: Int64 = 5_000
    private static let notEmpty = """
        the target has such keys already, and some may have been logged out here. --replace \
        overwrites them, and deletes those that the cluster lacks: limit that with --match, and \
        try it with --dry-run
        """

    package init(
        from cluster: KnownCluster,
        database: Int,
        application: String?,
        to url: RedisURL,
        tls: SourceTLS
    ) async throws(ProbeError) {
        here = try await ImportTarget(cluster, database: database, application: application)
        redis = try await ImportSource(url, tls: tls)
    }

    package func run() async throws(ProbeError) {
        // With a rule, the deletion before each copy would be a logout.
        guard !redis.isHoldfast else {
            throw refusal("the target is Holdfast; to fill another cluster, use 'holdfast import'")
        }
        guard !redis.isReplica else { throw refusal("the target is a replica; name its master") }
        guard redis.milliseconds - KeyReader.now < Self.clockToleranceMilliseconds else {
            throw refusal("the target's clock is ahead, so its keys would expire early; set it")
        }
        try await requireKeys()
        let evictions = redis.evictions
        // Logouts come first, because a full memory may stop the copying.
        try await deleteSurplus()
        let total = try await here.retrying { reader throws(ProbeError) in try await reader.count()
        }
        var position = "0"
        repeat {
            let page = try await pageHere(from: position)
            try await copy(page.keys)
            position = page.next
            progress?("keys copied", copied, max(copied, total))
        } while position != "0"
        guard redis.evictions == evictions else {
            throw ProbeError("the target has evicted keys during this run; raise its maxmemory")
        }
    }

    private func pageHere(from position: String) async throws(ProbeError)
        -> (keys: Words, next: String)
    {
        try await here.retrying { reader throws(ProbeError) in
            try await reader.page(from: position, matching: pattern)
        }
    }

    private func deleteSurplus() async throws(ProbeError) {
        let total = try await redis.count()
        var done = 0
        for shard in 0..<redis.shardCount {
            var position = "0"
            repeat {
                let page = try await redis.names(of: shard, from: position, matching: pattern)
                guard replaces || page.keys.isEmpty else { throw refusal(Self.notEmpty) }
                let gone = try await here.retrying { reader throws(ProbeError) in
                    try await reader.missing(page.keys)
                }
                try await write(gone.map { ($0, [words("DEL", [$0])]) })
                (position, done, deleted) = (
                    page.next, done + page.keys.count, deleted + gone.count
                )
                progress?("keys of the target checked", done, max(done, total))
            } while position != "0"
        }
    }

    /// Otherwise a wrong database would empty the target, and a wrong pattern leave it outdated.
    private func requireKeys() async throws(ProbeError) {
        var position = "0"
        repeat {
            let page = try await pageHere(from: position)
            guard page.keys.isEmpty else { return }
            position = page.next
        } while position != "0"
        throw refusal(
            "database \(here.database) of the cluster has no such keys; check --database, --app "
                + "and --match"
        )
    }

    private func copy(_ keys: Words) async throws(ProbeError) {
        var (left, problem) = (keys, "")
        for _ in 0..<Self.reads where !left.isEmpty {
            let names = left
            let values = try await here.retrying { reader throws(ProbeError) in
                try await reader.read(names)
            }
            var steps: [(key: [UInt8], commands: [Words])] = []
            left = []
            for (key, value) in zip(names, values) {
                switch value {
                case .absent: steps.append((key, [words("DEL", [key])]))
                case .unsupported(let reason): (left, problem) = (left + [key], reason)
                case .present(let type, let items, let deadline):
                    steps.append((key, Self.commands(key, type, items, deadline)))
                    copied += 1
                }
            }
            try await write(steps)
        }
        guard left.isEmpty else { throw ProbeError("a key cannot be read: \(problem)") }
    }

    /// One transaction, so that no interruption leaves a key without its deadline.
    private static func commands(
        _ key: [UInt8],
        _ type: String,
        _ items: [[UInt8]: [UInt8]],
        _ deadline: Int64
    ) -> [Words] {
        let name = ["hash": "HSET", "set": "SADD", "list": "RPUSH"][type] ?? "SET"
        var commands = [words("MULTI")] + (type == "string" ? [] : [words("DEL", [key])])
        commands += ImportTarget.parts(of: items, type).map { words(name, [key] + $0) }
        if deadline >= 0 { commands.append(words("PEXPIREAT", [key] + words("\(deadline)"))) }
        return commands + [words("EXEC")]
    }

    private func write(_ steps: [(key: [UInt8], commands: [Words])]) async throws(ProbeError) {
        guard !isDryRun, !steps.isEmpty else { return }
        hasWritten = true
        try await redis.write(steps)
    }

    private func refusal(_ text: String) -> ProbeError {
        isRefused = true
        return ProbeError(text + ". Nothing was changed")
    }
}
