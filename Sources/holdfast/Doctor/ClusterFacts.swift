// Asks the nodes for all that `holdfast doctor` judges. It only reads.

import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastWire
import Sealing

struct ClusterFacts {
    /// Keys that look like the sessions of a middleware.
    struct Middleware: Hashable {
        let preset: String
        let prefix: String
        let database: Int64
    }

    /// Of each database. SCAN's order is random, so these are a fair sample.
    private static let sampledKeys = 100_000

    let now = CreationTime.now.unixSeconds
    let status: ClusterStatus
    let nodes: [NodeConfiguration]
    /// The configuration in force at each node that answers, by its name.
    private(set) var configurations: [String: ReplyFields] = [:]
    private(set) var stored: StoredSettings?
    private(set) var withoutRule: Set<Middleware> = []
    /// What could not be read, and why.
    private(set) var gaps: [String] = []

    init(of known: KnownCluster) async {
        var cluster = await known.withAllMembers()
        nodes = cluster.nodes
        let status = await poll({ await ClusterStatus.fetch(cluster) }, until: \.hasAllLeaders)
        self.status = status
        let serving = status.nodes.filter { $0.problem == nil && $0.isMember }.map(\.id)
        cluster.nodes.removeAll { !serving.contains($0.number) }
        for node in cluster.nodes {
            do throws(ProbeError) {
                let reply = try await NodeProbe.send(
                    node,
                    ["HOLDFAST", "REPORT"],
                    using: cluster.encryption,
                    timeout: .seconds(5)
                )
                if let error = reply.asError { throw ProbeError(error) }
                configurations[node.name] = ReplyFields(ReplyFields(reply)["settings"] ?? .null)
            } catch {
                gaps.append("the settings of \(node.name) (\(error))")
            }
        }
        do {
            guard status.hasAllLeaders else { throw ProbeError("a group has no leader") }
            let stored = try await StoredSettings(of: cluster)
            self.stored = stored
            for app in stored.usage.apps {
                for database in app.databases
                where stored.usage.databasesWithKeys.contains(database) {
                    // Of database 0, each node shows only the groups that it leads.
                    for node in cluster.nodes.prefix(database == 0 ? .max : 1) {
                        let connection = ProbeConnection(
                            to: node,
                            using: cluster.encryption,
                            timeout: .seconds(5)
                        )
                        defer { connection.close() }
                        try await sample(database, of: app.name, connection)
                    }
                }
            }
        } catch {
            gaps.append("the \(stored == nil ? "users, rules and keys" : "keys") (\(error))")
        }
    }

    private mutating func sample(_ database: Int64, of app: String, _ connection: ProbeConnection)
        async throws(ProbeError)
    {
        func ask(_ words: String...) async throws(ProbeError) -> RESPValue {
            let reply = try await connection.send(words)
            if let error = reply.asError { throw ProbeError(error) }
            return reply
        }
        _ = try await (ask("HELLO", "2", "APP", app), ask("SELECT", "\(database)"))
        let rules = (stored?.settings.rules ?? []).filter { $0.database == database }
        var (cursor, count) = ("0", 0)
        repeat {
            guard case .array(let page) = try await ask("SCAN", cursor, "COUNT", "1000"),
                case .bulk(let next)? = page.first, case .array(let keys)? = page.last
            else { throw ProbeError("unexpected reply to SCAN") }
            for case .bulk(let key) in keys
            where !rules.contains(where: { key.starts(with: $0.prefix.utf8) }) {
                guard let (preset, prefix) = SessionKeyPreset.recognize(key) else { continue }
                withoutRule.insert(Middleware(preset: preset, prefix: prefix, database: database))
            }
            (cursor, count) = (String(decoding: next, as: UTF8.self), count + max(1, keys.count))
        } while cursor != "0" && count < Self.sampledKeys
    }
}
