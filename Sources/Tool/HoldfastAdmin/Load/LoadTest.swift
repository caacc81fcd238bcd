// Tests a cluster under load: many clients use keys of database 0 or sessions, and send each
// request to the leader of its group. In the session workload, the keys are the subjects.

import ClusterConfig
package import ClusterStatus
import HoldfastWire
import NIOCore
import NIOPosix
import Synchronization
import Transport

/// A node, and the keys that it serves.
final class LoadTarget: Sendable {
    let node: NodeConfiguration
    private let state = Mutex<[[UInt8]]>([])

    init(_ node: NodeConfiguration) { self.node = node }

    var keys: [[UInt8]] {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }
}

package struct LoadTest: Sendable {
    /// Timeout for opening a connection.
    private static let connectTimeout = TimeAmount.seconds(60)
    /// Maximum connection attempts per client. A busy node aborts a handshake that takes too long.
    private static let attempts = 5

    private let plan: LoadPlan
    private let cluster: KnownCluster
    /// Keys by group.
    private let keys: [[[UInt8]]]
    private let targets: [LoadTarget]
    /// The leader of each group when the test begins.
    private let leaders: [UInt64?]

    /// Finds the nodes. Throws if none of them serves any key.
    package init(_ plan: LoadPlan, of cluster: KnownCluster) async throws(ProbeError) {
        self.plan = plan
        self.cluster = cluster
        let status = await ClusterStatus.fetch(cluster)
        let answering = Set(status.nodes.filter { $0.problem == nil }.map(\.id))
        let isTogether = plan.workload == .keys && status.nodes.contains(where: \.isTogether)
        var keys = [[[UInt8]]](repeating: [], count: cluster.groupCount)
        for number in 0..<plan.keyCount {
            let key = Array("bench:\(number)".utf8)
            let slot = isTogether ? 0 : HashSlot.of(key)
            keys[HashSlot.group(of: slot, groupCount: cluster.groupCount)].append(key)
        }
        self.keys = keys
        targets = cluster.nodes.filter { answering.contains($0.number) }.map { node in
            var node = node
            if plan.isStandalone { node.clusterPort = node.standalonePort }
            return LoadTarget(node)
        }
        leaders = keys.indices.map { status.leader(of: $0)?.id }
        assignKeys(leaders)
        guard targets.contains(where: { !$0.keys.isEmpty }) else {
            throw ProbeError(status.notReadyReasons.joined(separator: "; "))
        }
    }

    /// Assigns to each node the keys that it serves.
    private func assignKeys(_ leaders: [UInt64?]) {
        for target in targets {
            target.keys = keys.indices
                .filter { plan.isStandalone || leaders[$0] == target.node.number }
                .flatMap { keys[$0] }
        }
    }

    /// Tracks leader changes during the test. A leader that is too busy to answer keeps its keys.
    private func followLeaders() async {
        var leaders = leaders
        // The sleep throws when the test ends.
        // Nodes do not report changes, so this asks them every second.
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            let status = await ClusterStatus.fetch(cluster)
            let newLeaders = keys.indices.map { status.leader(of: $0)?.id ?? leaders[$0] }
            if newLeaders != leaders { assignKeys(newLeaders) }
            leaders = newLeaders
        }
    }

    /// Connects all clients, writes the initial values, runs the load, and merges the results.
    package func run() async throws(ProbeError) -> LoadResult {
        let leaderTracking = Task { await followLeaders() }
        defer { leaderTracking.cancel() }
        let loops = MultiThreadedEventLoopGroup.singleton
        let start = loops.next().makePromise(of: NIODeadline.self)
        let connectStart = NIODeadline.now()
        let allMilestones = (0..<plan.clients).map { number in
            let loop = loops.next()
            let milestones = LoadConnection.Milestones(
                connected: loop.makePromise(),
                filled: loop.makePromise(),
                start: start.futureResult,
                result: loop.makePromise()
            )
            connect(number, on: loop, milestones)
            return milestones
        }
        do {
            for milestones in allMilestones { try await milestones.connected.futureResult.get() }
            let connectTime = NIODeadline.now() - connectStart
            for milestones in allMilestones { try await milestones.filled.futureResult.get() }
            if plan.workload == .sessions {
                // No validation would log a use before then.
                try await Task.sleep(for: SessionWorkload.touchInterval)
            }
            let loadStart = NIODeadline.now()
            start.succeed(loadStart)
            var result = LoadResult()
            for milestones in allMilestones {
                result.add(try await milestones.result.futureResult.get())
            }
            result.connecting = Duration(connectTime)
            // At a fixed rate, clients that are behind schedule keep sending after the planned end.
            let elapsed = Duration(.now() - loadStart)
            result.running = plan.rate == nil ? min(elapsed, plan.duration) : elapsed
            return result
        } catch {
            start.fail(error)
            throw error as? ProbeError ?? ProbeError("\(error)")
        }
    }

    /// Connects client `number`, with up to `attempts` attempts. Clients are assigned round-robin
    /// to the nodes that serve keys.
    private func connect(
        _ number: Int,
        on loop: any EventLoop,
        _ milestones: LoadConnection.Milestones,
        attempts: Int = Self.attempts
    ) {
        let leading = targets.filter { !$0.keys.isEmpty }
        let targets = leading.isEmpty ? targets : leading
        let targetIndex = number % targets.count
        let target = targets[targetIndex]
        // The clients of a node share the work of writing initial values to its keys.
        let index = number / targets.count
        let clientsOfNode = (plan.clients - targetIndex + targets.count - 1) / targets.count
        let keys = target.keys
        let keysToFill = keys[
            keys.count * index / clientsOfNode..<keys.count * (index + 1) / clientsOfNode
        ]
        let (plan, login) = (plan, cluster.encryption.login)
        let reconnect: (@Sendable () -> Void)? =
            attempts > 1
            ? { @Sendable in connect(number, on: loop, milestones, attempts: attempts - 1) } : nil
        cluster.encryption
            .connect(to: target.node, .clients, on: loop, timeout: Self.connectTimeout) {
                LoadConnection(
                    plan,
                    target,
                    filling: keysToFill,
                    login,
                    seed: number,
                    milestones,
                    reconnect: reconnect
                )
            }
            .whenFailure { error in
                if let reconnect { return reconnect() }
                let error = ProbeError("\(target.node.name): \(error)")
                milestones.connected.fail(error)
                milestones.filled.fail(error)
                milestones.result.fail(error)
            }
    }
}
