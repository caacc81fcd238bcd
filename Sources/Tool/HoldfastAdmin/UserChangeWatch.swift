// Waits until the nodes know a change of the users. The cluster replies once a majority has stored
// the change, but each node checks logins with its own copy of group 0, which may be behind.

import ClusterConfig
package import ClusterStatus

package struct UserChangeWatch {
    /// How long a node that answers may take to apply the change. It usually takes a heartbeat.
    private static let waitMax = Duration.seconds(5)
    private static let interval = Duration.milliseconds(50)

    /// The nodes that accepted this process's login before the change.
    private let hadAccepted: Set<UInt64>
    /// The nodes that have left group 0, but still serve other groups.
    private let halfRemoved: Set<UInt64>
    /// The change is after this index. A leader may report its log with a delay.
    private let committedBefore: UInt64
    /// An index of group 0 that covers the change; `nil` until a leader has reported one.
    private var target: UInt64?
    /// The nodes that are not asked again, because they know the change or are down.
    private(set) var finished: Set<UInt64> = []
    private var reasons: [UInt64: String] = [:]

    package init(before: ClusterStatus) {
        hadAccepted = Set(before.nodes.filter { $0.problem == nil }.map(\.id))
        halfRemoved = Set(before.halfRemoved)
        committedBefore = before.leader(of: 0)?.groups[0].commit ?? 0
    }

    /// Each node that is not known to have the change, with the reason.
    package var unconfirmed: [String] { reasons.sorted { $0.key < $1.key }.map(\.value) }

    /// Polls the nodes until each knows the change or is down, at most for `waitMax`.
    package mutating func wait(for cluster: KnownCluster) async {
        var cluster = cluster
        await poll(for: Self.waitMax, every: Self.interval) {
            await ClusterStatus.fetch(cluster)
        } until: { status in
            record(status)
            cluster.nodes.removeAll { finished.contains($0.number) }
            return cluster.nodes.isEmpty
        }
    }

    /// Records a status of the nodes that are not finished, taken after the change.
    mutating func record(_ status: ClusterStatus) {
        let leader = status.leader(of: 0)?.groups[0]
        if target == nil, let leader, leader.last > committedBefore {
            target = leader.last
            let asked = finished.union(status.nodes.map(\.id))
            for id in leader.members where !asked.contains(id) {
                reasons[id] = "node \(id): not in the configuration"
            }
        }
        for node in status.nodes {
            // A removed node gets no more changes, and serves no keys.
            if leader?.members.contains(node.id) == false && !halfRemoved.contains(node.id)
                || hasChange(node)
            {
                reasons[node.id] = nil
                finished.insert(node.id)
            } else {
                reasons[node.id] =
                    "\(node.name): \(node.problem?.description ?? "has not applied it yet")"
                // A node that answered a moment ago may only be busy.
                if node.problem != nil, !hadAccepted.contains(node.id) { finished.insert(node.id) }
            }
        }
    }

    private func hasChange(_ node: NodeReport) -> Bool {
        if let problem = node.problem {
            // The change has ended this process's own login, or has added the first user.
            return hadAccepted.contains(node.id) && problem.isDenial
        }
        guard let target, let applied = node.groups.first?.applied else { return false }
        return applied >= target
    }
}
