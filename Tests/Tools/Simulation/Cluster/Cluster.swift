// Simulates the life of requests: clients send RESP to nodes with several groups, which run the
// server's own modules `Requests` and `NodeCore`. Disks and clocks have no faults here; `Simulator`
// has those.
//
//     faults    crashes, power cuts, pauses, partitions, broken connections and transfers;
//               with proxies also full disks, and nodes that evict their links
//     healing   no new faults, and no new visits
//     healed    each request must get its reply, and no error
//
// This file has the run and the faults. `ClusterNode` is a process, `Visitor` a client, and
// `ListHistory` checks the replies, and `IdleUser` the timeouts. In some runs, clients come through
// two `ClusterProxy`s. If only one node has faults, these clients must get no error.
//
// It must never: use randomness except from its stream, or depend on the order of a dictionary.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import NodeCore
import ProxyCore
import RaftCore
import Replica
import Requests
import StateMachine

final class Cluster {
    // The server's defaults, except that requests wait less long.
    static let tick = 50 * Time.millisecond
    static let electionTicks = 10
    static let patienceTicks = electionTicks / 2
    static let parkingTicks = 40
    static let timeouts = Timeouts(
        tickMilliseconds: Int(tick / Time.millisecond),
        election: electionTicks,
        parking: parkingTicks,
        commit: parkingTicks,
        diskStall: 60
    )

    static let faultsEnd = 7 * Time.second
    static let healedAt = faultsEnd + 2 * Time.second
    private static let visitsEnd = healedAt + Time.second / 10
    private static let end = visitsEnd + Time.second / 2

    private enum Fault: CaseIterable {
        case crash, pause, stall, partition, reset, transfer, outage, shortage
    }

    let groupCount: Int
    let isTogether: Bool
    let hasSentinels: Bool
    let hasUsers: Bool
    let hasSlowSnapshots: Bool
    let reads: ReadRule
    let pipelineMax: Int
    /// The only process that has faults; `nil` if all can.
    let victim: NodeID?
    private let seed: UInt64
    let latencyMax: UInt64
    private let faultWeights: [Int]
    private let trace: ((String) -> Void)?

    /// Whether most visits run scripts.
    var hasManyScripts: Bool { seed % 10 == 1 }

    var random: Stream
    var counts = Counts()
    var history = ListHistory()
    /// The session keys whose deletion was acknowledged.
    var loggedOut: [String] = []
    /// The same for PHP, with the visitor that continues under that id.
    var reused: [(key: String, visitor: Int)] = []
    var owned: [OwnedKey] = []
    /// The most milliseconds by which a group's time has been behind, after a change of leader.
    private(set) var clockLag = 0
    private(set) var now: UInt64 = 0
    private var queue = EventQueue<() -> Void>()
    private var failure: String?
    private var fingerprint: UInt64 = 0

    let ids: [NodeID]
    /// The running processes.
    private(set) var nodes: [NodeID: ClusterNode] = [:]
    private(set) var proxies: [ClusterProxy] = []
    private var sockets: [Socket] = []
    private var partition: (side: [NodeID], until: UInt64) = ([], 0)
    /// For each group, the last entry that any node has applied.
    private var applied: [LogIndex]
    private let listReads = ListHistory.keys.compactMap {
        Call([ArraySlice("GET".utf8), ArraySlice($0.utf8)]).map(Action.readKeys)
    }

    init(seed: UInt64, trace: ((String) -> Void)?) {
        var random = Stream(seed: seed, .requests)
        ids = (1...random.pick([3, 3, 5] as [UInt64])).map { NodeID($0) }
        groupCount = random.between(2...3)
        isTogether = random.oneIn(3)
        hasSentinels = random.oneIn(4)
        hasUsers = seed.isMultiple(of: 3)
        hasSlowSnapshots = seed % 4 == 1
        reads = random.oneIn(2) ? .quorum : .lease(driftPermille: 100)
        pipelineMax = random.pick([3, 128, 128])
        latencyMax = random.pick([1, 4, 8]) * Time.millisecond
        let hasVictim = seed % 10 == 0
        victim = hasVictim ? ids[0] : nil
        faultWeights = Fault.allCases.map {
            switch $0 {
            case .outage: hasVictim ? 0 : 1
            case .shortage where hasVictim || seed % 5 >= 2: 0
            default: random.pick([1, 4, 16])
            }
        }
        applied = Array(repeating: .zero, count: groupCount)
        (self.seed, self.random, self.trace) = (seed, random, trace)
    }

    var members: [Pulse.Member] { ids.map { .init(id: $0.rawValue, host: "node", port: 1) } }
    var hasFaults: Bool { now < Self.faultsEnd }
    var isHealed: Bool { now >= Self.healedAt }
    var hasVisits: Bool { now < Self.visitsEnd }

    func run() -> RunResult {
        log("\(ids.count) nodes, \(groupCount) groups, together \(isTogether), reads \(reads)")
        for id in ids { start(id, from: Array(repeating: .init(), count: groupCount)) }
        if seed % 5 < 2 { proxies = (0..<2).map { _ in ClusterProxy(in: self) } }
        var visitors = (0..<6).map { Visitor(number: $0, in: self) }
        for visitor in visitors { after(Time.second / 2, visitor.visit) }
        for number in [1, 2, 2] {
            let visitor = Visitor(number: number, in: self)
            visitors.append(visitor)
            after(Time.second / 2, IdleUser(visitor).logIn)
        }
        visitors.append(Visitor(number: 2, in: self))
        after(Time.second / 2, Household(visitors[visitors.count - 1]).begin)
        after(Time.second * 3 / 4, injectFault)
        if hasUsers { after(0, intrude) }
        while failure == nil, let (time, event) = queue.next(), time < Self.end {
            now = time
            event()
        }
        if visitors.contains(where: \.isWaiting) || nodes.values.contains(where: \.hasRequests) {
            fail("a request has no reply after the healing")
        }
        if let violation = history.violation() { fail(violation) }
        for proxy in proxies { counts[.proxyRepeats] += UInt64(proxy.core?.counts.repeats ?? 0) }
        // Break the reference cycles.
        for proxy in proxies { proxy.stop() }
        for id in ids { nodes[id]?.stop() }
        for socket in sockets { socket.receiver = nil }
        queue = EventQueue()
        return RunResult(
            seed: seed,
            failure: failure,
            counts: counts,
            simulated: now,
            fingerprint: fingerprint,
            nodes: ids.count
        )
    }

    func after(_ delay: UInt64, _ event: @escaping () -> Void) {
        queue.schedule(event, at: now + delay)
    }

    func milliseconds(_ range: ClosedRange<UInt64>) -> UInt64 {
        random.between(range) * Time.millisecond
    }

    func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        log("FAILED \(reason)")
    }

    func log(_ line: @autoclosure () -> String) {
        trace?("\(now / Time.microsecond) requests: \(line())")
    }

    /// Records the lists and the messages that a replica is the first to have applied.
    func observe(_ replica: Replica, _ publications: [Publication]) {
        if replica.isLeader {
            let time = NodeClock.correctTime(at: now).millisecondsSince1970
            clockLag = max(clockLag, Int(time) - Int(replica.time.millisecondsSince1970))
        }
        let group = Int(replica.group.rawValue)
        guard replica.applied > applied[group] else { return }
        applied[group] = replica.applied
        for (list, get) in listReads.enumerated() {
            guard case .bulk(let value) = get.read(replica.machine.keyspace, now: .zero)
            else { continue }
            history.values[list] = Array(value)
        }
        // The others are key events.
        for publication in publications where publication.message.first == UInt8(ascii: "<") {
            counts[.publications] += 1
            history.published(publication.message)
        }
    }

    // MARK: Network

    func latency() -> UInt64 { random.between(latencyMax / 8...latencyMax) }

    /// Returns for how long a partition still separates two nodes. It never separates a client.
    func separation(_ one: NodeID?, _ other: NodeID?) -> UInt64 {
        guard now < partition.until, let one, let other,
            partition.side.contains(one) != partition.side.contains(other)
        else { return 0 }
        return partition.until - now
    }

    func send(_ message: Message, in group: GroupID) {
        guard separation(message.from, message.to) == 0, let node = nodes[message.to] else {
            return
        }
        var delays = [latency()]
        if case .uses = message.body {
            counts[.useBatches] += 1
            // The batch may also be lost, late or repeated.
            if random.oneIn(2) { delays = (0..<random.below(3)).map { _ in milliseconds(1...900) } }
        }
        for delay in delays {
            node.after(delay) { node.core.receive(message, for: group, at: node.now) }
        }
    }

    /// Opens a connection from a client, or from another node.
    func connect(
        from source: ClusterNode?,
        to id: NodeID,
        _ port: ClientPort,
        as role: UserRole? = .app
    ) -> Socket {
        let node = nodes[id]
        let (near, far) = socketPair(from: source, to: node)
        // The age of a connection shows a proxy that has frozen before its first write.
        var acceptedAt: Instant?
        node?.after(0) { acceptedAt = node?.now }
        far.receiver = node.map { node in
            { [hasUsers] segment in
                let connection = NodeConnection(far, port, at: node, since: acceptedAt ?? node.now)
                if hasUsers { connection.logIn(as: role, isNode: source != nil) }
                connection.receive(segment)
            }
        }
        return near
    }

    func socketPair(from source: ClusterNode?, to node: ClusterNode?) -> (Socket, Socket) {
        let (near, far) = (Socket(at: source, in: self), Socket(at: node, in: self))
        (near.peer, far.peer) = (far, near)
        near.sendsRequests = true
        sockets += [near, far]
        return (near, far)
    }

    func addToFingerprint(_ bytes: ByteBuffer) {
        fingerprint = bytes.withUnsafeReadableBytes {
            $0.reduce(SplitMix64.mix(fingerprint ^ now)) { $0 &* 257 &+ UInt64($1) }
        }
    }

    // MARK: Faults

    private func injectFault() {
        guard hasFaults else { return }
        after(milliseconds(20...600), injectFault)
        guard let node = nodes[random.pick(ids)] else { return }
        let fault = Fault.allCases[random.weighted(faultWeights)]
        // Most faults wait for a turn with a client's write, which takes only milliseconds.
        guard !random.oneIn(4) else { return inject(fault, at: node) }
        node.onWrite = { [unowned self, unowned node] in
            guard fault != .stall else { return inject(fault, at: node) }
            guard let target = random.oneIn(2) ? node : nodes[random.pick(ids)] else { return }
            after(random.below(3 * latencyMax)) { self.inject(fault, at: target) }
        }
    }

    private func inject(_ fault: Fault, at node: ClusterNode) {
        guard hasFaults, nodes[node.id] === node, node.id == victim ?? node.id else { return }
        let duration = min(milliseconds(50...2_500), Self.faultsEnd - now)
        // Mostly a majority remains, so that a client's repeat can overtake its first attempt.
        let isImpaired = now < partition.until || ids.contains { nodes[$0]?.isPaused ?? true }
        guard !isImpaired || [.reset, .transfer, .shortage].contains(fault) || random.oneIn(5)
        else {
            return
        }
        let pauses = fault == .pause || fault == .stall
        counts[.requestFaults] += 1
        if !proxies.isEmpty, pauses && victim == nil || fault == .reset, random.oneIn(2) {
            let proxy = random.pick(proxies)
            log("\(fault) at a proxy, \(duration / Time.millisecond) ms")
            if fault == .reset { return proxy.breakLinks(to: node) }
            if fault == .stall { return proxy.stall = duration }
            // Their machine may be the same.
            if random.oneIn(2) { node.pause(for: random.between(duration / 2...duration)) }
            return proxy.pause(for: duration)
        }
        log("\(fault) at \(node.id.rawValue), \(duration / Time.millisecond) ms")
        switch fault {
        case .crash: crash(node, for: duration)
        case .pause: node.pause(for: duration)
        case .stall: node.stall = (TurnPhase.allCases[random.between(1...4)], duration)
        case .partition: partition = ([node.id, victim ?? random.pick(ids)], now + duration)
        case .reset:
            for socket in sockets where socket.node === node && socket.peer?.node != nil {
                socket.reset()
            }
        case .shortage:
            let kind = random.pick(ClusterNode.Shortage.allCases)
            for other in ids.compactMap({ nodes[$0] }) where other === node || random.oneIn(2) {
                other.shortage = (kind, now + duration)
            }
        case .outage:
            for node in ids.compactMap({ nodes[$0] }) { crash(node, for: duration / 4) }
        case .transfer: node.after(0) { node.transferGroups(to: self.random.pick(self.ids)) }
        }
    }

    private func start(_ id: NodeID, from disks: [PlainDisk]) {
        nodes[id] = ClusterNode(id, disks, in: self)
    }

    private func crash(_ node: ClusterNode, for duration: UInt64) {
        nodes[node.id] = nil
        for socket in sockets where socket.node === node { socket.close() }
        node.stop()
        for other in ids.compactMap({ nodes[$0] }) where separation(node.id, other.id) == 0 {
            other.after(latency()) { other.core.replaceLeader(node.id) }
        }
        after(duration) { self.start(node.id, from: node.disks) }
    }
}
