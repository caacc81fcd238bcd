// Reads a cluster's configuration from YAML. Values and their combinations are checked here, before
// anything starts. Files, hosts and ports that the configuration names are checked when used.

import Bytes
import NodeBasics
import RaftCore
import Routing
import Sealing
import TextFiles

extension ClusterConfiguration {
    package init(path: String) throws(ConfigurationError) {
        try self.init(yaml: Self.read(path), file: path)
    }

    package static func read(_ path: String) throws(ConfigurationError) -> String {
        do {
            return try FileText.read(path, bytesMax: fileBytesMax).trimmedLines
                .joined(separator: "\n")
        } catch {
            throw ConfigurationError(file: path, problem: "cannot be read: \(error.reason)")
        }
    }

    /// Maximum file size. A cluster of 32 nodes takes less than 16 KiB. A wrong file, such as a
    /// log, is rejected early.
    private static let fileBytesMax = 1024 * 1024

    /// Parses the text of a configuration file; `file` is its name, for messages.
    package init(yaml: String, file: String) throws(ConfigurationError) {
        var root = try YAMLMapping(YAMLNode(parsing: yaml, file: file), file: file, path: "")
        guard let id = try Self.clusterID("cluster-id", in: &root) else {
            throw root.missing("cluster-id")
        }
        (cluster, authority) = (id, try Self.clusterID("authority-id", in: &root) ?? id)
        let groups = try root.number("groups", in: 1...1_024)
        groupCount = groups ?? 12
        replicas = try root.number("replicas", in: 3...5)
        guard replicas != 4 else { throw root.error("replicas", "must be 3 or 5") }
        guard replicas == nil || groups != nil else {
            throw root.error(
                "replicas",
                "needs 'groups'. An existing cluster keeps its number (12 by default). For a new "
                    + "one, choose four for each node that it may ever have"
            )
        }
        reactors = try root.number("reactors", in: 1...256)
        timing = try Self.timing(&root)
        limits = try Self.limits(&root)
        reads = try Self.reads(&root)
        snapshot = try Self.snapshot(&root)
        space = try Self.space(&root)
        atRest = try Self.atRest(&root)
        transport = try Self.transport(&root, atRest)
        gateway = try Self.gateway(&root, timing)
        nodes = try Self.nodes(&root, arePlaced: replicas != nil)
        logLevel = try root.choice("log-level") ?? logLevel
        sentinelName = try root.word("sentinel-name") ?? sentinelName
        isTogetherWanted = try root.choice("database-0", of: ["together", "spread"])
            .map { $0 == "together" }
        scripts = try Self.scripts(&root)
        skippedCommands = try Self.skippedCommands(&root, groupCount: groupCount)
        do {
            _ = try plannerWithZonesAsSpelled(for: nodes)
        } catch {
            throw root.error("replicas", "cannot be placed: \(error)")
        }
        try root.finish()
    }

    private static func scripts(_ root: inout YAMLMapping) throws(ConfigurationError) -> ScriptRule
    {
        let rule = try root.choice("scripts", of: ["on", "listed", "off"]) ?? "on"
        let sums = try root.texts("listed-scripts", example: "[SHA1, SHA1]")
        if let wrong = sums?.first(where: { $0.utf8.count != 40 || !$0.allSatisfy(\.isHexDigit) }) {
            throw root.error(
                "listed-scripts",
                "must be SHA-1 sums of 40 hexadecimal digits, not '\(wrong)'"
            )
        }
        switch (rule, sums) {
        case ("on", nil): return .on
        case ("off", _): return .off
        case ("listed", let sums?): return .listed(Set(sums.map { $0.lowercased() }))
        case ("listed", nil):
            throw root.error("scripts", "needs 'listed-scripts', the SHA-1 sums that may run")
        default: throw root.error("listed-scripts", "can only be used with 'scripts: listed'")
        }
    }

    private static func skippedCommands(
        _ root: inout YAMLMapping,
        groupCount: Int
    ) throws(ConfigurationError) -> [SkippedCommand] {
        let texts = try root.texts("skip-commands", example: "[SKIP, SKIP]", canBeEmpty: true)
        var skips: [SkippedCommand] = []
        for text in texts ?? [] {
            guard let skip = SkippedCommand(text), skip.group.rawValue < groupCount,
                !skips.contains(where: { $0.check == skip.check })
            else {
                throw root.error(
                    "skip-commands",
                    "must be values of 'skip' from a node's log, each once, not '\(text)'"
                )
            }
            skips.append(skip)
        }
        return skips
    }

    /// Reads a cluster's id from `key`, or from the file that `key-file` names: 32 hexadecimal
    /// digits with optional hyphens, such as a UUID.
    private static func clusterID(_ key: String, in root: inout YAMLMapping)
        throws(ConfigurationError) -> ClusterID?
    {
        var (key, text) = (key, try root.text(key))
        if let name = try root.path(key + "-file") {
            guard text == nil else { throw root.error(key, "cannot be used with '\(key)-file'") }
            key += "-file"
            do {
                text = try FileText.read(name, bytesMax: 256).filter { !$0.isWhitespace }
            } catch {
                throw root.error(key, "names \(name), which cannot be read: \(error.reason)")
            }
        }
        guard let text else { return nil }
        let digits = text.filter { $0 != "-" }
        guard digits.allSatisfy(\.isHexDigit), let id = ClusterID(text: digits) else {
            let verb = key.hasSuffix("-file") ? "name a file with" : "be"
            throw root.error(key, "must \(verb) 32 hexadecimal digits (hyphens allowed)")
        }
        return id
    }

    private static func timing(_ root: inout YAMLMapping) throws(ConfigurationError) -> Timing {
        var timing = Timing()
        guard var section = try root.mapping("timing") else { return timing }
        timing.tick = try section.duration("tick", in: 5...1_000) ?? timing.tick
        timing.heartbeat = try section.duration("heartbeat", in: 5...10_000) ?? timing.heartbeat
        timing.election = try section.duration("election", in: 20...60_000) ?? timing.election
        timing.parking = try section.duration("parking", in: 0...60_000) ?? timing.parking
        timing.commit = try section.duration("commit", in: 100...600_000) ?? timing.commit
        timing.drain = try section.duration("drain", in: 0...600_000) ?? timing.drain
        timing.handover = try section.duration("handover", in: 0...60_000) ?? timing.handover
        timing.diskStall =
            try section.duration("disk-stall", in: 100...600_000) ?? timing.diskStall
        timing.diskStop =
            try section.duration("disk-stop", in: 200...3_600_000)
            ?? max(timing.diskStop, 2 * timing.diskStall)
        try section.finish()
        guard timing.diskStop > timing.diskStall else {
            throw section.error("disk-stop", "must be longer than 'timing.disk-stall'")
        }
        guard timing.heartbeat >= timing.tick else {
            throw section.error("heartbeat", "must not be shorter than 'timing.tick'")
        }
        guard timing.election >= 3 * timing.heartbeat else {
            throw section.error("election", "must be at least three times 'timing.heartbeat'")
        }
        return timing
    }

    private static func limits(_ root: inout YAMLMapping) throws(ConfigurationError) -> ServerLimits
    {
        var limits = ServerLimits()
        guard var section = try root.mapping("limits") else { return limits }
        limits.valueBytesMax =
            try section.size("value-bytes", in: 1_024...4 * 1024 * 1024) ?? limits.valueBytesMax
        limits.clientsMax = try section.number("clients", in: 1...1_000_000) ?? limits.clientsMax
        limits.httpConnectionsMax =
            try section.number("http-connections", in: 1...1_000_000) ?? limits.httpConnectionsMax
        limits.requestsPerClientMax =
            try section.number("requests-per-client", in: 1...65_536) ?? limits.requestsPerClientMax
        let memoryMax = 1 << 50
        limits.memoryBytesMax =
            try section.size("max-memory", in: 1024 * 1024...memoryMax) ?? limits.memoryBytesMax
        limits.expireSlack = try section.duration("expire-slack", in: 0...3_600_000) ?? 0
        try section.finish()
        return limits
    }

    private static func reads(_ root: inout YAMLMapping) throws(ConfigurationError) -> Reads {
        let isLease = try root.choice("reads", of: ["quorum", "lease"]) == "lease"
        let drift = try root.permille("max-clock-drift", in: 1...200)
        guard isLease || drift == nil else {
            throw root.error("max-clock-drift", "can only be used with 'reads: lease'")
        }
        // Linux lets a time service change a clock's speed by at most 10.05 % (adjtimex), and
        // chrony uses up to 8.3 %. The rest of the 11 % default allows for hardware drift.
        return isLease ? .lease(maxClockDriftPermille: drift ?? 110) : .quorum
    }

    private static func snapshot(
        _ root: inout YAMLMapping
    ) throws(ConfigurationError) -> SnapshotSettings {
        var snapshot = SnapshotSettings()
        guard var section = try root.mapping("snapshot") else { return snapshot }
        snapshot.entries =
            try section.number("entries", in: 10...1_000_000_000) ?? snapshot.entries
        snapshot.bytes =
            try section.size("bytes", in: 1_024...4 * 1024 * 1024 * 1024) ?? snapshot.bytes
        snapshot.trailing =
            try section.number("trailing", in: 0...1_000_000) ?? snapshot.trailing
        snapshot.interval =
            try section.duration("interval", in: 1_000...30 * 86_400_000) ?? snapshot.interval
        try section.finish()
        return snapshot
    }

    /// Reads the free-space thresholds in the `disk` section.
    private static func space(
        _ root: inout YAMLMapping
    ) throws(ConfigurationError) -> FreeSpaceThresholds {
        let mebibyte = 1024 * 1024
        // Enough for the log and a snapshot of a small group.
        var low = 256 * mebibyte
        // Enough for the largest write (20 MiB) or the largest checkpoint (16 MiB). Both rarely
        // reach their maximum at once.
        var reserve = 32 * mebibyte
        // The size to which SQLite truncates its write-ahead log.
        var ballast = 64 * mebibyte
        if var section = try root.mapping("disk") {
            let sizes = 64 * 1024...1024 * 1024 * mebibyte
            low = try section.size("low", in: mebibyte...sizes.upperBound) ?? low
            reserve = try section.size("reserve", in: sizes) ?? min(reserve, low / 2)
            ballast = try section.size("ballast", in: sizes, allowsZero: true) ?? ballast
            try section.finish()
            guard reserve < low else {
                throw section.error("reserve", "must be less than 'disk.low'")
            }
        }
        return FreeSpaceThresholds(
            low: UInt64(low),
            reserve: UInt64(reserve),
            ballast: UInt64(ballast)
        )
    }

    private static func atRest(_ root: inout YAMLMapping) throws(ConfigurationError) -> AtRest {
        guard var section = try root.mapping("at-rest") else {
            throw root.missing("at-rest", "is missing. \(encryptionHint)")
        }
        let seals = try section.flag("encryption") ?? true
        let file = try section.path("keys-file")
        let command = try section.texts("keys-command", example: "[program, argument]")
        try section.finish()
        guard file == nil || command == nil else {
            throw section.error("keys-command", "cannot be combined with 'at-rest.keys-file'")
        }
        let source = file.map(KeySource.file) ?? command.map(KeySource.command)
        guard source != nil || !seals else {
            throw root.error("at-rest", "names no keys. \(encryptionHint)")
        }
        return AtRest(source: source, seals: seals)
    }

    private static func transport(
        _ root: inout YAMLMapping,
        _ atRest: AtRest
    ) throws(ConfigurationError) -> Transport? {
        // `transport: {}` means TLS and no section means none, so null could mean either.
        guard !root.isNull("transport") else {
            throw root.error(
                "transport",
                "has no value: write 'transport: {peers: tls}', or remove it on loopback"
            )
        }
        guard var section = try root.mapping("transport") else { return nil }
        var transport = Transport()
        transport.peers = try section.choice("peers") ?? transport.peers
        transport.clients = try section.choice("clients")
        transport.keys = try section.path("keys-file").map(KeySource.file)
        let certificate = try section.path("certificate")
        let privateKey = try section.path("private-key")
        transport.names = try certificateNames(&section)
        try section.finish()
        switch (certificate, privateKey) {
        case (let certificate?, let key?):
            transport.files = Transport.Files(certificate: certificate, privateKey: key)
        case (nil, nil): break
        case (_?, nil): throw section.error("certificate", "needs 'transport.private-key'")
        case (nil, _?): throw section.error("private-key", "needs 'transport.certificate'")
        }
        guard transport.files == nil || transport.names.isEmpty else {
            throw section.error(
                "names",
                "cannot be combined with 'transport.certificate': put the names in that certificate"
            )
        }
        let isPlain = transport.peers == .plain && transport.clients == .plain
        guard isPlain || transport.keys != nil || atRest.source != nil else {
            throw root.error(
                "transport",
                "needs keys, and 'at-rest' has none: create them with 'holdfast keys new FILE', "
                    + "copy the file to all nodes, and set it as 'keys-file' under 'transport'"
            )
        }
        return transport
    }

    private static func certificateNames(
        _ section: inout YAMLMapping
    ) throws(ConfigurationError) -> [String] {
        let texts = try section.texts("names", example: "[lb.example.com]", canBeEmpty: true) ?? []
        guard texts.count <= Transport.namesMax else {
            throw section.error("names", "must have at most \(Transport.namesMax) items")
        }
        do throws(InvalidValue) {
            return try texts.map(HostName.parseForCertificate)
        } catch {
            throw section.error("names", error.problem)
        }
    }

    private static func gateway(_ root: inout YAMLMapping, _ timing: Timing)
        throws(ConfigurationError) -> Gateway
    {
        var gateway = Gateway()
        // A follower campaigns after up to two election times, and the first vote may be split.
        gateway.wait = min(max(gateway.wait, 4 * timing.election), Gateway.waits.upperBound)
        guard var section = try root.mapping("gateway") else { return gateway }
        if let cookie = try section.text("cookie") {
            guard isToken(cookie) else {
                throw section.error("cookie", "must be a valid cookie name")
            }
            gateway.cookie = cookie
        }
        let proxies = try section.texts("trusted-proxies", example: "[10.0.0.5]", canBeEmpty: true)
        for text in proxies ?? [] {
            guard let range = NetworkRange(text) else {
                throw section.error(
                    "trusted-proxies",
                    "must be addresses such as 10.0.0.5 or 10.0.0.0/8, not '\(text)'"
                )
            }
            gateway.trustedProxies.append(range)
        }
        gateway.rotates = try section.flag("rotate") ?? false
        if let name = try section.text("place-header") {
            guard isToken(name) else {
                throw section.error("place-header", "must be a header's name, such as X-Place")
            }
            gateway.placeHeader = name.lowercased()
        }
        try gateway.readPublicRoutes(&section)
        // `exp` is rounded down to whole seconds, and must not be in the past.
        gateway.introspectionCache =
            try section.duration(
                "introspection-cache",
                in: 2_000...86_400_000
            ) ?? gateway.introspectionCache
        if let attributes = try section.text("cookie-attributes") {
            gateway.configuredAttributes = attributes
            if let problem = gateway.attributesProblem {
                throw section.error("cookie-attributes", problem)
            }
        }
        if let wait = try section.duration("wait", in: Gateway.waits) {
            (gateway.wait, gateway.envoyWait) = (wait, wait)
        }
        try section.finish()
        return gateway
    }

    /// Returns whether the text is a token by RFC 9110, section 5.6.2.
    private static func isToken(_ text: String) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy { byte in
                (0x21...0x7e).contains(byte) && !"\"(),/:;<=>?@[\\]{}".utf8.contains(byte)
            }
    }

    private static let encryptionHint =
        "Set 'keys-file' under 'at-rest' to the cluster's keys file: no other keys can read the "
        + "data that was encrypted with them. Only for a cluster that never held data, "
        + "'holdfast keys new FILE' creates a keys file, or 'encryption: off' leaves the sessions "
        + "readable to everyone who gets a disk"

    private static func nodes(
        _ root: inout YAMLMapping,
        arePlaced: Bool
    ) throws(ConfigurationError) -> [NodeConfiguration] {
        var nodes: [NodeConfiguration] = []
        var ownerByAddress: [String: String] = [:]
        let items = try root.list("nodes")
        guard !items.isEmpty else {
            throw root.missing("nodes", "must be a list with an item for each node")
        }
        guard items.count <= (arePlaced ? 32 : 7) else {
            throw root.error("nodes", "must have at most 7 items, or 32 with 'replicas'")
        }
        for var item in items {
            let node = try node(&item)
            guard !nodes.contains(where: { $0.id == node.id }) else {
                throw item.error("id", "\(node.id.rawValue) is used by two nodes")
            }
            guard !nodes.contains(where: { $0.name == node.name }) else {
                throw item.error("name", "'\(node.name)' is used by two nodes")
            }
            var ports = [
                ("cluster-port", node.clusterPort), ("standalone-port", node.standalonePort),
                ("peer-port", node.peerPort),
            ]
            if let port = node.httpPort { ports.append(("http-port", port)) }
            if let port = node.sentinelPort { ports.append(("sentinel-port", port)) }
            for (key, port) in ports {
                let address = "\(node.host):\(port)"
                if let other = ownerByAddress.updateValue("\(node.name) \(key)", forKey: address) {
                    throw item.error(key, "\(address) is also \(other)")
                }
            }
            nodes.append(node)
        }
        return nodes.sorted { $0.id < $1.id }
    }

    private static func node(
        _ item: inout YAMLMapping
    ) throws(ConfigurationError) -> NodeConfiguration {
        let ports = 1...65_535
        var node = NodeConfiguration(
            name: try item.requiredWord("name"),
            id: NodeID(
                UInt64(try item.requiredNumber("id", in: 1...ClusterLimits.nodeIDMax))
            ),
            host: try item.requiredHost("host"),
            listen: try item.host("listen"),
            clusterPort: try item.requiredNumber("cluster-port", in: ports),
            standalonePort: try item.requiredNumber("standalone-port", in: ports),
            peerPort: try item.requiredNumber("peer-port", in: ports),
            httpPort: try item.number("http-port", in: ports),
            dataDirectory: try item.text("data")
        )
        node.sentinelPort = try item.number("sentinel-port", in: ports)
        node.zone = try item.word("zone")
        node.leadsLast = try item.choice("leads", of: ["normally", "last"]) == "last"
        node.joins = try item.flag("join") ?? false
        try item.finish()
        return node
    }
}
