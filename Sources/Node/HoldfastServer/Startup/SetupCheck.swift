// Warns of a set-up that makes a node unsafe, or hard to reach. It runs at startup, at each reload,
// and for `holdfast doctor`, which makes a finding of every warning. So such warnings belong here.

import Bytes
import ClusterConfig
import LogStore
import Logging
import NodeBasics
import NodeStorage
import Sealing
import TextFiles
import Transport

struct SetupCheck: Sendable {
    let options: NodeOptions
    let node: NodeConfiguration
    let encryption: Encryption
    let keys: NodeKeys
    private let isHidden: Bool
    private let directory: String

    init(
        _ options: NodeOptions,
        _ node: NodeConfiguration,
        _ directory: String,
        _ keys: NodeKeys,
        _ encryption: Encryption,
        _ ports: Ports?
    ) {
        (self.options, self.node, self.keys, self.encryption) = (options, node, keys, encryption)
        (isHidden, self.directory) = (ports?.isHidden == true, absolutePath(directory))
    }

    func run(_ configuration: ClusterConfiguration, _ found: inout [SetupWarning]) {
        checkSettings(configuration, &found)
        keys.checkSwap(&found)
        let (files, wanted) = (OpenFiles.process, configuration.limits)
        guard case let clients = files.fit(wanted).clientsMax, clients < wanted.clientsMax else {
            return
        }
        found.warning(
            """
            fewer clients than configured can connect (limits.clients): raise the limit of open \
            files, such as LimitNOFILE= in a systemd unit
            """,
            [
                "clients": "\(clients)", "configured": "\(wanted.clientsMax)",
                "open-files": "\(files.limit)",
            ]
        )
    }

    /// The part that `holdfastd --check` can judge, whose process has other limits than the node.
    func checkSettings(_ configuration: ClusterConfiguration, _ found: inout [SetupWarning]) {
        checkStorage(configuration.atRest, &found)
        checkNetwork(configuration, &found)
        encryption.checkCertificate(&found)
        Self.check(configuration.gateway, &found)
    }

    /// Warns of the files that were read at startup, and would fail the next one.
    /// `latest` is the configuration as it was last read.
    func checkFiles(
        of running: ClusterConfiguration,
        latest: ClusterConfiguration,
        _ found: inout [SetupWarning]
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
                    &found
                )
            }
        } catch {
            problems.append("\(error)")
        }
        if let files = running.transport?.files {
            problems += [files.certificate, files.privateKey].filter { FileStatus($0) == nil }
                .map { "\($0) is missing" }
        }
        guard case let reasons = problems.compactMap(\.self), !reasons.isEmpty else { return }
        found.warning(
            "the node would not start again: put the right file back, before any node restarts",
            mendedBy: .reload,
            ["reason": reasons.joined(separator: "; ")]
        )
    }

    private func warnOfEdits(_ keys: [String], _ found: inout [SetupWarning]) {
        // Other nodes are added and replaced without a reload.
        let edited = keys.filter { !$0.hasPrefix("nodes[") || $0.hasPrefix("nodes[\(node.name)]") }
        guard !edited.isEmpty else { return }
        found.warning(
            "the configuration file has changed, but was not read again: send SIGHUP",
            check: .settings,
            mendedBy: .reload,
            ["settings": edited.joined(separator: ",")]
        )
    }

    private func checkStorage(_ atRest: AtRest, _ found: inout [SetupWarning]) {
        if DirectoryAccess(directory).isInMemory {
            found.warning(
                """
                the data directory is in memory, as on a tmpfs: a reboot empties the node, and a \
                power cut the cluster. Move it to a disk
                """,
                ["directory": directory]
            )
        }
        guard atRest.seals else {
            return found.warning(
                "encryption at rest is off: anybody who gets the disk can read its data",
                check: .encryption
            )
        }
        let folder = directory + (directory.utf8.last == UInt8(ascii: "/") ? "" : "/")
        if case .file(let path)? = atRest.source,
            absolutePath(path).utf8.starts(with: folder.utf8)
        {
            found.warning(
                """
                the keys file is in the data directory: a copy of that directory reveals the \
                sessions. Move the file elsewhere
                """,
                ["file": path]
            )
        }
    }

    private func checkNetwork(_ configuration: ClusterConfiguration, _ found: inout [SetupWarning])
    {
        if configuration.isInsecure {
            found.warning(
                "--insecure lifts the demand for TLS and users: set up both, and start without it",
                check: .tls
            )
        }
        if configuration.replicas != nil,
            let (one, other) = configuration.nodes.zonesThatDifferInCase
        {
            found.warning(
                "two zones differ only in case, and count as two: correct 'zone', then rebalance",
                ["zones": "\(one),\(other)"]
            )
        }
        if isHidden {
            found.warning(
                """
                the host name has only loopback addresses here, so other machines cannot connect: \
                set 'listen' to 0.0.0.0, or correct /etc/hosts
                """,
                ["host": node.host]
            )
        }
        if let other = configuration.nodes.first(where: { HostName.isWildcard($0.host) }) {
            found.warning(
                """
                'host' is not an address of one machine: nodes and clients on other machines \
                cannot find this node. Set 'host' to the name or address that they use, and \
                'listen' to the present value
                """,
                ["node": other.name, "host": other.host]
            )
        }
    }

    static func check(_ gateway: Gateway, _ found: inout [SetupWarning]) {
        func warn(_ text: String) { found.warning(text, check: .gateway, mendedBy: .reload) }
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

extension Logger {
    /// Logs the warnings that `check` finds.
    func warnOfSetup(_ check: (inout [SetupWarning]) -> Void) {
        var found: [SetupWarning] = []
        check(&found)
        for each in found {
            warning("\(each.message)", metadata: each.fields.mapValues { "\($0)" })
        }
    }
}

extension SetupWarning {
    /// The details, and the name by which `doctor --waive` accepts the warning, if it has its own.
    var fields: [String: String] {
        check == .setup ? details : details.merging(["check": check.rawValue]) { $1 }
    }
}
