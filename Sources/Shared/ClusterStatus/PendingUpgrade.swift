// Derives from the nodes' reports whether the cluster's level is below that of its newest release,
// and when that ends. Users read "format" for this level.

package struct PendingUpgrade: Equatable, Sendable, CustomStringConvertible {
    package enum State: Equatable, Sendable {
        /// The level rises by itself. This is no fault.
        case rises(inSeconds: Int)
        /// The operator keeps the way back open.
        case held
        /// A node runs the previous release, or its release is unknown.
        case waiting
    }

    package let level: Int
    package let target: Int
    package let state: State

    /// The time until the level rises by itself; `nil` if it does not.
    package var seconds: Int? { if case .rises(let seconds) = state { seconds } else { nil } }

    package var description: String {
        switch state {
        case .rises(let seconds):
            let minutes = max(0, seconds) / 60
            let time = minutes < 60 ? "\(minutes) min" : "\(minutes / 60) h \(minutes % 60) min"
            return "the cluster's format rises from \(level) to \(target) by itself in \(time); "
                + "'holdfast upgrade hold' keeps the way back open"
        case .held:
            return "the cluster's format is held at \(level), so what needs \(target) is off: "
                + "'holdfast upgrade finalize' raises it"
        case .waiting:
            return "the cluster's format is \(level), so what needs \(target) is off: "
                + "see 'holdfast upgrade status'"
        }
    }
}

extension ClusterStatus {
    package var pendingUpgrade: PendingUpgrade? {
        // A node that awaits its users is still replaying group 0, and so its earlier levels.
        let current = nodes.filter { !$0.isAwaitingUsers }
        guard hasAllLeaders, outdatedNodes.isEmpty, let level = current.map(\.levels.active).max(),
            let target = current.map(\.levels.supported).max(), level < target
        else { return nil }
        // All nodes must consent.
        let seconds = current.compactMap(\.upgradeInSeconds).max()
        let state: PendingUpgrade.State =
            current.contains(where: \.isUpgradeHeld)
            ? .held : seconds.map { .rises(inSeconds: $0) } ?? .waiting
        return PendingUpgrade(level: level, target: target, state: state)
    }

    /// Names each node that is too old for this release, with the remedy.
    package var outdatedNodes: [String] {
        let unasked = Set(nodes.flatMap(\.outdatedPeers)).subtracting(nodes.map(\.id))
        let names = nodes.filter(\.isOutdated).map(\.name) + unasked.sorted().map { "node \($0)" }
        return names.isEmpty ? [] : ["\(names.joined(separator: ", ")): \(ProbeError.outdated)"]
    }
}
