// The command line of a node, and the configuration, node and directory that it leads to.

import ClusterConfig
import Glibc
import LogStore
package import Logging
import NodeBasics
import NodeStorage

package struct NodeOptions: Sendable {
    private let file: String?
    private let node: String?
    /// Overrides the configured directory.
    let data: String?
    private let joins: Bool
    /// Overrides the configured level.
    let logLevel: Logger.Level?

    package init(
        config: String?,
        node: String?,
        data: String?,
        joins: Bool,
        logLevel: Logger.Level? = nil
    ) {
        file = config
        self.node = node
        self.data = data
        self.joins = joins
        self.logLevel = logLevel
    }

    var path: String { file ?? ClusterConfiguration.defaultPath }

    /// Reads the configuration file.
    func load() throws(StartError) -> ClusterConfiguration {
        guard data != "" else {
            throw .reason(
                .usage("--data is empty; omit it to use the directory of the configuration")
            )
        }
        do {
            return try ClusterConfiguration(path: path)
        } catch {
            throw .reason(.configuration("\(error)" + adviceForUnreadableFile))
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

    func choice(in configuration: ClusterConfiguration) throws(StartError) -> NodeChoice {
        if let node { return try NodeChoice(named: node, by: "--node", in: configuration) }
        if let name = getenv("HOLDFAST_NODE").map({ String(cString: $0) }), !name.isEmpty {
            return try NodeChoice(named: name, by: "HOLDFAST_NODE", in: configuration)
        }
        return NodeChoice(on: .this, in: configuration)
    }

    /// Returns the node to start, and logs why it is this one.
    func localNode(
        in configuration: ClusterConfiguration,
        _ logger: Logger
    ) throws(StartError) -> NodeConfiguration {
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

    /// The data directory as it was given, which may be relative.
    func givenDirectory(of node: NodeConfiguration) -> String { data ?? node.defaultDirectory }

    func directory(of node: NodeConfiguration) -> String {
        DataPath.resolve(givenDirectory(of: node))
    }
}
