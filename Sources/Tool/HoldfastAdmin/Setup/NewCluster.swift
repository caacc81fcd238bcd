// Creates the two files of a new cluster: its configuration and its keys.
//
// It must never overwrite a file: lost keys make all data unreadable, and a new cluster id makes
// the nodes refuse their data.

package import ClusterConfig
import FoundationEssentials
import Glibc
import LogStore
package import NodeBasics
import RaftCore
import Sealing

package struct NewCluster {
    /// A node's standalone, peer, HTTP and Sentinel port follow its cluster port at this distance.
    package static let portDistance = 100
    package static let defaultPort = 7101
    static let keysName = "keys"

    /// The text of the configuration file.
    let yaml: String

    /// Creates a configuration with TLS, for a node on each host.
    package init(
        hosts: [String],
        names: [String] = [],
        listen: String? = nil,
        data: String = NodeConfiguration.packageData,
        replicas: Int? = nil,
        zones: [String] = [],
        groups: Int? = nil,
        memory: String? = nil,
        hasSentinel: Bool = false
    ) throws(FatalReason) {
        guard (1...(replicas == nil ? 7 : 32)).contains(hosts.count) else {
            throw .usage(
                "a cluster has 1 to 7 nodes, not \(hosts.count): name 3 or 5, or up to 32 with "
                    + "--replicas 3"
            )
        }
        for (what, list) in [("names", names), ("zones", zones)]
        where !list.isEmpty && list.count != hosts.count {
            throw .usage("--\(what) has \(list.count) \(what) for \(hosts.count) hosts")
        }
        guard zones.isEmpty || replicas != nil else {
            throw .usage("--zones needs --replicas: without it, every node has all data")
        }
        let hosts = try hosts.map(Self.parseHost)
        guard hosts.allSatisfy(HostName.isLoopback) || !hosts.contains(where: HostName.isLoopback)
        else {
            throw .usage(
                "other machines cannot reach a loopback address: name this machine instead"
            )
        }
        var settings = """
            # Connections are encrypted, with certificates that the nodes derive from the keys.
            transport:
              peers: tls
              clients: tls
            """
        if let memory {
            let isPlain = (try? ByteSize(memory, in: 0 ... .max)) != nil
            settings +=
                "\n\n# At this size a node refuses logins. Each machine needs twice as much "
                + "memory.\n"
            settings += "limits:\n  max-memory: \(isPlain ? memory : memory.yamlScalar)"
        }
        if groups != nil || replicas != nil {
            settings += "\n\n# Shard groups. Only a restore changes their number.\n"
            settings += "groups: \(groups ?? (hosts.count <= 6 ? 12 : 4 * hosts.count))"
        }
        if let replicas {
            settings +=
                "\n\n# On how many nodes each group is. Group 0, with database 0, is on all.\n"
            settings += "replicas: \(replicas)"
        }
        self.init(
            settings: settings,
            hosts: hosts,
            names: names,
            zones: zones,
            listen: listen,
            data: data,
            hasSentinel: hasSentinel
        )
    }

    /// Nodes that share a host get consecutive ports, and a subdirectory of `data` each.
    init(
        settings: String,
        hosts: [String],
        names: [String] = [],
        zones: [String] = [],
        listen: String? = nil,
        port: Int = defaultPort,
        data: String?,
        hasSentinel: Bool
    ) {
        let id = ClusterID(high: .random(in: 0 ... .max), low: .random(in: 0 ... .max))
        var yaml = """
            # A Holdfast cluster. All nodes use this file. See docs/reference/configuration.md.

            # Never change the id: the nodes would refuse their data.
            cluster-id: \(id.text)

            # Data on disk is encrypted with the keys in the file next to this one.
            at-rest:
              keys-file: \(Self.keysName)

            \(settings)

            nodes:

            """
        for (index, host) in hosts.enumerated() {
            let name = names.isEmpty ? "n\(index + 1)" : names[index]
            let first = port + hosts[..<index].count { $0 == host }
            let isShared = hosts.count { $0 == host } > 1
            var node = NodeConfiguration(
                name: name,
                id: NodeID(UInt64(index + 1)),
                host: host,
                listen: listen ?? Self.listenAddress(for: host),
                clusterPort: first,
                standalonePort: first + Self.portDistance,
                peerPort: first + 2 * Self.portDistance,
                httpPort: first + 3 * Self.portDistance,
                dataDirectory: data.map { isShared ? "\($0)/\(name)" : $0 }
            )
            node.sentinelPort = hasSentinel ? first + 4 * Self.portDistance : nil
            node.zone = zones.isEmpty ? nil : zones[index]
            yaml += node.yamlLines.map { $0 + "\n" }.joined()
        }
        self.yaml = yaml
    }

    /// Debian resolves a machine's own name to 127.0.1.1, which no other machine reaches.
    static func listenAddress(for host: String) -> String? {
        HostName.isAddress(host) || HostName.isLoopback(host) ? nil : "0.0.0.0"
    }

    static func parseHost(_ text: String) throws(FatalReason) -> String {
        do {
            let host = try HostName.parseForCertificate(text)
            if !host.hasPrefix("*") { return host }
        } catch {
            if (try? HostName.parse(text)) == nil { throw .usage("a host \(error.problem)") }
        }
        throw .usage(
            "'\(text)' is not the name or address of one machine: give what clients and the "
                + "other nodes connect to, in ASCII, such as db1.example.com or 10.0.0.5"
        )
    }

    /// Writes the configuration as `name` and the keys into `directory`, which is created if it is
    /// missing. If that fails, neither file is left.
    package func write(
        to directory: String,
        as name: String = ClusterConfiguration.fileName
    ) throws(FatalReason) -> ClusterConfiguration {
        let path = "\(directory)/\(name)"
        let keys = "\(directory)/\(Self.keysName)"
        let configuration: ClusterConfiguration
        do {
            configuration = try ClusterConfiguration(yaml: yaml, file: path)
        } catch {
            throw .usage("the configuration would be invalid: \(error.problem)")
        }
        do {
            _ = try configuration.planner(for: configuration.nodes)
        } catch {
            throw .usage("the groups cannot be placed: \(error)")
        }
        for file in [keys, path] where faccessat(AT_FDCWD, file, F_OK, AT_SYMLINK_NOFOLLOW) == 0 {
            throw .refused(
                "\(file) exists, and nothing was changed: a cluster may depend on it. For "
                    + "another cluster, name another directory. To start over, delete \(name), "
                    + "\(Self.keysName) and the data of all nodes first"
            )
        }
        try Self.createDirectory(directory)
        // A directory with the set-group-id bit, such as the package's, belongs to a service.
        let group = FileStatus(directory)?.inheritedGroup
        // The file has no secret, and the service's user must read it.
        try Installation.create(path, with: yaml, mode: 0o644)
        do {
            try KeyFile.create(KeyRing(active: .now), at: keys, for: group)
        } catch {
            unlink(path)
            throw .disk("\(error)")
        }
        return configuration
    }

    static func createDirectory(_ path: String) throws(FatalReason) {
        do {
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        } catch {
            throw cannotCreate(path, error.systemReason)
        }
    }

    static func cannotCreate(_ path: String, _ reason: String? = nil) -> FatalReason {
        let reason = reason ?? String(cString: strerror(errno))
        return FatalReason.disk(
            "\(path) cannot be created: \(reason). Run this as a user who may write there "
                + "(sudo), or name another directory"
        )
    }
}
