// Simulates a whole cluster in one thread: nodes that run the server's own core, their disks and
// clocks, the network between them, clients, and faults. Time is simulated: the next event is
// always the earliest one of a queue. All randomness comes from one seed, so every run can be
// repeated.
//
//     safety   all faults that the options allow, while clients work
//     core     a random majority of the voters is healed, and the rest is broken:
//              the majority must elect a leader, commit and answer within a time limit
//     whole    all nodes are healed: all members must reach the same state
//     settled  after an idle period all keys are read; then the history is checked
//
// This file holds the state and dispatches events. `+Nodes` starts, crashes and pauses processes,
// `+Turns` runs their turns, and `+Storage` models the disk thread. The other extensions add
// the network, clients, faults and checks.
//
// It must never: use randomness except from its streams, or depend on the order of a dictionary.

import Checkers
import PeerWire
import RaftCore
import Replica
import StateMachine

/// A scheduled event. An unlabeled `Int` is a node number; `epoch` identifies a process of that
/// node (see `SimNode.epoch`).
enum Event {
    case turn(Int, epoch: UInt64)
    case tick(Int, epoch: UInt64)
    /// A stall within a turn ends.
    case unstall(Int, epoch: UInt64)
    /// A pause ends.
    case resume(Int)
    case input(Int, epoch: UInt64, NodeInput)
    case packet(Packet)
    case synced(Int, epoch: UInt64)
    case snapshotWritten(Int, epoch: UInt64, SnapshotFile)
    case incomingWritten(Int, epoch: UInt64, serial: UInt64, SnapshotFile, StateMachine)
    case start(Int, epoch: UInt64)
    case request(Int, ClientRequest)
    case reply(client: Int, attempt: UInt64, NodeReply)
    case wake(client: Int)
    case timeout(client: Int, attempt: UInt64)
    case fault(FaultKind)
    case heal(serial: UInt64)
    /// A step of a fault that is timed for a critical moment.
    case aimed(AimedStep)
    /// The simulated operator considers a membership change.
    case administer
    case checkPhase
}

/// The phases of a run, in order; see the top of this file.
enum Phase: Int, Comparable {
    case safety, core, whole, settled, over

    static func < (left: Phase, right: Phase) -> Bool { left.rawValue < right.rawValue }
}

/// A single run of the simulation.
final class Simulator {
    static let cluster = ClusterID(high: 0x5349_4d55, low: 0x4c41_5445)
    static let group = GroupID(0)

    let options: Options
    var queue = EventQueue<Event>()
    var now: UInt64 = 0
    var phase = Phase.safety
    var failure: String?
    var counts = Counts()
    /// A hash of each turn's time, term, last index and state digest, used to verify that a seed
    /// always produces the same run.
    var fingerprint: UInt64 = 0
    /// Receives the lines of the trace; `nil` for no trace.
    let trace: ((String) -> Void)?

    var nodes: [SimNode] = []
    var network: Network
    var checker: GroupChecker
    var faults: FaultState
    var aimed: AimedState
    var fencing = FencingState()
    var operatorState: OperatorState
    var phases: PhaseState

    var clients: [Client] = []
    var workload: Workload
    var history = History()
    /// The number of completed operations, whatever their outcome.
    var operations = 0
    /// The maximum error of a leader's clock when it stamped an entry, in nanoseconds.
    var stampErrorMax: UInt64 = 0
    /// The maximum error of any wall clock, in nanoseconds.
    var wallClockErrorMax: UInt64 = 0

    init(options: Options, trace: ((String) -> Void)?) {
        self.options = options
        self.trace = trace
        network = Network(options: options.network, seed: options.seed)
        faults = FaultState(seed: options.seed)
        aimed = AimedState(seed: options.seed)
        operatorState = OperatorState(seed: options.seed)
        phases = PhaseState(seed: options.seed)
        workload = Workload(options: options.clients)
        let voters = (1...UInt64(options.nodes)).map { NodeID($0) }
        let first = Membership(voters: voters)
        checker = GroupChecker(first: first)
        for id in voters { addNode(id, membership: first) }
        for number in 0..<options.clients.count {
            clients.append(Client(number: number, seed: options.seed))
        }
        // The last client is the probe, which tests for progress after the safety phase.
        clients.append(Client(number: options.clients.count, seed: options.seed))
    }

    /// Runs to the end, or to the first failure.
    func run() -> RunResult {
        begin()
        while failure == nil, phase < .over, handleNextEvent() {}
        if failure == nil, phase < .over { fail("there are no more events") }
        if failure == nil { checkHistory() }
        counts[.learnersPromoted] = UInt64(checker.promotionCount)
        return RunResult(
            seed: options.seed,
            failure: failure,
            counts: counts,
            simulated: now,
            fingerprint: fingerprint,
            nodes: options.nodes
        )
    }

    /// Handles the next event. Returns `false` if there is none.
    func handleNextEvent() -> Bool {
        guard let (time, event) = queue.next() else { return false }
        now = time
        counts[.events] += 1
        handle(event)
        return true
    }

    /// Schedules the initial events: node startups, clients and faults.
    func begin() {
        for node in nodes {
            queue.schedule(
                .start(node.number, epoch: 0),
                at: node.schedulingRandom.below(options.electionTimeout)
            )
        }
        for client in clients.dropLast() {
            queue.schedule(.wake(client: client.number), at: options.electionTimeout)
        }
        scheduleFaults()
        scheduleAimed()
        queue.schedule(.checkPhase, at: options.duration)
    }

    private func handle(_ event: Event) {
        switch event {
        case .turn(let number, let epoch):
            if let process = process(number, epoch) { beginTurn(nodes[number - 1], process) }
        case .tick(let number, let epoch): tick(number, epoch)
        case .unstall(let number, let epoch):
            guard let process = process(number, epoch) else { return }
            process.isStalled = false
            runSteps(nodes[number - 1], process)
        case .resume(let number): resume(nodes[number - 1])
        case .input(let number, let epoch, let input): deliver(input, to: number, epoch)
        case .packet(let packet): receivePacket(packet)
        case .synced(let number, let epoch): completeSync(number, epoch)
        case .snapshotWritten(let number, let epoch, let file):
            snapshotWritten(number, epoch, file)
        case .incomingWritten(let number, let epoch, let serial, let file, let machine):
            incomingWritten(number, epoch, serial, file, machine)
        case .start(let number, let epoch):
            if nodes[number - 1].epoch == epoch { start(nodes[number - 1]) }
        case .request(let number, let request): receive(request, at: nodes[number - 1])
        case .reply(let client, let attempt, let reply): handleReply(client, attempt, reply)
        case .wake(let client): wake(client)
        case .timeout(let client, let attempt): handleTimeout(client, attempt)
        case .fault(let kind): inject(kind)
        case .heal(let serial): heal(serial)
        case .aimed(let step): perform(step)
        case .administer: administer()
        case .checkPhase: checkPhase()
        }
    }

    /// Returns a node's process, or `nil` if the process of `epoch` is no longer running.
    func process(_ number: Int, _ epoch: UInt64) -> Process? {
        let node = nodes[number - 1]
        return node.epoch == epoch ? node.process : nil
    }

    /// The leader with the highest term. Deposed leaders may not have stepped down yet.
    var leadingNode: SimNode? {
        nodes.filter { $0.leaderTerm != nil }
            .max { ($0.leaderTerm ?? .zero) < ($1.leaderTerm ?? .zero) }
    }

    /// Fails the run. Only the first reason is kept.
    func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        logTrace("FAILED \(reason)")
    }

    /// Writes one line of the trace.
    func logTrace(_ line: @autoclosure () -> String) {
        guard let trace else { return }
        trace("\(now / Time.microsecond) \(line())")
    }

    /// Hashes `word` and the current time into `fingerprint`.
    func addToFingerprint(_ word: UInt64) {
        fingerprint = (fingerprint ^ word ^ now) &* 0x9e37_79b9_7f4a_7c15
        fingerprint ^= fingerprint >> 31
    }
}

/// The result of a run.
package struct RunResult: Sendable {
    package var seed: UInt64
    /// The reason for the failure; `nil` if the run passed.
    package var failure: String?
    package var counts: Counts
    /// The simulated duration, in nanoseconds.
    package var simulated: UInt64
    /// A hash of the nodes' states over time. The same options always produce the same hash.
    package var fingerprint: UInt64
    /// The number of voters at the start.
    package var nodes: Int
}

/// Runs a seed: first a `Cluster`, then a `Simulator`, and last `SickMachines`, a `FullCluster`,
/// a `CopyCluster` or a `ClockCluster`. Calls `trace` with one line for each event.
package func simulate(
    _ options: Options,
    onlyRequests: Bool = false,
    trace: ((String) -> Void)? = nil
) -> RunResult {
    let requests = Cluster(seed: options.seed, trace: trace).run()
    guard requests.failure == nil, !onlyRequests else { return requests }
    var result = Simulator(options: options, trace: trace).run()
    result.counts.add(requests.counts)
    if result.failure == nil, options.seed.isMultiple(of: 4) {
        result.failure =
            options.seed.isMultiple(of: 8)
            ? SickCluster(seed: options.seed).run() : TwiceSickCluster(seed: options.seed).run()
    }
    if result.failure == nil, options.seed % 4 == 1 {
        let copies = CopyCluster(seed: options.seed)
        result.failure = copies.run()
        result.counts.add(copies.counts)
    }
    if result.failure == nil, options.seed % 4 == 2 {
        let full = FullCluster(seed: options.seed)
        result.failure = full.run()
        result.counts.add(full.counts)
    }
    if result.failure == nil, !options.seed.isMultiple(of: 2) {
        let clocks = ClockCluster(seed: options.seed, trace: trace)
        result.failure = clocks.run()
        result.counts.add(clocks.counts)
    }
    result.fingerprint ^= requests.fingerprint
    return result
}
