// A process of a `FullCluster`. It writes snapshots at the speed of its disk, runs long work, and
// knows its true size, which it finds without the counts of the code under test.

import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine

final class FullNode: BareNode {
    private unowned let full: FullCluster
    /// What its snapshots write in a tick.
    private let snapshotBytes: Int
    private var snapshots: [(group: LocalGroup, capture: SnapshotCapture, rest: Int)] = []
    /// The buffers of clients that do not read, by connection.
    private var buffers: [UInt64: Int] = [:]
    /// The copies of the long work that runs.
    private var copiedBytes = 0
    private var serialWorkEnd = 0
    /// Receives the answer to a write.
    var waiters: [RequestToken: (Answer) -> Void] = [:]

    init(_ id: NodeID, in full: FullCluster, snapshotBytes: Int) {
        (self.full, self.snapshotBytes) = (full, snapshotBytes)
        let mebibyte = FullCluster.mebibyte
        var limits = RaftCore.Limits()
        (limits.trailingBytesMax, limits.inflightBytesMax) = (mebibyte, 8 * mebibyte)
        limits.appendBytesMax = mebibyte / 2
        super.init(
            id,
            Array(repeating: PlainDisk(), count: full.groupCount),
            in: full,
            stepsPerCommandMax: 32 * mebibyte,
            limits: limits,
            governor: MemoryGovernor(
                groupCount: full.groupCount,
                logFloor: 64 * mebibyte,
                mebibyte: mebibyte
            )
        )
        core.limitMemory(to: full.limit)
    }

    // MARK: The process

    private var residentBytes: Int {
        groups.reduce(full.otherBytes + copiedBytes + buffers.values.reduce(0, +)) { sum, group in
            group.replica.inspect { replica in
                let records =
                    replica.machine.memoryBytes + replica.machine.keyspace.records.pinned.bytes
                let log = replica.raft.log
                return log.slice(after: log.base.index, through: log.last.index)
                    .reduce(sum + records * full.roundedPercent / 100) { $0 + $1.payloadBytes }
            }
        }
    }

    override func readProcess() -> ProcessReading {
        var reading = ProcessReading()
        (reading.residentBytes, reading.hostBytes) = (residentBytes, full.hostBytes)
        reading.unwrittenBytes = snapshots.reduce(0) { $0 + $1.rest }
        full.check(reading.residentBytes, of: id)
        return reading
    }

    override func tick() {
        super.tick()
        guard !snapshots.isEmpty else { return }
        snapshots[0].rest -=
            core.memory.permissions.hurriesSnapshots ? snapshotBytes : snapshotBytes / 2
        guard snapshots[0].rest <= 0 else { return }
        full.check(residentBytes, of: id)
        let (group, capture, _) = snapshots.removeFirst()
        full.counts[.snapshotsStored] += 1
        group.replica.snapshotStored(capture.mark)
        core.markDirty(group)
    }

    override func executeEffects(of group: LocalGroup) {
        super.executeEffects(of: group)
        if group.replica.isSlowed { full.counts[.slowedTurns] += 1 }
        for (token, answer) in group.effects.answers {
            if let waiter = waiters.removeValue(forKey: token) { after(1) { waiter(answer) } }
        }
        for capture in group.effects.snapshotsToWrite {
            snapshots.append((group, capture, max(1, capture.machine.memoryBytes)))
            full.states[[UInt64(group.id.rawValue), capture.mark.position.index.rawValue]] =
                capture.machine
        }
        // A transfer is one chunk of one byte, and the state arrives by other means.
        for fetch in group.effects.fetch {
            notify(group) { $0.fetched(fetch, .bytes([0], isLast: true)) }
        }
        for chunk in group.effects.chunks {
            let position = chunk.mark.position
            guard let state = full.states[[UInt64(group.id.rawValue), position.index.rawValue]]
            else { return full.fail("no node has the snapshot \(position.text)") }
            notify(group) {
                $0.chunkStored(position, through: 1)
                $0.snapshotReceived(chunk.mark, state)
            }
        }
    }

    private func notify(_ group: LocalGroup, _ input: @escaping (inout Replica) -> Void) {
        after(100) { [self] in
            input(&group.replica)
            core.markDirty(group)
        }
    }

    // MARK: Long work and clients

    override func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        serially: Bool,
        then finish: @escaping (Value) -> Void
    ) {
        let duration = cluster.random.between(30...150)
        let start = serially ? max(serialWorkEnd, cluster.now) : cluster.now
        if serially { serialWorkEnd = start + duration + 1 }
        full.counts[.longCommands] += 1
        // The process grows only as the work goes on.
        after(start - cluster.now + duration / 2) { self.copiedBytes += self.full.rewrittenBytes }
        after(start - cluster.now + duration) { [self] in
            full.check(residentBytes, of: id)
            // The core reads the process now, before the copies count as the group's records.
            finish(work())
            copiedBytes -= full.rewrittenBytes
        }
    }

    /// Adds a reply that its client does not read.
    func buffer(_ bytes: Int, for connection: UInt64) {
        buffers[connection, default: 0] += bytes
        core.record(buffers[connection] ?? 0, heldBy: ClientID(reactor: 0, connection: connection))
    }

    override func evict(_ client: ClientID, limit: Int) {
        full.counts[.evictedClients] += 1
        after(1) { [self] in
            buffers[client.connection] = nil
            core.shared.memory.withLockedValue { $0.clients.closed(client) }
        }
    }
}
