// Implements `holdfastd --check`: runs the checks of a startup, and changes nothing. It also works
// while the node runs, and for nodes of other machines, whose own files it cannot see.

import Bytes
import ClusterConfig
import Glibc
import LogStore
package import Logging
package import NodeBasics
import NodeStorage
import RaftCore
import Sealing
import Transport

package struct StartCheck {
    private let options: NodeOptions
    private let logger: Logger

    package init(_ options: NodeOptions, logger: Logger) {
        self.options = options
        self.logger = logger
    }

    /// Returns lines about what was checked. Throws the error that a startup would end with.
    package func run() async throws(FatalReason) -> [String] {
        let configuration = try options.load()
        let choice = try options.choice(in: configuration)
        let count = configuration.nodes.count
        var lines = ["\(options.path) is valid: \(count) \(count == 1 ? "node" : "nodes")"]
        switch choice {
        case .one(let node, let reason) where isHere(node, configuration):
            let directory = try options.directory(of: node)
            let user = try becomeOwner(of: directory)
            let found = try await check(node, directory, configuration)
            lines.append("this is \(node.name) (\(reason))\(user): \(found)")
        case .one(let node, _):
            let problem =
                "the host of \(node.name), \(node.host), is not this machine"
            lines.append(try checkForOthers(configuration, problem))
        case .noNode(let problem, _): lines.append(try checkForOthers(configuration, problem))
        case .several(let nodes, let problem):
            // One directory cannot be that of several nodes.
            if options.data != nil { _ = try choice.require() }
            for node in nodes where isHere(node, configuration) {
                let directory = try options.directory(of: node)
                lines.append("\(node.name): \(try await check(node, directory, configuration))")
            }
            lines.append("\(problem), so a start needs --node or HOLDFAST_NODE")
        }
        return lines.map { TerminalText.line($0) }
    }

    /// Whether the node is meant to run on this machine.
    private func isHere(_ node: NodeConfiguration, _ configuration: ClusterConfiguration) -> Bool {
        let machine = Machine.this
        guard machine.has(node.listen ?? node.host) == true else { return false }
        if node.listen == nil || options.data != nil || machine.has(node.host) == true {
            return true
        }
        // Any machine can listen on 0.0.0.0, and `host` may be a translated address.
        return node.dataDirectory.flatMap { FileStatus($0) } != nil
            && !configuration.nodes.contains { machine.has($0.host) == true }
    }

    /// Gives up root's rights if the node runs as another user: root can read every file, so the
    /// check would say nothing. Returns the words for the report.
    private func becomeOwner(of directory: String) throws(FatalReason) -> String {
        guard let owner = DirectoryAccess(directory).rightfulUser, owner.become(owning: directory)
        else { return "" }
        _ = try options.load()
        return ", checked as user \(owner)"
    }

    private func check(
        _ node: NodeConfiguration,
        _ directory: String,
        _ configuration: ClusterConfiguration
    ) async throws(FatalReason) -> String {
        try options.requireTLS(at: node, in: configuration)
        let keys = try NodeKeys.read(configuration.atRest)
        var memory = MemoryWatch()
        memory.check(limit: configuration.limits.inForce.memoryBytesMax, logger)
        let encryption = try Encryption(of: node, in: configuration, atRest: keys.keys.ring, logger)
        let access = DirectoryAccess(directory)
        try access.require()
        // While the ports are held, no node can start and find its directory locked.
        var bound: Ports?
        defer { bound?.close() }
        do throws(FatalReason) {
            bound = try await Ports.bind(node, logger)
        } catch {
            guard access.isInUse else { throw error }
        }
        let ports = bound == nil ? "the node is running" : "the ports are free"
        let setup = SetupCheck(options, node, directory, keys, encryption, bound)
        logger.warnOfSetup { setup.checkSettings(configuration, &$0) }
        let recovery = NodeRecovery(
            configuration: configuration,
            localNode: node,
            first: options.firstStart(of: node),
            keys: keys
        )
        var hasData = false
        do throws(LogStoreError) {
            if recovery.predecessor(in: directory) == nil {
                hasData = try access.hasData(
                    of: NodeIdentity(cluster: configuration.cluster, node: node.id),
                    groupCount: configuration.groupCount,
                    keys: keys.keys
                )
            }
        } catch {
            throw FatalReason(error)
        }
        let defaults = DefaultsCheck(configuration, node, directory)
        if bound == nil {
            try await defaults.checkRunningNode()
        } else {
            try defaults.checkData(keys.keys, isStarting: false) {}
        }
        if !hasData, recovery.first == .bootstrap {
            _ = try recovery.foundingMembers(in: directory)
        }
        // Only the log, which is not read here, shows whether a joiner without snapshots is unused.
        let isUnused = access.snapshotIndexes.values.allSatisfy { $0 == .zero }
        _ = try recovery.skips(in: directory)
            .pending(isUnusedJoiner: recovery.first == .join && isUnused)
        let data =
            if hasData, !access.isUnconfirmed {
                "has its data"
            } else if recovery.first == .join {
                "holds no data, so the node waits to be added"
            } else {
                "holds no data, which is right only for a new cluster (if this node has served "
                    + "before, mount its disk or replace it)"
            }
        return "\(Self.secrets(of: configuration)); \(directory) \(data); \(ports)"
    }

    private static func secrets(of configuration: ClusterConfiguration) -> String {
        if configuration.transport?.files != nil {
            return "the keys and the certificate are usable"
        }
        let hasKeys = configuration.atRest.source != nil || configuration.transport?.keys != nil
        return hasKeys ? "the keys are usable" : "there are no keys"
    }

    /// Checks the keys files, which all nodes share, unless not even their directory is here.
    private func checkForOthers(
        _ configuration: ClusterConfiguration,
        _ problem: String
    ) throws(FatalReason) -> String {
        for node in configuration.nodes { try options.requireTLS(at: node, in: configuration) }
        var unchecked = ["data directories", "ports"]
        if configuration.transport?.files != nil { unchecked.append("certificates") }
        var checked = ""
        for source in [configuration.atRest.source, configuration.transport?.keys] {
            switch source {
            case nil: continue
            case .command: unchecked.append("the keys command")
            case .file(let path):
                let slash = path.utf8.lastIndex(of: UInt8(ascii: "/"))
                let parent = slash.map { String(decoding: path.utf8[...$0], as: UTF8.self) } ?? "."
                guard access(parent, F_OK) == 0 else {
                    unchecked.append("the keys file \(path)")
                    continue
                }
                _ = try NodeKeys.read(AtRest(source: source, seals: true))
                checked += "; \(path) is usable"
            }
        }
        return "\(problem)\(checked); not checked: \(unchecked.joined(separator: ", "))"
    }
}
