// Warns of a set-up that makes a node unsafe, or hard to reach. It runs at startup, at each reload,
// and for `holdfast doctor`, which makes a finding of every warning. So such warnings belong here.
//
// The metadata `check` is the name by which `doctor --waive` accepts one. The default is `setup`.

import Bytes
import ClusterConfig
import LogStore
import Logging
import NodeStorage
import Sealing
import Transport

struct SetupCheck: Sendable {
    let options: NodeOptions
    let node: NodeConfiguration
    let encryption: Encryption
    private let keys: NodeKeys
    private let isHidden: Bool
    private let directory: String

    init(
        _ options: NodeOptions,
        _ node: NodeConfiguration,
        _ keys: NodeKeys,
        _ encryption: Encryption,
        _ ports: Ports?
    ) {
        (self.options, self.node, self.keys, self.encryption) = (options, node, keys, encryption)
        (isHidden, directory) = (ports?.isHidden == true, options.directory(of: node))
    }

    func run(_ configuration: ClusterConfiguration, _ logger: Logger) {
        checkSettings(configuration, logger)
        keys.warnOfSwap(logger)
        let (files, wanted) = (OpenFiles.process, configuration.limits)
        guard case let clients = files.fit(wanted).clientsMax, clients < wanted.clientsMax else {
            return
        }
        logger.warning(
            """
            fewer clients than configured can connect (limits.clients): raise the limit of open \
            files, such as LimitNOFILE= in a systemd unit
            """,
            metadata: [
                "clients": "\(clients)", "configured": "\(wanted.clientsMax)",
                "open-files": "\(files.limit)",
            ]
        )
    }

    /// The part that `holdfastd --check` can judge, whose process has other limits than the node.
    func checkSettings(_ configuration: ClusterConfiguration, _ logger: Logger) {
        checkStorage(configuration.atRest, logger)
        checkNetwork(configuration, logger)
        encryption.warnOfCertificate(logger)
        Self.check(configuration.gateway, logger)
    }

    /// Warns of the files that were read at startup, and would fail the next one.
    /// `latest` is the configuration as it was last read.
    func checkFiles(
        of running: ClusterConfiguration,
        latest: ClusterConfiguration,
        _ logger: Logger
    ) {
        var problems = [keys.problemOfFile()]
        do {
            if case .file(let path)? = running.transport?.keys { _ = try KeyFile.read(path) }
            // Opening a pipe would wait for a writer.
            if FileStatus(options.path)?.isPipe != true {
                let file = try ClusterConfiguration(path: options.path)
                let own = "nodes[\(node.name)]"
                var fixed = ["cluster-id", "groups", own, own + ".id"]
                if options.data == nil { fixed.append(own + ".data") }
                problems += file.differences(from: running, for: node.name).filter(fixed.contains)
                    .map { "'\($0)' has changed in \(options.path)" }
                warnOfEdits(
                    file.differences(from: latest, for: node.name).filter { !fixed.contains($0) },
                    logger
                )
            }
        } catch {
            problems.append("\(error)")
        }
        if let files = running.transport?.files {
            problems += [files.certificate, files.privateKey].filter { FileStatus($0) == nil }
                .map { "\($0) is missing" }
        }
        guard case let found = problems.compactMap(\.self), !found.isEmpty else { return }
        logger.warning(
            "the node would not start again: put the right file back, before any node restarts",
            metadata: ["reason": "\(found.joined(separator: "; "))"]
        )
    }

    private func warnOfEdits(_ keys: [String], _ logger: Logger) {
        // Other nodes are added and replaced without a reload.
        let edited = keys.filter { !$0.hasPrefix("nodes[") || $0.hasPrefix("nodes[\(node.name)]") }
        guard !edited.isEmpty else { return }
        logger.warning(
            "the configuration file has changed, but was not read again: send SIGHUP",
            metadata: ["settings": "\(edited.joined(separator: ","))", "check": "settings"]
        )
    }

    private func checkStorage(_ atRest: AtRest, _ logger: Logger) {
        if !DataPath.isAbsolute(options.givenDirectory(of: node)) {
            logger.warning(
                """
                the data directory depends on the working directory: set 'data' or --data to the \
                absolute path of this node's data
                """,
                metadata: ["directory": "\(directory)"]
            )
        }
        if DirectoryAccess(directory).isInMemory {
            logger.warning(
                """
                the data directory is in memory, as on a tmpfs: a reboot empties the node, and a \
                power cut the cluster. Move it to a disk
                """,
                metadata: ["directory": "\(directory)"]
            )
        }
        guard atRest.seals else {
            return logger.warning(
                "encryption at rest is off: anybody who gets the disk can read its data",
                metadata: ["check": "encryption"]
            )
        }
        let folder = directory + (directory.utf8.last == UInt8(ascii: "/") ? "" : "/")
        if case .file(let path)? = atRest.source,
            DataPath.resolve(path).utf8.starts(with: folder.utf8)
        {
            logger.warning(
                """
                the keys file is in the data directory: a copy of that directory reveals the \
                sessions. Move the file elsewhere
                """,
                metadata: ["file": "\(path)"]
            )
        }
    }

    private func checkNetwork(_ configuration: ClusterConfiguration, _ logger: Logger) {
        if configuration.transport == nil, !HostName.isLoopback(node.host) {
            logger.warning(
                """
                connections are not encrypted. Once no node will go back to an earlier release, \
                add 'transport: {peers: both, clients: both}' to the configuration of all nodes, \
                then replace 'both' by 'tls'
                """,
                metadata: ["check": "tls"]
            )
        }
        if configuration.replicas != nil,
            let (one, other) = configuration.nodes.zonesThatDifferInCase
        {
            logger.warning(
                "two zones differ only in case, and count as two: correct 'zone', then rebalance",
                metadata: ["zones": "\(one),\(other)"]
            )
        }
        if isHidden {
            logger.warning(
                """
                the host name has only loopback addresses here, so other machines cannot connect: \
                set 'listen' to 0.0.0.0, or correct /etc/hosts
                """,
                metadata: ["host": "\(node.host)"]
            )
        }
        if let other = configuration.nodes.first(where: { HostName.isWildcard($0.host) }) {
            logger.warning(
                """
                'host' is not an address of one machine: nodes and clients on other machines \
                cannot find this node. Set 'host' to the name or address that they use, and \
                'listen' to the present value
                """,
                metadata: ["node": "\(other.name)", "host": "\(other.host)"]
            )
        }
    }

    static func check(_ gateway: Gateway, _ logger: Logger) {
        func warn(_ text: Logger.Message) { logger.warning(text, metadata: ["check": "gateway"]) }
        if gateway.trustedProxies.contains(where: \.isWide) {
            warn(
                """
                gateway.trusted-proxies admits nearly everybody, who can then check sessions \
                without a login, and forge addresses: name only your proxies
                """
            )
        }
        if gateway.mayDuplicateCookie {
            warn(
                """
                if the application's cookie has a Domain or another Path than /, a new id locks \
                the browser out: set gateway.cookie-attributes to those of the application
                """
            )
        }
        if gateway.exposesCookie {
            warn(
                """
                scripts or the network can read new ids: add 'Secure' and 'HttpOnly' to \
                gateway.cookie-attributes
                """
            )
        }
        if gateway.publicURL?.isEncrypted == false {
            warn("tokens cross the network unencrypted: let gateway.public-url begin with https")
        }
    }
}
