// The values of the configuration that weaken a promise, although a node does not warn of them. A
// test lists the other settings, so that each new one is judged.

struct RiskySetting: Sendable {
    let key: String
    let check: Finding.Check
    let risk: String
    let remedy: String
    /// Gets the key's value, and a node's other settings.
    let isRisky: @Sendable (String, [String: String]) -> Bool

    static let all = [
        RiskySetting(
            key: "reads",
            check: .reads,
            risk:
                "reads trust the clocks, so a paused or moved machine can accept an ended session",
            remedy: "Set 'reads: quorum'"
        ) { value, _ in value == "lease" },
        RiskySetting(
            key: "gateway.introspection-cache",
            check: .gateway,
            risk: "a proxy may accept an ended session for over five minutes",
            remedy: "Set 'gateway.introspection-cache' to 30s"
        ) { value, _ in Int(value) ?? 0 > 300_000 },
        RiskySetting(
            key: "timing.parking",
            check: .settings,
            risk:
                "requests do not wait for the end of an election, so the loss of a node fails them",
            remedy: "Set 'timing.parking' to at least twice 'timing.election'"
        ) { value, all in
            Int(value) ?? .max < 2 &* (all["timing.election"].flatMap { Int($0) } ?? 0)
        },
        RiskySetting(
            key: "timing.election",
            check: .settings,
            risk: "an election can take ten seconds, after which clients and the proxy give up",
            remedy: "Set 'timing.election' below 5s"
        ) { value, _ in Int(value) ?? 0 >= 5_000 },
        RiskySetting(
            key: "disk.ballast",
            check: .settings,
            risk: "there is no ballast, so a full disk leaves no space to clean up",
            remedy: "Remove 'disk.ballast' from the configuration"
        ) { value, _ in value == "0" },
    ]
}
