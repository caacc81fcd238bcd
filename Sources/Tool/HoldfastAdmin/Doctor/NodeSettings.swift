// The configuration in force at a node, from its reply to HOLDFAST REPORT, and the values in it
// that weaken a promise, although a node does not warn of them. A test lists the other settings, so
// that each new one is judged.

import NodeBasics

struct NodeSettings {
    struct Risk {
        let key: String
        let check: DoctorCheck
        let risk: String
        let remedy: String
        let isPresent: @Sendable (NodeSettings) -> Bool
    }

    /// The beginnings of the keys that machines may well choose differently.
    private static let localKeys = [
        "nodes[", "reactors", "log-level", "disk.", "at-rest.keys-", "transport.certificate",
        "transport.private-key", "transport.names",
    ]

    /// By the keys of the configuration file; `-` if unset.
    var texts: [String: String]

    /// The settings on which all nodes should agree.
    var shared: [String: String] {
        texts.filter { !Self.localKeys.contains(where: $0.key.hasPrefix) }
    }

    var hasReplicas: Bool { self["replicas"] != nil }

    /// Unset, `clients` allows plain connections only on loopback.
    var requiresTLS: Bool {
        self["transport.peers"] == "tls" && self["transport.clients"] ?? "tls" == "tls"
    }

    func zone(of node: String) -> String? { self["nodes[\(node)].zone"] }

    func port(_ key: String, of node: String) -> Int? { number("nodes[\(node)].\(key)") }

    private subscript(key: String) -> String? { texts[key] == "-" ? nil : texts[key] }

    /// Returns bytes or milliseconds.
    private func number(_ key: String) -> Int? { self[key].flatMap { Int($0) } }

    static let risks = [
        Risk(
            key: "reads",
            check: .reads,
            risk:
                "reads trust the clocks, so a paused or moved machine can accept an ended session",
            remedy: "Set 'reads: quorum'"
        ) { $0["reads"] == "lease" },
        Risk(
            key: "gateway.introspection-cache",
            check: .gateway,
            risk: "a proxy may accept an ended session for over five minutes",
            remedy: "Remove 'gateway.introspection-cache'"
        ) { $0.number("gateway.introspection-cache") ?? 0 > 300_000 },
        Risk(
            key: "timing.parking",
            check: .settings,
            risk:
                "requests do not wait for the end of an election, so the loss of a node fails them",
            remedy: "Set 'timing.parking' to at least twice 'timing.election'"
        ) { $0.number("timing.parking") ?? .max < 2 &* ($0.number("timing.election") ?? 0) },
        Risk(
            key: "timing.election",
            check: .settings,
            risk: "an election can take ten seconds, after which clients and the proxy give up",
            remedy: "Set 'timing.election' below 5s"
        ) { $0.number("timing.election") ?? 0 >= 5_000 },
        Risk(
            key: "disk.ballast",
            check: .settings,
            risk: "there is no ballast, so a full disk leaves no space to clean up",
            remedy: "Remove 'disk.ballast' from the configuration"
        ) { $0.number("disk.ballast") == 0 },
    ]
}
