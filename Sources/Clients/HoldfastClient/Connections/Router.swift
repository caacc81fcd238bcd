// Chooses the node for each attempt of a call, and keeps the slot map up to date.
//
// An attempt goes to the leader of its slot. If the leader is unknown or unreachable, the attempt
// goes to another node, which redirects it. The router's lock must never be held during I/O.

import Logging
import NIOConcurrencyHelpers
import NIOCore

/// Owns the slot map and one `Node` (a connection pool) for each address in use.
final class Router: Sendable {
    private let configuration: HoldfastClient.Configuration
    private let tls: SharedTLS?
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state = NIOLockedValueBox(State())

    private struct State {
        var map = SlotMap()
        var nodes: [NodeAddress: Node] = [:]
        /// Whether the last fetch of the map succeeded.
        var isMapFresh = false
        var isFetchRequested = false
        /// The task that fetches the map while refreshes are requested; `nil` if not running.
        var fetchTask: Task<Void, Never>?
        var isShutDown = false
    }

    init(
        configuration: HoldfastClient.Configuration,
        group: any EventLoopGroup,
        logger: Logger
    ) {
        self.configuration = configuration
        tls = configuration.tls.map { SharedTLS($0) }
        self.group = group
        self.logger = logger
    }

    /// Closes the connections of a client that was never run.
    deinit {
        for node in state.withLockedValue({ Array($0.nodes.values) }) { node.close() }
    }

    // MARK: Routing

    /// Returns the node for the next attempt; `nil` after shutdown. In order of preference:
    ///
    /// 1. `target`, or else the slot's leader, if it is reachable and not `avoided`.
    /// 2. A random reachable node other than `avoided`.
    /// 3. A random unreachable node other than `avoided`.
    /// 4. `avoided`.
    ///
    /// - Parameters:
    ///   - slot: The hash slot of the command's key; `nil` if any node can answer.
    ///   - target: The node to which the previous attempt was redirected.
    ///   - avoided: The node on which the previous attempt failed.
    ///   - now: The current time. A node is unreachable during its reconnect backoff.
    func node(
        for slot: UInt16?,
        target: NodeAddress?,
        avoided: NodeAddress?,
        now: NIODeadline
    ) -> Node? {
        state.withLockedValue { state in
            guard !state.isShutDown else { return nil }
            let preferred = target ?? slot.flatMap { state.map.leader(of: $0) }
            if let preferred, preferred != avoided {
                let node = node(at: preferred, &state)
                if node.isReachable(now: now) { return node }
            }
            let others = knownNodes(&state).filter { $0.address != avoided }
            let reachable = others.filter { $0.isReachable(now: now) }
            if let node = reachable.randomElement() ?? others.randomElement() { return node }
            return node(at: avoided ?? configuration.seeds[0], &state)
        }
    }

    /// Returns the error for a call that began at `start`, if since then a node has refused this
    /// client or failed its TLS checks, and all others have failed too. One refusal is not enough:
    /// that node may not know a new user yet, or be the only one with a wrong certificate.
    func refusal(since start: NIODeadline) -> HoldfastError? {
        let admissions = admissions
        guard admissions.allSatisfy({ $0.failedAt.map { $0 >= start } ?? false }),
            var error = admissions.lazy.compactMap(\.refusal).first
        else { return nil }
        guard error.refusal == .wrongPassword, let path = configuration.credentials?.passwordFile
        else { return error }
        // The password was changed while the program runs, so the file may change in a moment.
        if admissions.contains(where: \.wasEverAccepted) { return nil }
        error.message += " The password is from \(path)."
        return error
    }

    private var admissions: [Node.Admission] { state.withLockedValue(knownNodes).map(\.admission) }

    /// Whether a node refuses this client. Each further attempt counts as a denial on that node.
    private var isRefused: Bool { admissions.contains { $0.refusal != nil } }

    /// The nodes of the slot map.
    var leaders: [NodeAddress] { state.withLockedValue { $0.map.nodes } }

    /// Records the leader that a server named for a slot.
    func learn(leader: NodeAddress, of slot: UInt16) {
        state.withLockedValue { $0.map.learn(leader: leader, of: slot) }
    }

    /// Returns all known addresses without duplicates: the map's nodes, then the remaining seeds.
    private func knownAddresses(_ state: State) -> [NodeAddress] {
        var known = state.map.nodes
        for seed in configuration.seeds where !known.contains(seed) { known.append(seed) }
        return known
    }

    private func knownNodes(_ state: inout State) -> [Node] {
        knownAddresses(state).map { node(at: $0, &state) }
    }

    private func node(at address: NodeAddress, _ state: inout State) -> Node {
        if let node = state.nodes[address] { return node }
        let node = Node(
            address,
            group: group,
            configuration: configuration,
            tls: tls,
            logger: logger
        ) {
            [weak self] in self?.requestMapRefresh()
        }
        state.nodes[address] = node
        return node
    }

    // MARK: The slot map

    /// Requests a map refresh if no fetch has succeeded yet or the last fetch failed.
    func requestMapUnlessFresh() {
        if !state.withLockedValue({ $0.isMapFresh }) { requestMapRefresh() }
    }

    /// Requests a map refresh. Requests made during a fetch are coalesced into one more fetch.
    func requestMapRefresh() { _ = fetchMapSoon() }

    /// Fetches the map periodically, until cancelled.
    func keepMapFresh() async {
        while !Task.isCancelled {
            guard let fetchTask = fetchMapSoon() else { return }
            await withTaskCancellationHandler {
                await fetchTask.value
            } onCancel: {
                fetchTask.cancel()
            }
            // After a failure, the fetch task has already waited for the retry interval.
            guard state.withLockedValue({ $0.isMapFresh }) || isRefused else { continue }
            guard await Self.sleepUnlessCancelled(for: configuration.mapRefreshInterval) else {
                return
            }
        }
    }

    /// Requests a map refresh and returns the task that performs it; `nil` after shutdown.
    private func fetchMapSoon() -> Task<Void, Never>? {
        state.withLockedValue { state in
            guard !state.isShutDown else { return nil }
            state.isFetchRequested = true
            if let fetchTask = state.fetchTask { return fetchTask }
            // Detached: the fetch must outlive the call that triggered it.
            let fetchTask = Task.detached { await self.fetchWhileRequested() }
            state.fetchTask = fetchTask
            return fetchTask
        }
    }

    private func fetchWhileRequested() async {
        while takeFetchRequest() {
            let isFetched = await fetchMap()
            state.withLockedValue { $0.isMapFresh = isFetched }
            let retryInterval = isRefused ? Limits.reconnectMax : Limits.mapRetryInterval
            let pause = isFetched ? Limits.mapIntervalMin : retryInterval
            _ = await Self.sleepUnlessCancelled(for: pause)
        }
    }

    /// Consumes the pending refresh request. If there is none, marks the fetch task as ended.
    private func takeFetchRequest() -> Bool {
        state.withLockedValue { state in
            let isRequested = state.isFetchRequested && !Task.isCancelled
            state.isFetchRequested = false
            if !isRequested { state.fetchTask = nil }
            return isRequested
        }
    }

    /// Waits between retries or polls. Returns `false` if the task was cancelled meanwhile.
    static func sleepUnlessCancelled(for duration: Duration) async -> Bool {
        // Retries and polls pause here, so that they do not flood the cluster.
        (try? await Task.sleep(for: duration)) != nil
    }

    /// Asks the nodes in turn until one returns a map; if none does, the old map stays.
    private func fetchMap() async -> Bool {
        let (nodes, now) = (state.withLockedValue(knownNodes).shuffled(), NIODeadline.now())
        let candidates =
            nodes.filter { $0.isReachable(now: now) } + nodes.filter { !$0.isReachable(now: now) }
        for node in candidates {
            guard !Task.isCancelled else { return false }
            let reply = await node.requestSeparately(
                ["CLUSTER", "SLOTS"],
                timeout: Limits.mapTimeout
            )
            guard case .success(let value) = reply,
                let map = SlotMap(reply: value, answeredBy: node.address)
            else {
                logger.debug("node returned no slot map", metadata: ["node": "\(node.address)"])
                continue
            }
            installMap(map)
            return true
        }
        return false
    }

    /// Replaces the slot map, and retires the nodes that are neither in the map nor seeds.
    private func installMap(_ map: SlotMap) {
        let removed = state.withLockedValue { state in
            state.map = map
            let kept = Set(knownAddresses(state))
            let removed = state.nodes.filter { !kept.contains($0.key) }.map(\.value)
            for node in removed { state.nodes[node.address] = nil }
            return removed
        }
        logger.trace("new slot map", metadata: ["nodes": "\(map.nodes)"])
        for node in removed { node.retire() }
    }

    // MARK: Shutdown

    /// Closes all connections permanently.
    func shutDown() async {
        let (nodes, fetchTask) = state.withLockedValue { state in
            state.isShutDown = true
            return (Array(state.nodes.values), state.fetchTask)
        }
        fetchTask?.cancel()
        await fetchTask?.value
        await withDiscardingTaskGroup { group in
            for node in nodes { group.addTask { await node.shutDown() } }
        }
    }
}
