// Provides a node's state for the HTTP port: its report, those of the other nodes, and whether it
// serves clients.

import Bytes
import ClusterConfig
import ClusterStatus
import NodeBasics
import RaftCore

final class ObservedNode: Sendable {
    let context: NodeContext
    let client: LocalClient
    /// The newest events of the cluster, as JSON.
    let events: Batched<String>
    /// The reports of all nodes.
    let cluster: Cached<ClusterStatus>
    /// Why this node could not serve clients now; `nil` if it could.
    let notReadyReason: Cached<String?>
    /// Why a proxy should ask another node about sessions; `nil` if it can ask this one.
    let cannotCheckReason: Cached<String?>

    init(_ context: NodeContext, _ client: LocalClient) {
        self.context = context
        self.client = client
        events = Batched(pause: Limits.recentEventsPause) {
            await RecentEvents(node: context, client: client).read().json.encoded + "\n"
        }
        let cluster = Cached {
            var known = KnownCluster(context.configuration, context.encryption)
            known.nodes = context.knownNodes
            return await ClusterStatus.fetch(
                known,
                localReport: context.report(),
                timeout: Limits.probeTimeout
            )
        }
        self.cluster = cluster
        let readiness = Readiness(node: context, client: client, cluster: cluster)
        notReadyReason = Cached { await readiness.forClients() }
        cannotCheckReason = Cached { await readiness.forProxies() }
    }
}

/// A value that is expensive to compute, cached for one second.
actor Cached<Value: Sendable> {
    private let compute: @Sendable () async -> Value
    private var latest: (task: Task<Value, Never>, startedAt: Instant)?

    init(_ compute: @escaping @Sendable () async -> Value) { self.compute = compute }

    func value() async -> Value {
        let now = MonotonicClock.now()
        if let latest, now.milliseconds(since: latest.startedAt) < 1_000 {
            return await latest.task.value
        }
        let task = Task { await compute() }
        latest = (task, now)
        return await task.value
    }
}

/// A value that is expensive to compute, and must not be cached. All callers that wait share the
/// next computation, so none gets a value from before its call.
actor Batched<Value: Sendable> {
    private let pause: Duration
    private let compute: @Sendable () async -> Value
    private var waiting: [CheckedContinuation<Value, Never>] = []
    private var isRunning = false

    /// `pause` is the shortest time between two computations.
    init(pause: Duration, _ compute: @escaping @Sendable () async -> Value) {
        self.pause = pause
        self.compute = compute
    }

    func value() async -> Value {
        await withCheckedContinuation { caller in
            waiting.append(caller)
            guard !isRunning else { return }
            isRunning = true
            Task { await self.run() }
        }
    }

    private func run() async {
        while !waiting.isEmpty {
            let callers = waiting
            waiting = []
            let value = await compute()
            for caller in callers { caller.resume(returning: value) }
            // Bounds the work for any number of callers. Nothing cancels this task.
            try? await Task.sleep(for: pause)
        }
        isRunning = false
    }
}
