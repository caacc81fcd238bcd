// Asks the nodes for all that `holdfast doctor` judges. It only reads.

import ClusterConfig
package import ClusterStatus
import HoldfastLookup
import HoldfastWire
import NIOCore
import NIOPosix
import NodeBasics
import Sealing
import Transport

package struct ClusterFacts {
    var now = CreationTime.now.unixSeconds
    let status: ClusterStatus
    let nodes: [NodeConfiguration]
    /// The configuration in force at each node that answers, and its warnings, by its name.
    var configurations: [String: NodeSettings] = [:]
    var warnings: [String: [SetupWarning]] = [:]
    var stored: StoredSettings?
    var uncovered: [KeySample.Uncovered] = []
    var platform = Platform.systemd
    /// The addresses of the hosts that are names.
    var addresses: [String: Set<String>] = [:]
    /// The nodes that answer, but not at this port, by its key in the configuration.
    var closedPorts: [String: [String]] = [:]
    var refusedCommands: [String: Int] = [:]
    /// What could not be read, and why.
    var gaps: [String] = []

    /// Returns the host of the first node that has an address in common with `node`.
    func machine(of node: NodeConfiguration) -> String {
        func all(_ host: String) -> Set<String> { addresses[host] ?? [host] }
        return nodes.first { !all($0.host).isDisjoint(with: all(node.host)) }?.host ?? node.host
    }
}

extension ClusterFacts {
    /// `otherKeys` are the prefixes of keys that are known to be no sessions.
    package init(of known: KnownCluster, otherKeys: [String]) async {
        var cluster = await known.withAllMembers()
        let status = await poll({ await ClusterStatus.fetch(cluster) }, until: \.hasAllLeaders)
        self.init(status: status, nodes: cluster.nodes)
        let serving = status.nodes.filter { $0.problem == nil && $0.isMember }.map(\.id)
        cluster.nodes.removeAll { !serving.contains($0.number) }
        for node in cluster.nodes {
            let connection = cluster.connect(to: node)
            defer { connection.close() }
            do {
                add(ReplyFields(try await connection.ask("HOLDFAST", "REPORT")), of: node.name)
            } catch {
                gaps.append("the settings of \(node.name) (\(error))")
            }
        }
        await checkPaths(to: cluster.nodes)
        do {
            guard status.hasAllLeaders else { throw ProbeError("a group has no leader") }
            let stored = try await StoredSettings(of: cluster)
            self.stored = stored
            for app in stored.usage.apps {
                for database in app.databases
                where stored.usage.databasesWithKeys.contains(database) {
                    let rules = stored.settings.rules.filter { $0.database == database }
                    var sample = KeySample(
                        of: database,
                        rules: rules.map(\.prefix),
                        otherKeys: otherKeys
                    )
                    // Of database 0, each node shows only the groups that it leads.
                    let asked = cluster.nodes.prefix(database == 0 ? .max : 1)
                    let connections = asked.map { cluster.connect(to: $0) }
                    defer { for connection in connections { connection.close() } }
                    for connection in connections {
                        try await sample.scan(connection, as: app.name)
                    }
                    uncovered += try await sample.uncovered()
                }
            }
        } catch {
            gaps.append("the \(stored == nil ? "users, rules and keys" : "keys") (\(error))")
        }
    }

    /// Only nodes use the peer port, and their links show in the status.
    private mutating func checkPaths(to serving: [NodeConfiguration]) async {
        for (node, found) in await nodes.askEach({ await $0.addresses() }) where !found.isEmpty {
            addresses[node.host] = found
        }
        let closed = await serving.askEach { [configurations] node in
            var keys: [String] = []
            for key in ["standalone-port", "http-port", "sentinel-port"] {
                guard let port = configurations[node.name]?.port(key, of: node.name) else {
                    continue
                }
                if await !node.accepts(at: port) { keys.append("\(key) \(port)") }
            }
            return keys
        }
        for (node, keys) in closed {
            for key in keys { closedPorts[key, default: []].append(node.name) }
        }
    }

    mutating func add(_ report: ReplyFields, of node: String) {
        func texts(_ value: RESPValue?) -> [String: String] {
            let fields = ReplyFields(value ?? .null)
            return Dictionary(fields.names.map { ($0, fields.text($0) ?? "-") }) { first, _ in first
            }
        }
        configurations[node] = NodeSettings(texts: texts(report["settings"]))
        platform = report.text("platform").flatMap(Platform.init) ?? platform
        refusedCommands.merge(
            texts(report["refused-commands"]).compactMapValues { Int($0) },
            uniquingKeysWith: &+
        )
        guard case .array(let items)? = report["setup"] else {
            return gaps.append("the set-up of \(node) (its reply lacks that)")
        }
        for fields in items.map(ReplyFields.init) {
            var details = texts(fields["details"])
            let check = details.removeValue(forKey: "check").flatMap(DoctorCheck.init) ?? .setup
            warnings[node, default: []].warning(
                fields.text("message") ?? "?",
                check: check,
                mendedBy: fields.text("needs").flatMap(SetupWarning.Activation.init) ?? .restart,
                details
            )
        }
    }
}

extension NodeConfiguration {
    fileprivate func addresses() async -> Set<String> {
        let found = try? await NIOThreadPool.singleton.runIfActive {
            try HostLookup.system.addresses(host, 0)
        }
        // All loopback addresses are one machine.
        return Set(
            (found ?? []).compactMap(\.host).map { HostName.isLoopback($0) ? "127.0.0.1" : $0 }
        )
    }

    fileprivate func accepts(at port: Int) async -> Bool {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let channel = try? await Dialing.connect(
            host: host,
            port: port,
            on: loop,
            timeout: .seconds(2)
        ).get()
        channel?.close(promise: nil)
        return channel != nil
    }
}
