// Provides a node's state for the HTTP port: its report, those of the other nodes, and whether it
// serves clients.

import Bytes
import ClusterStatus
import HttpPort
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore
import Synchronization

final class ObservedNode: NodeReports {
    let client: any NodeCalls
    private let context: NodeContext
    private let events: Batched<String>
    /// The reports of all nodes.
    private let cluster: Cached<ClusterStatus>
    private let notReady: Cached<String?>
    private let cannotCheck: Cached<String?>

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
                timeout: HttpPort.Limits.probeTimeout
            )
        }
        self.cluster = cluster
        let readiness = Readiness(node: context, client: client, cluster: cluster)
        notReady = Cached { await readiness.forClients() }
        cannotCheck = Cached { await readiness.forProxies() }
    }

    var stuckLoops: [Int] {
        let now = MonotonicClock.now()
        return context.meters.indices.filter { index in
            let last = context.meters[index].counts.withLockedValue(\.lastTick)
            return last != .zero && now.milliseconds(since: last) > Limits.stuckMilliseconds
        }
    }

    var agreedMilliseconds: Int64 {
        WallClock.microseconds() / 1_000
            - Int64(context.clockOffsetSeconds.load(ordering: .relaxed)) * 1_000
    }

    var clientCount: Int { context.board.clientCounts.clients }
    var spareConnections: Int {
        let all = context.limits.connectionsMax(hasTLS: context.hasTLS)
        return max(all - clientCount, Limits.filesReservedForHTTP)
    }
    func record(httpConnections: Int) { context.board.httpConnections = httpConnections }
    func notReadyReason() async -> String? { await notReady.value() }
    func cannotCheckReason() async -> String? { await cannotCheck.value() }
    func metrics(with server: HttpServer) -> String { Metrics(of: context, server).text }
    func statusJSON() -> JSON { context.report().json }
    func clusterJSON() async -> JSON { await cluster.value().json }
    func viewerJSON(isOperator: Bool) -> JSON { context.viewerJSON(isOperator: isOperator) }
    func historyJSON() async -> JSON { await context.historyJSON() }
    func recentEvents() async -> String { await events.value() }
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
