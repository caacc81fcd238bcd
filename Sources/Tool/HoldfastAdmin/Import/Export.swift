// Makes the matching keys of a Redis server equal to the cluster's, and reads them back. It trusts
// no statistics of the target, and keeps only a hash of each copy in memory.
//
// It must never put a key's name into an error or a report: names contain the ids of sessions.

package import ClusterStatus
import Commands
import HoldfastWire
import Keyspace

package final class Export {
    /// If it chooses none, all keys are copied, and only sessions are deleted.
    package var scan = KeyScan()
    /// Whether the target's keys may be replaced and deleted.
    package var replaces = false
    package var isDryRun = false
    package private(set) var copied = 0
    package private(set) var deleted = 0
    /// The keys that only the target has, and that stay because they are no sessions.
    package private(set) var kept = 0
    /// Whether the target may have been written.
    package private(set) var hasWritten = false
    /// Whether the run has ended because it could do harm.
    package private(set) var isRefused = false

    private let here: ImportTarget
    private let redis: ImportSource
    /// The rules of the database, if only sessions may be deleted.
    private var rules: [SessionKeyRule]?
    /// Why keys that are not known as sessions may be some.
    private var doubt: String?
    /// The copies that were not read back yet, by the hashes of their names.
    private var copies: [Int: (digest: UInt64?, deadline: Int64)] = [:]

    private static let notEmpty = """
        the target has such keys already, and some may have been logged out here. --replace \
        overwrites them, and deletes the sessions that the cluster lacks, or with --match all \
        matching keys that it lacks: try it with --dry-run
        """
    private static let unknown = """
        keys that only the target has may be sessions that were logged out. Name the sessions \
        with --match, or give --match '*' to delete all such keys
        """

    package init(from here: ImportTarget, to url: RedisURL, tls: SourceTLS) async throws(ProbeError)
    {
        (self.here, redis) = (here, try await ImportSource(url, tls: tls))
    }

    package func run() async throws(ProbeError) {
        // With a rule, the deletion before each copy would be a logout.
        guard !redis.isHoldfast else {
            throw refusal("the target is Holdfast; to fill another cluster, use 'holdfast import'")
        }
        guard !redis.isReplica else { throw refusal("the target is a replica; name its master") }
        var first: [UInt8]?
        try await scan.run("keys here checked", [here.reader], isTrial: true) { first = $0.first }
        // Otherwise a wrong database would empty the target, and a wrong pattern leave it outdated.
        guard let first else {
            throw refusal(
                "database \(here.database) of the cluster has no such keys; check --database, "
                    + "--app and \(scan.option)"
            )
        }
        if let names = scan.sessions, scan.pattern == nil { try await refuseKeys(outside: names) }
        if replaces, scan.pattern == nil, scan.sessions == nil { try await readRules() }
        try await scan.run("keys of the target checked", redis.readers) {
            keys throws(ProbeError) in
            guard replaces || keys.isEmpty else { throw refusal(Self.notEmpty) }
            let (surplus, others) = try await sort(keys)
            // No middleware keeps a session in a list, which is mostly a queue.
            if let doubt, others.contains(where: { $0 != nil && $0 != "list" }) {
                throw refusal("\(doubt), so \(Self.unknown)")
            }
            (deleted, kept) = (deleted + surplus.count, kept + others.count)
        }
        // The user may have access to only one prefix. A dry run must not pass on an id.
        let idBytes = first.withUnsafeBytes(SessionFormat.endsInID) ? SessionFormat.idBytesMin : 0
        try await redis.tryKeys(after: first.dropLast(idBytes))
        // Logouts come first, because a full memory may stop the copying.
        if !isDryRun, deleted > 0 {
            deleted = 0
            try await scan.run("deletions checked", redis.readers, deleteSurplus)
        }
        try await scan.run("keys copied", [here.reader]) { keys throws(ProbeError) in
            try await here.reader.read(keys, write)
        }
        copied = copies.count
        if !isDryRun { try await readBack() }
    }

    /// A proxy stores only sessions here, so any other key shows that a prefix is missing.
    private func refuseKeys(outside names: SessionNames) async throws(ProbeError) {
        try await KeyScan().run("", [here.reader]) { keys throws(ProbeError) in
            guard keys.contains(where: { !$0.withUnsafeBytes(names.contains) }) else { return }
            throw refusal(
                "the cluster has further keys, which would stay behind. Give each --sessions of "
                    + "the proxy, or add --match '*' if those keys are no sessions"
            )
        }
    }

    private func readRules() async throws(ProbeError) {
        var (database, listed) = (Int64(here.database), [ReplyFields]())
        do {
            if let application = here.application, database == 0 {
                database = try await here.cluster.listing()[application]?.databases.first ?? 0
            }
            listed = try await here.cluster.rules().filter { $0["database"] == .integer(database) }
        } catch {
            throw ProbeError("cannot list the rules for sessions: \(error). Name them with --match")
        }
        rules = listed.map {
            var rule = SessionKeyRule(prefix: $0.bytes("prefix"))
            rule.exemptSuffix = $0.bytes("except-suffix")
            rule.remember = .seconds($0.number("remember") ?? 0)
            return rule
        }
        if listed.contains(where: { $0.number("attached") ?? 0 > 0 }) {
            doubt = "SESSION ATTACH has made keys of any name sessions"
        } else if listed.allSatisfy({ $0.number("remember") == 0 }) {
            doubt = "the cluster knows no key of this database as a session"
        }
    }

    /// Returns the keys to delete, and the types of the other keys that the cluster lacks; `nil`
    /// for one that the cluster cannot have held.
    private func sort(_ keys: Words) async throws(ProbeError) -> (surplus: Words, kept: [String?]) {
        // The cluster refuses to look up a longer name.
        let isLong = { (key: [UInt8]) in key.count > RequestBounds.keyBytesMax }
        let lacking =
            try await here.reader.missing(keys.filter { !isLong($0) }) + keys.filter(isLong)
        guard let rules else { return (lacking, []) }
        var (surplus, others) = (Words(), [String?]())
        let wants = { (name: [UInt8], type: String) in
            type == "string" && name.withUnsafeBytes(SessionFormat.endsInID)
        }
        try await redis.read(lacking, wants: wants) { batch in
            for (name, value) in batch where value != .absent {
                let isSession = rules.isSession(name[...], (value.items?.keys.first ?? [])[...])
                if isSession { surplus.append(name) } else { others.append(value.type) }
            }
        }
        return (surplus, others)
    }

    private func deleteSurplus(among keys: Words) async throws(ProbeError) {
        let surplus = try await sort(keys).surplus
        try await write(surplus.map { ($0, .absent) })
        deleted += surplus.count
    }

    private func write(_ keys: [Key]) async throws(ProbeError) {
        for (name, value) in keys {
            if case .unsupported(let why) = value {
                throw ProbeError("a key cannot be read: \(why)")
            }
            copies[name.hashValue] = value.deadline.map { (value.digest, $0) }
        }
        guard !isDryRun, !keys.isEmpty else { return }
        hasWritten = true
        try await redis.write(keys)
    }

    private func readBack() async throws(ProbeError) {
        try await scan.run("keys read back", redis.readers) { keys throws(ProbeError) in
            // A key may have expired here after the deletions, and before its turn to be copied.
            if replaces { try await deleteSurplus(among: keys) }
            try await redis.read(keys.filter { copies[$0.hashValue] != nil }) { batch in
                for (name, value) in batch {
                    guard let copy = copies[name.hashValue], value.digest == copy.digest,
                        value.ends(at: copy.deadline)
                    else { continue }
                    copies[name.hashValue] = nil
                }
            }
        }
        try await redis.verify()
        let lost = copies.values.count { !StoredKey.absent.ends(at: $0.deadline) }
        guard lost > 0 else { return }
        throw ProbeError(
            "\(lost) of \(copied) copies are missing or different at the target. If it "
                + "evicts keys, "
                + "raise its maxmemory; otherwise check that no client writes or flushes them"
        )
    }

    private func refusal(_ text: String) -> ProbeError {
        isRefused = true
        return ProbeError(text)
    }
}
