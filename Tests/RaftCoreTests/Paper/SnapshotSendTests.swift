// Raft section 7, the leader's side: which followers receive a snapshot, and how it is transferred.

import RaftCore
import TestKit
import Testing

@Suite("InstallSnapshot, the sender (section 7)")
struct SnapshotSendTests {
    private static func limits(adjust: (inout Limits) -> Void = { _ in }) -> Limits {
        var limits = Limits()
        limits.trailingEntries = 0
        limits.snapshotChunkBytesMax = 400
        adjust(&limits)
        return limits
    }

    /// Node 3 missed ten entries, which the leader, 1, has compacted. The link to it works again.
    private static func lagging(_ limits: Limits = limits(), size: Int = 3) -> Cluster {
        var cluster = Cluster(size: size, limits: limits)
        cluster.campaign(NodeID(1))
        cluster.run(ticks: 2)
        cluster.isolate(NodeID(3))
        cluster.commit(10)
        cluster.snapshot(1)
        cluster.cuts = []
        cluster.record = []
        return cluster
    }

    /// Sends the follower the whole snapshot of the leader, which it finds damaged.
    private static func damage(_ snapshot: SnapshotMark, in cluster: inout Cluster) {
        var budget = 1_000
        while budget > 0, !cluster.members[2].work.contains(where: { $0.isReceive }) {
            budget -= 1
            for member in cluster.members where member.node.id != NodeID(3) {
                cluster.sync(member.node.id)
                cluster.work(member.node.id)
            }
            if cluster.network.isEmpty { cluster.tick(NodeID(1)) } else { cluster.deliver(at: 0) }
        }
        #expect(budget > 0, "the snapshot has arrived")
        cluster.members[2].work = []
        cluster.step(NodeID(3), .snapshotDamaged(snapshot.position))
    }

    private static func fetches(_ cluster: Cluster) -> [SnapshotFetch] {
        (cluster.record ?? []).flatMap(\.effects.fetch)
    }

    /// "The leader must occasionally send snapshots to followers that lag behind. This happens when
    /// the leader has already discarded the next log entry that it needs to send to a follower."
    @Test("a follower that needs compacted entries gets the snapshot, and then the log")
    func sendsSnapshot() {
        var cluster = Self.lagging()
        cluster.commit(1)
        cluster.run(ticks: 8)
        #expect(cluster.installed == 1)
        #expect(cluster[3].log.last == cluster[1].log.last)
        #expect(cluster.members[2].applied == cluster.members[0].applied)
        #expect(Self.fetches(cluster).map(\.offset) == [0, 400, 800])
        #expect(cluster.failure == nil)
    }

    @Test("a follower that needs no compacted entry gets no snapshot")
    func noSnapshotNeeded() {
        var cluster = Self.lagging(Self.limits { $0.trailingEntries = 100 })
        cluster.commit(1)
        cluster.run(ticks: 8)
        #expect(cluster.installed == 0)
        #expect(cluster[3].log.last == cluster[1].log.last)
    }

    @Test("one chunk at a time is in flight to a follower")
    func stopAndWait() {
        var cluster = Self.lagging()
        var most = 0
        for _ in 0..<2_000 where cluster.failure == nil {
            for member in cluster.members {
                cluster.sync(member.node.id)
                cluster.work(member.node.id)
            }
            most = max(most, cluster.sent { $0.snapshotChunk != nil }.count)
            if cluster.network.isEmpty { cluster.tick(NodeID(1)) } else { cluster.deliver(at: 0) }
        }
        #expect(cluster.installed == 1)
        #expect(most == 1)
    }

    @Test("only a lost chunk is sent again")
    func resumed() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk?.offset == 400 }
        cluster.run(ticks: 12)
        #expect(cluster.installed == 0)
        cluster.losing = nil
        cluster.run(ticks: 12)
        #expect(cluster.installed == 1)
        let offsets = Self.fetches(cluster).map(\.offset)
        #expect(offsets.count { $0 == 0 } == 1)
        #expect(offsets.count { $0 == 400 } > 1)
        #expect(offsets.count { $0 == 800 } == 1)
    }

    @Test("a lost response only costs the chunk that it was for")
    func lostAnswers() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotResponse?.nextOffset == 800 }
        cluster.run(ticks: 20)
        cluster.losing = nil
        cluster.run(ticks: 12)
        #expect(cluster.installed == 1)
        #expect(Self.fetches(cluster).count { $0.offset == 0 } == 1)
    }

    @Test("a follower that restarts during a transfer gets the snapshot from the start")
    func followerRestarts() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk?.offset == 800 }
        cluster.run(ticks: 10)
        cluster.crash(NodeID(3))
        cluster.restart(NodeID(3))
        cluster.losing = nil
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
        #expect(Self.fetches(cluster).count { $0.offset == 0 } == 2)
        #expect(cluster.failure == nil)
    }

    /// The request to restart arrives twice, the second time after the follower has continued.
    @Test("a repeated request to restart does not stop a transfer forever")
    func repeatedRestart() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk?.offset == 800 }
        cluster.run(ticks: 10)
        let restart = SnapshotResponse(position: cluster[1].snapshot.position, nextOffset: 0)
        let term = cluster[1].term.rawValue
        cluster.step(
            NodeID(1),
            .received(message(from: 3, to: 1, term: term, .snapshotResponse(restart)))
        )
        cluster.losing = nil
        cluster.run(ticks: 30)
        #expect(cluster.installed == 1)
    }

    @Test("a snapshot that is gone is replaced by the newest one")
    func gone() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk?.offset == 400 }
        cluster.run(ticks: 6)
        let old = cluster[1].snapshot.position
        cluster.commit(3)
        cluster.snapshot(1)
        cluster.contents[old] = nil
        cluster.losing = nil
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
        #expect(cluster[3].snapshot.position == cluster[1].snapshot.position)
        #expect(cluster[1].snapshot.position.index > old.index)
        #expect(Self.fetches(cluster).last?.mark.position == cluster[1].snapshot.position)
    }

    @Test("a transfer keeps its snapshot while that exists, even if there is a newer one")
    func keepsToItsSnapshot() {
        var cluster = Self.lagging(Self.limits { $0.trailingEntries = 3 })
        cluster.losing = { $0.snapshotChunk?.offset == 400 }
        cluster.run(ticks: 6)
        let old = cluster[1].snapshot.position
        cluster.commit(2)
        cluster.snapshot(1)
        cluster.losing = nil
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
        #expect(cluster[3].snapshot.position == old)
        #expect(cluster[3].log.last == cluster[1].log.last)
    }

    // MARK: Limits

    @Test("the number of bytes sent in a tick is limited")
    func throttled() {
        var cluster = Self.lagging(Self.limits { $0.snapshotBytesPerTickMax = 800 })
        cluster.snapshotBytes = 4_000
        cluster.run(ticks: 30)
        #expect(cluster.installed == 1)
        var bytesInTick = 0
        var most = 0
        for step in cluster.record ?? [] where step.id == NodeID(1) {
            if case .tick = step.input { bytesInTick = 0 }
            bytesInTick += step.effects.send.compactMap { $0.snapshotChunk?.bytes.count }
                .reduce(0, +)
            most = max(most, bytesInTick)
        }
        #expect(most == 800)
    }

    /// Nodes 3 to 5 lack compacted entries; two of them are served at a time.
    private static func manyLagging(
        streams: Int,
        adjust: (inout Limits) -> Void = { _ in }
    ) -> Cluster {
        let bounds = limits {
            $0.snapshotStreamsMax = streams
            adjust(&$0)
        }
        var cluster = Cluster(size: 7, limits: bounds)
        cluster.campaign(NodeID(1))
        cluster.run(ticks: 2)
        for id in 5...7 as ClosedRange<UInt64> { cluster.isolate(NodeID(id)) }
        cluster.commit(10)
        cluster.snapshot(1)
        cluster.cuts = []
        cluster.record = []
        return cluster
    }

    @Test("the number of followers that receive a snapshot at the same time is limited")
    func streamsBounded() {
        var cluster = Self.manyLagging(streams: 2)
        cluster.losing = { $0.snapshotChunk?.offset == 800 }
        // Before the first transfer has lost its turn.
        cluster.run(ticks: 5)
        #expect(Set(Self.fetches(cluster).map(\.follower)).count == 2)
        cluster.losing = nil
        cluster.run(ticks: 40)
        #expect(cluster.installed == 3)
    }

    @Test("followers that died during a transfer do not block the others")
    func deadStreams() {
        var cluster = Self.manyLagging(streams: 2)
        cluster.losing = { $0.snapshotChunk?.offset == 800 }
        cluster.run(ticks: 5)
        let served = Set(Self.fetches(cluster).map(\.follower))
        for id in served { cluster.crash(id) }
        cluster.losing = nil
        cluster.run(ticks: 60)
        #expect(served.count == 2)
        #expect(cluster.installed == 1)
    }

    @Test("live followers that cannot store a snapshot do not block the others")
    func stuckStreams() {
        var cluster = Self.manyLagging(streams: 2)
        cluster.hung = [NodeID(5), NodeID(6)]
        cluster.run(ticks: 60)
        #expect(cluster.installed == 1)
        #expect(cluster[7].snapshot == cluster[1].snapshot)
        #expect(Set(Self.fetches(cluster).map(\.follower)).count == 3, "all of them were served")
    }

    /// Each of them receives the whole snapshot, again and again.
    @Test("followers that find each snapshot damaged do not block the others")
    func streamsBegunAnew() {
        var cluster = Self.manyLagging(streams: 2)
        cluster.findsAllDamaged = [NodeID(5), NodeID(6)]
        cluster.run(ticks: 60)
        #expect(cluster.installed == 1)
        #expect(cluster[7].snapshot == cluster[1].snapshot)
        let begun = Self.fetches(cluster).count { $0.offset == 0 }
        #expect(begun > 5, "the transfers have restarted")
    }

    /// Its disk took longer for the chunk than the turn lasted.
    @Test("a chunk that a follower has stored after its turn counts")
    func lateAnswer() {
        var cluster = Self.manyLagging(streams: 1)
        cluster.hung = [NodeID(6), NodeID(7)]
        cluster.losing = { $0.from == NodeID(5) && $0.snapshotResponse != nil }
        func transfer() -> SnapshotTransfer? {
            let follower = cluster[1].progress.first { $0.id == NodeID(5) }
            guard case .snapshot(let transfer)? = follower?.state else { return nil }
            return transfer
        }
        for _ in 0..<30 where transfer()?.phase != .waiting || transfer()?.latestSent == nil {
            cluster.run(ticks: 1)
        }
        #expect(transfer()?.phase == .waiting)
        #expect(transfer()?.acknowledgedOffset == 0)
        let kept = SnapshotResponse(position: cluster[1].snapshot.position, nextOffset: 400)
        let term = cluster[1].term.rawValue
        cluster.step(
            NodeID(1),
            .received(message(from: 5, to: 1, term: term, .snapshotResponse(kept)))
        )
        #expect(transfer()?.acknowledgedOffset == 400)
    }

    @Test("a waiting transfer keeps its turn if there is a newer snapshot")
    func turnKept() {
        var cluster = Self.manyLagging(streams: 1)
        cluster.hung = [NodeID(5), NodeID(6)]
        for _ in 0..<60 where cluster.installed == 0 {
            cluster.run(ticks: 2)
            cluster.commit(1)
            cluster.snapshot(1)
        }
        #expect(cluster.installed == 1)
        #expect(cluster[7].log.base.index > LogIndex(10))
    }

    /// It dies each time after a few chunks, and the transfer restarts at once.
    @Test("a follower that dies repeatedly during transfers does not block the others")
    func restartingStream() {
        var cluster = Self.manyLagging(streams: 1) { $0.snapshotBytesPerTickMax = 800 }
        cluster.snapshotBytes = 8_000
        for _ in 0..<80 where cluster.installed < 2 {
            cluster.run(ticks: 1)
            cluster.crash(NodeID(5))
            cluster.restart(NodeID(5))
        }
        #expect(cluster[6].snapshot == cluster[1].snapshot)
        #expect(cluster[7].snapshot == cluster[1].snapshot)
    }

    // MARK: A slow follower

    /// Its window is full of lost appends, and the entries after them are compacted.
    @Test("a follower with a full window whose next entries are compacted gets a snapshot")
    func fullWindow() {
        var cluster = Cluster(
            size: 3,
            limits: Self.limits { $0.inflightMessagesMax = 4 }
        )
        cluster.campaign(NodeID(1))
        cluster.run(ticks: 2)
        cluster.isolate(NodeID(3))
        cluster.commit(20)
        cluster.snapshot(1)
        #expect(cluster[1].log.base.index > LogIndex(10))
        cluster.cuts = []
        cluster.run(ticks: 40)
        #expect(cluster.installed == 1)
        #expect(cluster[3].log.last == cluster[1].log.last)
    }

    @Test("a slow follower never keeps the leader from compacting its log")
    func neverPinned() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk != nil }
        for _ in 0..<5 {
            cluster.commit(5)
            cluster.run(ticks: 3)
            cluster.snapshot(1)
            #expect(cluster[1].log.base == cluster[1].snapshot.position)
        }
        #expect(cluster[1].log.count == 0)
    }

    /// After the old snapshot, the follower would still lack compacted entries.
    @Test("a snapshot that the log has left behind during its transfer is not completed")
    func overtakenTransfer() {
        var cluster = Self.lagging()
        cluster.losing = { $0.snapshotChunk?.isLast == true }
        cluster.run(ticks: 8)
        #expect(Self.fetches(cluster).contains { $0.offset > 0 })
        cluster.commit(5)
        cluster.snapshot(1)
        cluster.record = []
        cluster.losing = nil
        cluster.run(ticks: 40)
        #expect(cluster.installed == 1)
        #expect(Self.fetches(cluster).allSatisfy { $0.mark == cluster[1].snapshot })
        #expect(cluster[3].log.last == cluster[1].log.last)
    }

    /// The leader does not know that the follower has it.
    @Test("a follower with a snapshot that the log has left behind gets another one")
    func overtakenInstall() {
        var cluster = Self.lagging()
        cluster.losing = { message in
            guard message.from == NodeID(3), case .accepted = message.appendResponse else {
                return false
            }
            return true
        }
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
        cluster.commit(5)
        cluster.snapshot(1)
        cluster.losing = nil
        cluster.run(ticks: 40)
        #expect(cluster.installed == 2)
        #expect(cluster[3].log.last == cluster[1].log.last)
    }

    @Test("a learner that joins a group with a compacted log gets the snapshot, with the members")
    func joiner() {
        var cluster = Cluster(size: 3, outsiders: 1, limits: Self.limits())
        cluster.campaign(NodeID(1))
        cluster.commit(10)
        cluster.snapshot(1)
        cluster.add(4, .whenCaughtUp(replacing: NodeID(2)))
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
        #expect(cluster[4].membership.words == "1 3 4")
        #expect(cluster.failure == nil)
    }
}

// MARK: Unusable snapshots

extension SnapshotSendTests {
    /// The leader's disk may have lost or damaged it, and the leader itself never reads it.
    @Test(
        "if the newest snapshot is gone, the leader requests a new one and retries with heartbeats"
    )
    func newestGone() {
        var cluster = Self.lagging()
        let kept = cluster.contents
        cluster.contents[cluster[1].snapshot.position] = nil
        cluster.run(ticks: 20)
        let record = cluster.record ?? []
        #expect(record.contains { $0.id == NodeID(1) && $0.effects.isSnapshotWanted })
        #expect(Self.fetches(cluster).count <= 20, "at most one for each heartbeat")
        cluster.contents = kept
        cluster.run(ticks: 20)
        #expect(cluster.installed == 1)
    }

    /// It has one chunk, so a request for the first chunk could look like a repetition.
    @Test("a small snapshot that a follower found damaged is replaced, too")
    func smallDamaged() {
        var cluster = Self.lagging(Self.limits { $0.snapshotChunkBytesMax = 10_000 })
        let first = cluster[1].snapshot
        Self.damage(first, in: &cluster)
        cluster.run(ticks: 20)
        #expect((cluster.record ?? []).contains { $0.effects.isSnapshotWanted })
        #expect(cluster.installed == 1)
        #expect(cluster.failure == nil)
    }

    @Test("a snapshot that a follower found damaged is replaced by a new one")
    func damaged() {
        var cluster = Self.lagging()
        let first = cluster[1].snapshot
        Self.damage(first, in: &cluster)
        cluster.losing = { $0.snapshotChunk?.mark == first && $0.snapshotChunk?.offset == 0 }
        cluster.run(ticks: 10)
        let record = cluster.record ?? []
        #expect(record.contains { $0.id == NodeID(1) && $0.effects.isSnapshotWanted })
        // The driver creates a new one.
        cluster.commit(1)
        cluster.snapshot(1)
        #expect(cluster[1].snapshot != first)
        cluster.run(ticks: 20)
        #expect(cluster[3].snapshot == cluster[1].snapshot)
        #expect(cluster.failure == nil)
    }
}

extension Member.Work {
    fileprivate var isReceive: Bool {
        if case .receive = self { true } else { false }
    }
}
