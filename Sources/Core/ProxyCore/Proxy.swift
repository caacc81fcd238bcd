// What the clients of a proxy share: the nodes, the idle links, the numbers of writes, and memory.

package import Commands
import HoldfastWire
import NIOCore
import Routing
import StateMachine

package final class Proxy {
    /// The user as whom each link logs in, before its client does.
    package var login: (name: String, password: String)?
    package internal(set) var counts = ProxyCounts()
    /// Gets all that is no session. Set it before the first client.
    package var oldRedis: OldRedis?
    unowned let host: any ProxyHost
    let reader: RequestReader
    let pool: LinkPool
    var ranking: NodeRanking
    var memory = ProxyMemory()
    var scripts = KnownScripts()
    var ticks: Int { ranking.ticks }

    private let clientsMax: Int
    /// Closed ones stay until the next tick.
    private var clients: [ProxyClient] = []
    private var pulseLinks: [PulseLink] = []
    private var roundTick = -ProxyLimits.pulseTicks
    /// As of this tick, for the nodes that a client has asked about.
    private var standings: [UInt64: NodeRanking.Standing] = [:]
    /// The problems that are in the log, for each node since it was last good.
    private var reported: [UInt64: Set<String>] = [:]

    private let numbers: ForwardNumbers
    private let window: (open: Int, span: Int)
    private var unnumberedUntil = 0
    /// The milliseconds at which the proxy last knew that it had not paused.
    private(set) var checkedAt: UInt64 = 0
    private var pauses = PauseWatch(
        patience: ProxyLimits.patienceTicks,
        tickMilliseconds: ProxyLimits.tickMilliseconds
    )

    /// Call `tick` once the host can connect, and then every `ProxyLimits.tickMilliseconds`.
    package init(
        members: [Pulse.Member],
        cluster: String?,
        clientsMax: Int,
        links: Int = ProxyLimits.links,
        window: (open: Int, span: Int) = (ProxyLimits.openWritesMax, ProxyLimits.windowWrites),
        secrets: any SessionSecrets,
        host: any ProxyHost
    ) {
        (self.clientsMax, self.host, pool) = (clientsMax, host, LinkPool(limit: links))
        reader = RequestReader(secrets: secrets, bounds: RequestBounds(valueBytesMax: 1 << 20))
        (ranking, self.window) = (NodeRanking(members, cluster: cluster), window)
        numbers = ForwardNumbers(sender: secrets.mintSeed().low)
    }

    /// Returns the delegate for a client's socket; `nil` if there are too many, and it is closed.
    package func accept(_ socket: any ProxySocket) -> (any SocketDelegate)? {
        guard counts.clients < clientsMax else {
            counts.refusedClients += 1
            socket.write(ByteBuffer(string: "-\(ErrorReply.tooManyClients.text)\r\n"))
            socket.close()
            return nil
        }
        counts.clients += 1
        counts.acceptedClients += 1
        clients.append(ProxyClient(UInt64(counts.acceptedClients), socket, self))
        return clients.last
    }

    package func tick() {
        checkForPause()
        ranking.ticks += 1
        standings.removeAll(keepingCapacity: true)
        pool.tick()
        oldRedis?.tick()
        var isWaiting = false
        for client in clients where client.tick() { isWaiting = true }
        clients.removeAll(where: \.isClosed)
        pool.dropIdle {
            standing(of: $0.node) != .good || ticks - $0.usedAt > ProxyLimits.idleLinkTicks
        }
        pool.serveWaiting()
        let isQuick = isWaiting || ranking.hasDoubt
        if ticks - roundTick >= (isQuick ? ProxyLimits.quickPulseTicks : ProxyLimits.pulseTicks) {
            askNodes()
        }
    }

    /// Closes all connections.
    package func stop() {
        for client in clients { client.close() }
        pool.dropIdle { _ in true }
        for link in pulseLinks { link.close() }
        oldRedis?.closed(because: "is no longer used")
    }

    // MARK: Nodes

    private func askNodes() {
        ranking.compare(since: roundTick)
        roundTick = ticks
        for link in pulseLinks {
            if ranking[link.node] == nil { link.close() } else { link.ask() }
        }
        pulseLinks.removeAll(where: \.isOver)
        for node in ranking.nodes {
            reportChange(of: node)
            guard !pulseLinks.contains(where: { $0.node == node.id }) else { continue }
            pulseLinks.append(PulseLink(node.address, self))
        }
    }

    private func reportChange(of node: NodeRanking.Node) {
        let name = "node \(node.id) (\(node.address.host):\(node.address.port))"
        guard let problem = ranking.problem(of: node) else {
            if reported.removeValue(forKey: node.id) != nil { host.report("using \(name) again") }
            return
        }
        guard node.failure != nil || node.pulse != nil else { return }
        if reported[node.id, default: []].insert(problem).inserted {
            host.report("not using \(name): it \(problem)")
        }
    }

    var loginRequest: ByteBuffer? {
        login.map { ByteBuffer(request: .words("AUTH", $0.name, $0.password)) }
    }

    /// Stops using a node that takes no new link.
    func refused(at node: UInt64, _ reason: String) {
        pulseLinks.first { $0.node == node }?.closed(because: reason)
    }

    /// Adds the members that the operator's addresses or files name now.
    package func learn(_ members: [Pulse.Member]) { ranking.learn(members) }

    func standing(of node: UInt64) -> NodeRanking.Standing {
        if let known = standings[node] { return known }
        let standing = ranking.standing(of: node)
        standings[node] = standing
        return standing
    }

    /// For each member, why new links avoid it; `nil` if they do not.
    package var nodes: [(id: UInt64, problem: String?)] {
        ranking.nodes.map { ($0.id, ranking.problem(of: $0)) }
    }

    var problems: [String] {
        guard !nodes.isEmpty else { return ["no node has answered yet"] }
        return nodes.compactMap { node in node.problem.map { "node \(node.id) \($0)" } }
    }

    /// Why a request would fail now; `nil` if it would be served.
    package var unreadyReason: String? {
        let good = ranking.nodes.filter { ranking.problem(of: $0) == nil }.compactMap(\.pulse)
        guard !good.isEmpty else { return problems.joined(separator: ", ") }
        return good.contains { $0.leader != 0 } ? nil : "no node has a leader"
    }

    // MARK: Links

    /// Returns `nil` if no node answers, or the client must wait for its turn.
    func link(for client: ProxyClient, with setup: [ByteBuffer], avoiding failed: UInt64?) -> Link?
    {
        guard pool.admits(client) else { return nil }
        let candidates = ranking.candidates(for: client.setup.database, avoiding: failed)
        guard let first = candidates.first else { return nil }
        let idle = pool.take(to: candidates, with: setup)
        if idle == nil { counts.openedLinks += 1 }
        let link = idle ?? Link(to: first, self)
        link.lend(to: client, with: setup)
        return link
    }

    package var idleLinkCount: Int { pool.idle.count }

    // MARK: Writes

    package var isNumbering: Bool { ticks >= unnumberedUntil }
    var isWindowFull: Bool { numbers.span >= window.span }

    /// Whether a write may get a new number. If not, a reply to its client or a tick asks again.
    func admitsWrite(isFirst: Bool) -> Bool {
        !isWindowFull && (isFirst || numbers.openCount < window.open)
    }

    /// Prepares the envelope of a write for an attempt that is sent now.
    func number(_ write: ProxyRequest, lane: UInt64, on link: Link) {
        if write.envelope == nil, isNumbering {
            let id = ForwardID(
                sender: numbers.sender,
                number: numbers.open(),
                oldest: 0,
                lane: lane
            )
            write.envelope = Envelope(id, seededBy: write.needsSeed ? reader.secrets : nil)
        }
        write.envelope?.id.oldest = numbers.oldest
        write.envelope?.wantsCode = ranking.level.hasErrorCodes
        write.envelope?.mayBeRead = ranking.level.hasErrorCodes && write.mayBeRead
        write.envelope?.isRepeat = write.isInDoubt
        write.envelope?.checkedAt = checkedAt - link.createdAt
    }

    func closeNumber(of request: ProxyRequest) {
        if let number = request.envelope.take()?.id.number { numbers.close(number) }
    }

    /// Call this when the cluster has refused the number of a write.
    func stopNumbering(_ write: ProxyRequest) {
        if isNumbering { host.report("the cluster takes no numbers now; writes are not repeated") }
        unnumberedUntil = ticks + ProxyLimits.unnumberedTicks
        if !write.isInDoubt { closeNumber(of: write) }
    }

    /// Doubts all waiting requests if this process has not run for a while.
    func checkForPause() {
        checkedAt = host.milliseconds
        guard pauses.hasPaused(before: checkedAt, tick: ticks) else { return }
        for client in clients { client.paused() }
    }

    var isResuming: Bool { pauses.isResuming(at: ticks) }

    // MARK: Memory

    package var heldBytes: Int { memory.bytes }
    package var isIdle: Bool { clients.allSatisfy(\.isIdle) }

    func count(growth: Int) {
        let wasFull = memory.isFull
        memory.clientBytes += growth
        // Otherwise each idle client could still bring a full read.
        if memory.isFull, !wasFull { for client in clients { client.memoryIsFull() } }
    }
}

/// What a proxy has done since its start.
package struct ProxyCounts: Sendable {
    /// Why a client has left its node.
    package enum Move: String, CaseIterable, Sendable {
        case brokenLink = "broken"
        case unavailable, silent, unready, timeout
    }

    package var clients = 0
    package var acceptedClients = 0
    package var refusedClients = 0
    package var openedLinks = 0
    package var requests = 0
    package var repeats = 0
    /// Requests that the proxy has given up.
    package var failures = 0
    package var unknownOutcomes = 0
    /// Times that a client has got no reply for `patienceTicks`.
    package var pauses = 0
    /// Requests that the old Redis has got, and that it has failed. Sessions count as they arrive.
    package var othersRequests = 0
    package var othersFailures = 0
    package var sessionRequests = 0
    package var mixedRequests = 0
    package var moves: [Move: Int] = [:]
}
