// Names the settings in which two configurations differ, by their keys in the file.

import Sealing

extension ClusterConfiguration {
    /// Returns the keys of the settings that differ for the node `name`, sorted. Of another node
    /// only the id and the addresses count; one that was added or removed is `nodes[NAME]`.
    package func differences(from old: ClusterConfiguration, for name: String) -> [String] {
        let (before, after) = (old.settings(for: name), settings(for: name))
        // A key that only one has belongs to a section or node that is named as a whole.
        let changed = after.filter { key, value in before[key].map { $0 != value } ?? false }.keys
        let moved = Set(old.nodes.map(\.name)).symmetricDifference(nodes.map(\.name))
        return (Array(changed) + moved.map { "nodes[\($0)]" }).sorted()
    }

    /// The settings as text, for a bug report. A source of keys may be a command with a secret.
    package func shownSettings(for name: String) -> [String: String] {
        func text(_ value: Any) -> String {
            let mirror = Mirror(reflecting: value)
            guard mirror.displayStyle != .optional else {
                return mirror.children.first.map { text($0.value) } ?? "-"
            }
            // Each process orders a set differently.
            if mirror.displayStyle == .set {
                return "\(mirror.children.map { text($0.value) }.sorted())"
            }
            return value is KeySource ? "(set)" : "\(value)"
        }
        var shown = settings(for: name).mapValues { text($0.base) }
        shown["cluster-id"] = nil
        shown["authority-id"] = authority == cluster ? "-" : "(set)"
        shown["reads"] = reads == .quorum ? "quorum" : "lease"
        shown["database-0"] = startsTogether ? "together" : "spread"
        for node in nodes { shown["nodes[\(node.name)].id"] = "\(node.number)" }
        return shown
    }

    /// The value of each setting, by key.
    func settings(for name: String) -> [String: AnyHashable] {
        var values: [String: AnyHashable] = [:]
        func set(_ key: String, _ value: some Hashable) { values[key] = AnyHashable(value) }
        set("cluster-id", cluster)
        set("authority-id", authority == cluster ? nil : authority)
        set("groups", groupCount)
        set("replicas", replicas)
        set("reactors", reactors)
        set("log-level", logLevel)
        set("sentinel-name", sentinelName)
        set("database-0", startsTogether)
        let listed: Set<String>? = if case .listed(let sums) = scripts { sums } else { nil }
        set("scripts", listed == nil ? scripts : nil)
        set("listed-scripts", listed)
        set("skip-commands", skippedCommands)
        set("reads", reads == .quorum)
        if case .lease(let drift) = reads { set("max-clock-drift", drift) }
        set("at-rest.encryption", atRest.seals)
        let isCommand = if case .command? = atRest.source { true } else { false }
        set("at-rest.keys-file", isCommand ? nil : atRest.source)
        set("at-rest.keys-command", isCommand ? atRest.source : nil)
        set("transport", transport != nil)
        if let transport {
            set("transport.peers", transport.peers)
            set("transport.clients", transport.clients)
            set("transport.keys-file", transport.keys)
            set("transport.names", transport.names)
            set("transport.certificate", transport.files?.certificate)
            set("transport.private-key", transport.files?.privateKey)
        }
        set("gateway.cookie", gateway.cookie)
        set("gateway.cookie-attributes", gateway.configuredAttributes)
        set("gateway.rotate", gateway.rotates)
        set("gateway.trusted-proxies", gateway.trustedProxies)
        set("gateway.public-url", gateway.publicURL)
        set("gateway.oauth", gateway.isOAuthStandard ? "standard" : "\(gateway.servesOAuth)")
        set("gateway.bound-cookies", gateway.bindsCookies)
        set("gateway.place-header", gateway.placeHeader)
        set("gateway.introspection-cache", gateway.introspectionCache)
        set("gateway.wait", gateway.wait)
        set("disk.low", space.low)
        set("disk.reserve", space.reserve)
        set("disk.ballast", space.ballast)
        for (key, value) in numbers { set(key, value) }
        for node in nodes {
            let prefix = "nodes[\(node.name)]."
            set(prefix + "id", node.id)
            set(prefix + "host", node.host)
            set(prefix + "cluster-port", node.clusterPort)
            set(prefix + "standalone-port", node.standalonePort)
            set(prefix + "peer-port", node.peerPort)
            set(prefix + "http-port", node.httpPort)
            set(prefix + "sentinel-port", node.sentinelPort)
            set(prefix + "zone", node.zone)
            guard node.name == name else { continue }
            set(prefix + "leads", node.leadsLast ? "last" : nil)
            set(prefix + "listen", node.listen)
            set(prefix + "data", node.dataDirectory)
        }
        return values
    }

    private var numbers: [String: Int] {
        [
            "limits.clients": limits.clientsMax,
            "limits.expire-slack": limits.expireSlack,
            "limits.http-connections": limits.httpConnectionsMax,
            "limits.max-memory": limits.memoryBytesMax,
            "limits.requests-per-client": limits.requestsPerClientMax,
            "limits.value-bytes": limits.valueBytesMax,
            "snapshot.bytes": snapshot.bytes,
            "snapshot.entries": snapshot.entries,
            "snapshot.interval": snapshot.interval,
            "snapshot.trailing": snapshot.trailing,
            "timing.commit": timing.commit,
            "timing.disk-stall": timing.diskStall,
            "timing.disk-stop": timing.diskStop,
            "timing.drain": timing.drain,
            "timing.election": timing.election,
            "timing.handover": timing.handover,
            "timing.heartbeat": timing.heartbeat,
            "timing.parking": timing.parking,
            "timing.tick": timing.tick,
        ]
    }
}
