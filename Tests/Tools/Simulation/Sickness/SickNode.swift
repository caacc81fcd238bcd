// A node of a `SickCluster`. It connects `Fitness` and `LeaderBalance` to its groups as the
// server's first reactor does, and writes to each group that it leads.

import Fitness
import RaftCore

final class SickNode {
    static let groups = 0..<3
    private static let tick = 50
    private static let electionTicks = 10
    private static let diskStallTicks = 60

    let id: NodeID
    private unowned let cluster: SickCluster
    private(set) var rafts: [RaftNode] = []
    private(set) var isUp = false
    private(set) var wasUnfit = false
    lazy var fitness = newFitness()
    var judgement: Judgement { fitness.judgement }
    private var balance = LeaderBalance()
    private var process: UInt64 = 0
    private var ticks = 0
    /// The ticks of a peer's first message after a silence, and of its last.
    private var contacts: [NodeID: ClosedRange<Int>] = [:]
    private var disks = groups.map { _ in ClusterNode.Disk() }
    private var unwritten: [(group: Int, batch: PersistBatch)] = []
    private var writingSince: Int?
    private var writes = (count: 0, milliseconds: 0, bytes: 0)

    init(_ id: NodeID, in cluster: SickCluster) {
        (self.id, self.cluster) = (id, cluster)
        start()
    }

    private func newFitness() -> Fitness {
        Fitness(
            of: id,
            process: process,
            tickMilliseconds: Self.tick,
            electionTicks: Self.electionTicks,
            diskStallTicks: Self.diskStallTicks
        )
    }

    private func start() {
        process += 1
        (isUp, fitness, balance) = (true, newFitness(), LeaderBalance())
        (contacts, unwritten, writingSince) = ([:], [], nil)
        rafts = disks.map { disk in
            RaftNode(
                configuration: .init(
                    id: id,
                    seed: cluster.random.next(),
                    diskStallTicks: Self.diskStallTicks
                ),
                hardState: disk.hardState,
                snapshot: SnapshotMark(position: .origin, membership: .init(voters: cluster.ids)),
                entries: disk.entries
            )
        }
        after(cluster.random.below(1_000), tick)
    }

    func crash(for milliseconds: Int) {
        isUp = false
        cluster.after(milliseconds, start)
    }

    func drain() {
        (fitness.bestStanding, balance.isStopping) = (.stopping, true)
        sendVitals()
    }

    func after(_ delay: Int, _ work: @escaping () -> Void) {
        cluster.after(delay) { [self, process] in
            guard isUp, process == self.process else { return }
            let pause = cluster.pause(of: id)
            if pause > 0 { after(pause, work) } else { work() }
        }
    }

    func received(from peer: NodeID) {
        contacts[peer] = (aliveSince(peer) ?? ticks)...ticks
    }

    private var peers: [NodeID] { cluster.ids.filter { $0 != id } }

    private func silentTicks(_ peer: NodeID) -> Int {
        contacts[peer].map { ticks - $0.upperBound } ?? .max
    }

    private func aliveSince(_ peer: NodeID) -> Int? {
        silentTicks(peer) <= Self.electionTicks ? contacts[peer]?.lowerBound : nil
    }

    private func tick() {
        after(Self.tick, tick)
        ticks += 1
        let isCheckDue = balance.isCheckDue()
        for group in Self.groups {
            rafts[group].electionHints = judgement.electionHints(for: rafts[group])
            step(group, .tick)
            if ticks % 10 == group { step(group, .propose([1], ProposalToken(rawValue: 1))) }
            guard isCheckDue else { continue }
            let target = balance.transfer(GroupID(UInt16(group)), rafts[group], at: ticks) {
                aliveSince($0).map { .init(aliveMilliseconds: (ticks - $0) * Self.tick) }
            }
            if let target { step(group, .transferLeadership(to: target)) }
        }
        var sample = Fitness.Sample(at: cluster.now, peers: peers.map { ($0, silentTicks($0)) })
        sample.writes = exchange(&writes, with: (0, 0, 0))
        sample.diskTicks = writingSince.map { ticks - $0 - 1 } ?? 0
        guard fitness.tick(sample) else { return }
        sendVitals()
        balance.judgement = judgement
        if judgement.ailment != nil { wasUnfit = true }
    }

    private func sendVitals() {
        for peer in peers {
            cluster.send(from: self, to: peer) { [id, vitals = fitness.vitals] in
                $0.fitness.receive(vitals, from: id)
            }
        }
    }

    private func step(_ group: Int, _ input: Input) {
        var effects = Effects()
        rafts[group].step(input, into: &effects)
        rafts[group].flush(into: &effects)
        for message in effects.send {
            cluster.send(from: self, to: message.to) { $0.step(group, .received(message)) }
        }
        guard let batch = effects.persist else { return }
        unwritten.append((group, batch))
        after(0, write)
    }

    private func write() {
        guard writingSince == nil, !unwritten.isEmpty else { return }
        let batches = exchange(&unwritten, with: [])
        let hasVote = batches.contains { $1.hardState.term != disks[$0].hardState.term }
        let duration = cluster.syncTime(at: id) * (hasVote ? 3 : 1)
        writingSince = ticks
        after(duration) { [self] in
            writingSince = nil
            writes.count += 1
            writes.milliseconds += duration
            for (group, batch) in batches {
                disks[group].store(batch)
                step(group, .persisted(batch.mark))
            }
            write()
        }
    }
}
