// The host of the server's `ReactorCore` in a simulated process, with one reactor. It has no
// Lua, subscribers or backups. Each simulation adds its own clock, network and disk.
//
// It must never decide anything: only the code under test does that.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import NodeCore
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

class SimulatedReactor: ReactorHost {
    let id: NodeID
    let core: ReactorCore
    let scriptSources: any ScriptSources = KnownScripts()
    var view: NodeView { core.view }
    var groups: [LocalGroup] { core.groups.compactMap(\.self) }

    init(
        _ replicas: [Replica],
        _ timeouts: Timeouts,
        seed: UInt64,
        governor: MemoryGovernor? = nil
    ) {
        id = replicas[0].raft.id
        let bounds = RequestBounds(valueBytesMax: 1 << 20)
        let view = NodeView(
            reactor: 0,
            cluster: 1,
            groupCount: replicas.count,
            parkingTicks: timeouts.parking,
            patienceTicks: timeouts.election / 2,
            tickMilliseconds: timeouts.tickMilliseconds,
            reader: RequestReader(secrets: SeededSecrets(seed: seed), bounds: bounds)
        )
        let governor = governor ?? MemoryGovernor(groupCount: replicas.count, logFloor: .max)
        core = ReactorCore(
            view,
            SharedState(of: id, process: seed, reactorCount: 1, timeouts, governor),
            GroupDirectory(of: id, groupCount: replicas.count, reactorCount: 1),
            replicas: replicas
        )
        core.host = self
    }

    /// Lets the core watch the other nodes, whose clocks agree, and balance the leaders among them.
    func meet(_ members: [NodeID]) {
        for peer in members where peer != id {
            let contact = PeerContact(peer, electionTicks: core.shared.timeouts.election)
            contact.isMember = true
            core.peers.append(contact)
            core.receive(timeOfDay, from: peer, at: now)
            for group in groups { group.replica.setLevel(.latest, of: peer) }
        }
    }

    // MARK: What each simulation provides

    var now: Instant { preconditionFailure("a subclass has the clock") }
    var timeOfDay: HostTime { NodeClock.correctTime(at: now.rawValue) }
    func post(_ message: Message, of group: GroupID) { unexpected() }
    func executeEffects(of group: LocalGroup) { unexpected() }
    func requestTurn(afterPause: Bool) { unexpected() }

    // MARK: What some provide

    var isTickNear: Bool { false }
    var hasSubscribers: Bool { false }
    func isPast(_ deadline: Instant) -> Bool { false }
    func sendToPeersAndDisk() {}
    func sendForwards() {}
    func sendVitals() {}
    func tickLinks() {}
    func withdrawForwardedWrites(of clients: Set<UInt64>?) {}
    func stopWaiting(for peer: NodeID) {}
    func readProcess() -> ProcessReading { ProcessReading() }
    func evict(_ client: ClientID, limit: Int) { unexpected() }
    func forward(_ forward: Forward) { unexpected() }
    func submit(_ request: GroupRequest) { core.submit(request) }

    func run(_ program: Program, in sandbox: inout Sandbox) -> Result<RESPValue, ErrorReply> {
        preconditionFailure("only a `Cluster` has scripts")
    }

    func lookUp(_ request: Requests.ClientRequest, in id: GroupID, suitsFollower: Bool) -> Bool {
        core.lookUp(request, in: id, suitsFollower: suitsFollower)
    }

    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue) {
        runInBackground(work, serially: false) { self.core.send($0, to: target) }
    }

    func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        serially: Bool,
        then finish: @escaping (Value) -> Void
    ) { unexpected() }

    // MARK: What none needs

    var leaders: GroupDirectory { core.directory }
    func hasAddress(of node: NodeID) -> Bool { true }
    func name(of node: NodeID) -> String { "\(node.rawValue)" }
    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int { 0 }
    func deliverMessages(for time: UInt64) -> QueueLength { .empty }
    func recordRefusedCommand(by user: [UInt8], from address: String) {}
    func recordUnknownID(from address: ArraySlice<UInt8>) {}
    func recordGroupTime(since start: Instant) {}
    func releaseInBackground(_ command: inout LongCommand?) { command = nil }
    func pass(_ outbox: ReactorCore.Outbox, to reactor: Int) { unexpected() }
    func serve(_ step: BackupStep, _ target: ReplyTarget, _ group: LocalGroup) { unexpected() }

    private func unexpected(_ name: String = #function) -> Never {
        preconditionFailure("this simulation has no \(name)")
    }
}

/// A group's log on a disk without faults.
struct PlainDisk {
    var hardState = HardState()
    var entries: [Entry] = []
    var rows: UInt64 = 0

    mutating func store(_ batch: PersistBatch) {
        (hardState, rows) = (batch.hardState, rows + 1)
        guard let first = batch.entries.first else { return }
        while let last = entries.last, last.index >= first.index { entries.removeLast() }
        entries += batch.entries
    }
}
