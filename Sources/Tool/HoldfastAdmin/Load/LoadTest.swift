// Tests a cluster under load: many clients use keys of database 0 or sessions, and send each
// request to the leader of its group. In the session workload, the keys are the subjects.

import ClusterConfig
package import ClusterStatus
import HoldfastWire
import NIOCore
import Synchronization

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
    /// Timeout for opening a connection, and for its first reply.
    private static let connectTimeout = Duration.seconds(60)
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
        for number in 0..<plan.keys {
            let key = Array("bench:\(number)".utf8)
            let slot = isTogether ? 0 : HashSlot.of(key)
            keys[HashSlot.group(of: slot, groupCount: cluster.groupCount)].append(key)
        }
        self.keys = keys
        targets = cluster.nodes.filter { answering.contains($0.number) }.map { node in
            var node = node
            if plan.standalone { node.clusterPort = node.standalonePort }
            return LoadTarget(node)
        }
        leaders = keys.indices.map { status.leader(of: $0)?.id }
        assignKeys(leaders)
        guard targets.contains(where: { !$0.keys.isEmpty }) else {
            throw ProbeError(status.notReadyReasons.joined(separator: "; "))
        }
    }

    private func assignKeys(_ leaders: [UInt64?]) {
        for target in targets {
            target.keys = keys.indices
                .filter { plan.standalone || leaders[$0] == target.node.number }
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
        let connectStart = NIODeadline.now()
        do {
            let clients = try await withThrowingTaskGroup { tasks in
                for number in 0..<plan.clients { tasks.addTask { try await prepare(number) } }
                return try await tasks.reduce(into: []) { $0.append($1) }
            }
            if plan.workload == .sessions {
                // No validation would log a use before then.
                try await Task.sleep(for: SessionWorkload.touchInterval)
            }
            let start = NIODeadline.now()
            let runs = clients.map { client, _ in
                client.eventLoop.flatSubmit { client.value.run(from: start) }
            }
            var result = LoadResult()
            for run in runs { result.add(try await run.get()) }
            result.connecting = Duration((clients.map(\.1).max() ?? connectStart) - connectStart)
            // At a fixed rate, clients that are behind schedule keep sending after the planned end.
            let elapsed = Duration(.now() - start)
            result.running = plan.rate == nil ? min(elapsed, plan.duration) : elapsed
            return result
        } catch {
            throw error as? ProbeError ?? ProbeError("\(error)")
        }
    }

    /// Connects client `number`, and writes its initial values. Returns the client, and the time of
    /// its first reply. Clients are assigned round-robin to the nodes that serve keys.
    private func prepare(_ number: Int, attempts: Int = Self.attempts) async throws -> (
        NIOLoopBound<LoadClient>, NIODeadline
    ) {
        let leading = targets.filter { !$0.keys.isEmpty }
        let targets = leading.isEmpty ? targets : leading
        let (index, targetIndex) = number.quotientAndRemainder(dividingBy: targets.count)
        let target = targets[targetIndex]
        // The clients of a node share the work of writing initial values to its keys.
        let sharers = (plan.clients - targetIndex + targets.count - 1) / targets.count
        let keys = target.keys
        let share = keys[keys.count * index / sharers..<keys.count * (index + 1) / sharers]
        let connection = RESPConnection(
            to: target.node,
            using: cluster.encryption,
            timeout: Self.connectTimeout,
            connectTimeoutMax: Self.connectTimeout
        )
        do {
            // Another node may lead the key's group, or none at the moment.
            if let error = try await connection.send(["GET", "bench:0"]).asError,
                !["MOVED", "UNAVAILABLE"].contains(error.code)
            {
                throw ProbeError(error)
            }
            let connectedAt = NIODeadline.now()
            return try await connection.handler.flatMap { [plan] handler in
                let loop = handler.eventLoop
                let client = NIOLoopBound(
                    LoadClient(plan, target, seed: number, handler),
                    eventLoop: loop
                )
                let filled = loop.makePromise(of: Void.self)
                client.value.fill(share, filled)
                return filled.futureResult.map { (client, connectedAt) }
            }.get()
        } catch {
            connection.close()
            guard attempts > 1, !Task.isCancelled, (error as? ProbeError)?.cause == nil else {
                throw ProbeError("\(target.node.name): \(error)")
            }
            return try await prepare(number, attempts: attempts - 1)
        }
    }
}
