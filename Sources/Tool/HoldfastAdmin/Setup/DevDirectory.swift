// Prepares the directory of `holdfast dev`: a configuration, keys, and for each node a data
// directory and a log. A directory that an earlier run has left is used as it is.

package import ArgumentParser
package import ClusterConfig
import FoundationEssentials
import Glibc
package import NodeBasics
import Transport

package final class DevDirectory {
    /// The choices of the command line; `nil` for the default, or for what the directory has.
    package struct Options: ParsableArguments {
        @Option(help: "The number of nodes: 1, 3 or 5 (default: 3).")
        var nodes: Int?

        @Option(
            help: """
                The first node's cluster port; 0 for any free ports (default: \
                \(NewCluster.defaultPort)). Its standalone, peer, HTTP and Sentinel ports are 100, \
                200, 300 and 400 higher, and each further node's ports one higher.
                """
        )
        package var port: Int?

        @Option(
            help: """
                The address to listen on (default: 127.0.0.1). Beyond loopback, it needs --insecure.
                """
        )
        var host: String?

        @Flag(help: "Serve everyone who reaches the ports, without TLS, as in a container.")
        package var insecure = false

        @Option(
            name: .customLong("set"),
            help: "A line of the configuration, such as 'groups: 2'. Can be repeated."
        )
        var settings: [String] = []

        package init() {}

        package func validate() throws {
            guard [1, 3, 5].contains(nodes ?? 3) else {
                throw ValidationError("--nodes must be 1, 3 or 5")
            }
            guard (0...65_000).contains(port ?? 0) else {
                throw ValidationError("--port must be from 0 to 65000")
            }
        }
    }

    /// Not the name that `holdfast init` uses, so that no real cluster's directory is taken.
    private static let configurationName = "dev.yaml"
    /// Linux takes the ports of outgoing connections from 32,768 on.
    private static let anyPorts = 24_000..<32_000

    package let path: String
    package let configuration: ClusterConfiguration
    package let isTemporary: Bool
    package var configurationPath: String { "\(path)/\(Self.configurationName)" }

    package func log(of node: NodeConfiguration) -> String { "\(path)/\(node.name).log" }
    func data(of node: NodeConfiguration) -> String { "\(path)/\(node.name)" }

    /// Opens or creates the absolute path `kept`, or else a temporary directory. It stays locked
    /// until the process ends.
    package init(_ kept: String?, _ options: Options) throws(FatalReason) {
        isTemporary = kept == nil
        if let kept, access("\(kept)/\(Self.configurationName)", F_OK) == 0 {
            path = kept
            try Self.lock(kept)
            configuration = try Self.read("\(kept)/\(Self.configurationName)", options)
            return
        }
        let cluster = try Self.newCluster(options)
        let path = if let kept { kept } else { try Self.createTemporary() }
        self.path = path
        do {
            configuration = try cluster.write(to: path, as: Self.configurationName)
        } catch {
            if kept == nil { rmdir(path) }
            throw error
        }
        try Self.lock(path)
    }

    /// Removes the directory if it is temporary. No node may run.
    package func removeIfTemporary() throws(FatalReason) {
        guard isTemporary else { return }
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            throw .disk("\(path) cannot be removed: \(error.systemReason)")
        }
    }

    private static func newCluster(_ options: Options) throws(FatalReason) -> NewCluster {
        let host: String
        do {
            host = try HostName.parse(options.host ?? "127.0.0.1")
        } catch {
            throw .usage("--host \(error.problem)")
        }
        guard HostName.isLoopback(host) || options.insecure else {
            throw .usage(
                "at --host \(host), everyone who reaches the ports could read and end all "
                    + "sessions: accept that with --insecure, or use 'holdfast init'"
            )
        }
        let count = options.nodes ?? 3
        let ports = { (first: Int) in
            (0..<5).flatMap { kind in
                (0..<count).map { first + kind * NewCluster.portDistance + $0 }
            }
        }
        var port = options.port ?? NewCluster.defaultPort
        if port == 0 {
            let candidates = (0..<100).map { _ in Int.random(in: anyPorts) }
            port = candidates.first { !ports($0).contains(where: Ports.isInUse) } ?? candidates[0]
        }
        try requireFree(ports(port), advice: "pass --port N, or --port 0 for any free ports")
        var lines = [
            "# For nodes that share a developer's machine, and stop together.", "reactors: 1",
            "timing: {handover: 300ms}", "disk: {low: 32MiB, ballast: 0}",
        ]
        // Beyond loopback, `transport` would demand TLS of the clients.
        if HostName.isLoopback(host) { lines.append("transport: {peers: tls}") }
        lines.removeAll { line in
            options.settings.contains { $0.hasPrefix(line.prefix { $0 != " " }) }
        }
        let settings = (lines + options.settings).joined(separator: "\n")
        let hosts = Array(repeating: host, count: count)
        return NewCluster(
            settings: settings,
            hosts: hosts,
            port: port,
            data: nil,
            hasSentinel: true
        )
    }

    private static func read(_ path: String, _ options: Options) throws(FatalReason)
        -> ClusterConfiguration
    {
        let configuration: ClusterConfiguration
        do {
            configuration = try ClusterConfiguration(path: path)
        } catch {
            throw .configuration("\(error)")
        }
        let text = (try? ClusterConfiguration.read(path)) ?? ""
        if let new = options.settings.first(where: { !text.contains("\n\($0)\n") }) {
            throw .usage("\(path) was created without '\(new)': edit it, or name another directory")
        }
        let nodes = configuration.nodes
        let choices = [
            ("--nodes", options.nodes.map(String.init), "\(nodes.count)"),
            ("--host", options.host.map { (try? HostName.parse($0)) ?? $0 }, nodes[0].host),
            (
                "--port", options.port == 0 ? nil : options.port.map(String.init),
                "\(nodes[0].clusterPort)"
            ),
        ]
        for case (let flag, let wanted?, let stored) in choices where wanted != stored {
            throw FatalReason.usage(
                "\(path) was created with \(flag) \(stored): omit \(flag), or name another "
                    + "directory"
            )
        }
        try requireFree(
            nodes.flatMap { [$0.clusterPort, $0.standalonePort, $0.peerPort] }
                + nodes.compactMap(\.httpPort) + nodes.compactMap(\.sentinelPort),
            advice: "change the port in \(path)"
        )
        return configuration
    }

    private static func requireFree(_ ports: [Int], advice: String) throws(FatalReason) {
        guard let port = ports.first(where: Ports.isInUse) else { return }
        throw .unavailable("port \(port) is in use: stop the program that uses it, or \(advice)")
    }

    private static func createTemporary() throws(FatalReason) -> String {
        let variable = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let parent = variable.hasPrefix("/") ? variable : "/tmp"
        var template = Array("\(parent)/holdfast-dev-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            let reason = String(cString: strerror(errno))
            throw .disk("no directory can be created in \(parent): \(reason). Pass --data DIR")
        }
        return String(
            decoding: template.dropLast().map(UInt8.init(truncatingIfNeeded:)),
            as: UTF8.self
        )
    }

    private static func lock(_ path: String) throws(FatalReason) {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        // Other failures are left to the nodes, which lock their own directories.
        guard flock(directory, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK else { return }
        throw .refused("another 'holdfast dev' uses \(path): stop it, or name another directory")
    }
}
