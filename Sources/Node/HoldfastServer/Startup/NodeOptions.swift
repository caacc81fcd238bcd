// The command line of a node, and the configuration, node and directory that it leads to.

import ClusterConfig
import Glibc
import LogStore
package import Logging
import NodeBasics
import NodeStorage
import Transport

package struct NodeOptions: Sendable {
    private let file: String?
    private let node: String?
    /// Overrides the configured directory.
    let data: String?
    private let joins: Bool
    private let isInsecure: Bool
    /// Overrides the configured level.
    let logLevel: Logger.Level?

    package init(
        config: String?,
        node: String?,
        data: String?,
        joins: Bool,
        isInsecure: Bool = false,
        logLevel: Logger.Level? = nil
    ) {
        file = config
        self.node = node
        self.data = data
        self.joins = joins
        self.isInsecure = isInsecure
        self.logLevel = logLevel
    }

    var path: String { file ?? ClusterConfiguration.defaultPath }

    /// Reads the configuration file.
    func load() throws(FatalReason) -> ClusterConfiguration {
        guard data != "" else {
            throw .usage("--data is empty; omit it to use the directory of the configuration")
        }
        do {
            var configuration = try ClusterConfiguration(path: path)
            configuration.isInsecure = isInsecure
            return configuration
        } catch {
            throw .configuration("\(error)" + adviceForUnreadableFile)
        }
    }

    private var adviceForUnreadableFile: String {
        let path = path
        guard faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) != 0 else { return "" }
        switch errno {
        case ENOENT:
            return ". For a new cluster, run 'holdfast init HOST...'; otherwise copy the file "
                + "from another node, or name it with --config"
        case EACCES:
            return ". Run this as the node's user, or let user \(SystemUser.current) read the file"
        default: return ""
        }
    }

    func choice(in configuration: ClusterConfiguration) throws(FatalReason) -> NodeChoice {
        try NodeChoice(option: node, in: configuration)
    }

    /// Returns the node to start, and logs why it is this one.
    func localNode(
        in configuration: ClusterConfiguration,
        _ logger: Logger
    ) throws(FatalReason) -> NodeConfiguration {
        let (node, reason) = try choice(in: configuration).require()
        logger.notice(
            "starting",
            metadata: ["config": "\(path)", "node": "\(node.name)", "because": "\(reason)"]
        )
        return node
    }

    func level(in configuration: ClusterConfiguration) -> Logger.Level {
        logLevel ?? Logger.Level(rawValue: configuration.logLevel.rawValue) ?? .info
    }

    func firstStart(of node: NodeConfiguration) -> FirstStart {
        joins || node.joins ? .join : .bootstrap
    }

    func directory(of node: NodeConfiguration) throws(FatalReason) -> String {
        do {
            return try node.directory(overriddenBy: data)
        } catch {
            throw data == nil ? .configuration(error.problem) : .usage(error.problem)
        }
    }

    /// Throws if passwords and session ids could cross a network unencrypted.
    func requireTLS(at node: NodeConfiguration, in configuration: ClusterConfiguration)
        throws(FatalReason)
    {
        guard !isInsecure, configuration.allowsPlainText(at: node) else { return }
        throw .configuration(
            "\(node.name) is not only on loopback, and \(path) does not demand TLS: the "
                + "network could read all session ids, and act as a node. Set 'transport: "
                + "{peers: tls, clients: tls}', in a running cluster by the steps in "
                + "docs/operations/certificates.md; or accept that with --insecure"
        )
    }
}
