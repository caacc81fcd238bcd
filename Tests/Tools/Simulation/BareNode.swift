// A process without clients' sockets: the server's core, with a disk that writes one batch at a
// time, and links that carry messages and vitals.

import Bytes
import Fitness
import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine

class BareNode: SimulatedReactor {
    unowned let cluster: BareCluster
    private(set) var disks: [PlainDisk]
    private(set) var judgement = Judgement()
    /// Whether any judgement has named an ailment.
    private(set) var wasUnfit = false
    private var unwritten: [(group: LocalGroup, batch: PersistBatch)] = []
    private var writingSince: Int?
    private var writes = (count: 0, milliseconds: 0, bytes: 0)
    private var lastToken: UInt64 = 0

    init(
        _ id: NodeID,
        _ disks: [PlainDisk],
        in cluster: BareCluster,
        stepsPerCommandMax: Int? = nil,
        limits: RaftCore.Limits = .init(),
        governor: MemoryGovernor? = nil
    ) {
        (self.cluster, self.disks) = (cluster, disks)
        let timeouts = BareCluster.timeouts
        var tuning = Tuning(parkingTicks: timeouts.parking, pendingTicks: timeouts.commit)
        tuning.stepsPerCommandMax = stepsPerCommandMax
        let replicas = disks.enumerated().map { number, disk in
            let raft = RaftNode(
                configuration: .init(
                    id: id,
                    seed: cluster.random.next(),
                    diskStallTicks: timeouts.diskStall,
                    limits: limits
                ),
                hardState: disk.hardState,
                snapshot: SnapshotMark(
                    position: .origin,
                    membership: .init(voters: cluster.voters)
                ),
                entries: disk.entries
            )
            let machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
            return Replica(
                group: GroupID(UInt16(number)),
                raft: raft,
                machine: machine,
                tuning: tuning
            )
        }
        super.init(replicas, timeouts, seed: cluster.random.next(), governor: governor)
        meet(cluster.ids)
        after(cluster.random.below(1_000), tick)
    }

    var isUp: Bool { !core.isStopped }
    func raft(_ group: Int) -> RaftNode { core[GroupID(UInt16(group))].replica.raft }

    func after(_ delay: Int, _ work: @escaping () -> Void) {
        cluster.after(delay) { [self] in
            guard isUp else { return }
            let pause = cluster.pause(of: id)
            if pause > 0 { after(pause, work) } else { work() }
        }
    }

    func tick() {
        after(BareCluster.timeouts.tickMilliseconds, tick)
        core.tick(space: .ample)
        let new = core.judgeFitness { sample in
            sample.writes = exchange(&writes, with: (0, 0, 0))
            sample.diskTicks = writingSince.map { view.ticks - $0 - 1 } ?? 0
        }
        judgement = new ?? judgement
        if judgement.ailment != nil { wasUnfit = true }
    }

    /// The answer is among the effects of the group.
    @discardableResult
    func submit(_ command: Command, of client: Int, to number: Int) -> RequestToken {
        let group = core[GroupID(UInt16(number))]
        lastToken += 1
        var token = RequestToken(rawValue: lastToken)
        token.client = UInt32(client)
        group.replica.submit(.write(command), token, into: &group.effects)
        core.markDirty(group)
        return token
    }

    override var now: Instant { Instant(UInt64(cluster.now) * Time.millisecond) }

    override func requestTurn(afterPause: Bool) {
        after(afterPause ? 1 : 0) { self.core.turn() }
    }

    override func post(_ message: Message, of group: GroupID) {
        cluster.send(from: self, to: message.to) {
            $0.core.receive(message, for: group, at: $0.now)
        }
    }

    override func sendVitals() {
        let vitals = core.shared.fitness.withLockedValue(\.vitals)
        for peer in core.peers {
            cluster.send(from: self, to: peer.id) { [id] in $0.core.receive(vitals, from: id) }
        }
    }

    override func executeEffects(of group: LocalGroup) {
        if let reason = group.effects.stop { cluster.fail("\(id.rawValue) stops: \(reason)") }
        if let batch = group.effects.persist { unwritten.append((group, batch)) }
    }

    override func sendToPeersAndDisk() {
        guard writingSince == nil, !unwritten.isEmpty else { return }
        let batches = exchange(&unwritten, with: [])
        let hasVote = batches.contains {
            $1.hardState.term != disks[Int($0.id.rawValue)].hardState.term
        }
        let duration = cluster.syncTime(at: id) * (hasVote ? 3 : 1)
        writingSince = view.ticks
        after(duration) { [self] in
            writingSince = nil
            writes.count += 1
            writes.milliseconds += duration
            for (group, batch) in batches {
                disks[Int(group.id.rawValue)].store(batch)
                core.persisted(batch.mark, in: group)
            }
            sendToPeersAndDisk()
        }
    }
}
