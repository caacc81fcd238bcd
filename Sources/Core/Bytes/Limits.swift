// Limits that both the configuration and the commands enforce.

package enum ClusterLimits {
    /// Maximum node id. Ids only increase and are never reused, so a mistyped id near the maximum
    /// of the type would prevent adding nodes.
    package static let nodeIDMax = 1_000_000_000
}
