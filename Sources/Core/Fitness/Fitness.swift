// Judges whether this node is fit to lead. Each node judges itself, from its own measurements and
// the `Vitals` of its peers:
//
//     finding      if
//     stalls       the process keeps losing 150 ms of a second, and four times more than its peers
//     slow disk    its writes keep taking 100 ms, and four times longer than those of its peers
//     network      it has bad links to two peers that have fewer bad links themselves
//     unsteady     two peers have seen it crash or fall silent twice within five minutes
//     bad link     it has a bad link to a peer that is no more to blame; a third node should lead
//
// A finding lasts for a `Probation`. While most nodes have symptoms, they report them, but keep
// leading. If most links are bad, none counts. Whether the node can serve is judged by `Service`.
//
// It must never forbid a node to lead or vote: that node may have the only complete log.

package import RaftCore

package struct Fitness: Sendable {
    /// The measurements of one tick.
    package struct Sample: Sendable {
        /// Milliseconds of a monotonic clock.
        package var now: Int
        /// Each other member, and for how many ticks it has sent nothing.
        package var peers: [(id: NodeID, silentTicks: Int)]
        /// The processor time since the last tick, of the ticking thread and of all threads.
        package var threadMilliseconds = 0
        package var processMilliseconds = 0
        /// The writes to the log that have ended since the last tick, with their sums.
        package var writes = (count: 0, milliseconds: 0, bytes: 0)
        /// For how many ticks the disk has been busy with its current work.
        package var diskTicks = 0
        /// Whether the node's files are in place, and it can store snapshots.
        package var isCopy = true
        /// A time service may be changing the clock's speed, which a leader's timeouts follow.
        package var hasWrongClock = false

        package init(at now: Int, peers: [(id: NodeID, silentTicks: Int)]) {
            (self.now, self.peers) = (now, peers)
        }
    }

    private struct Peer: Sendable {
        let id: NodeID
        var isAlive = false
        /// `nil` while the peer is silent.
        var vitals: Vitals?
        var receivedAt = 0
        /// The process whose end or silence would be a failure.
        var watched: UInt64?
        var failedAt: Int?
        var suspicion = Probation()
        var link = LinkQuality()
        /// Since when this node shares the blame for a bad link to the peer.
        var blamedSince: Int?
        var badLink = Probation()
        var servedAt: Int?

        func hasFailed(justBefore now: Int) -> Bool {
            suspicion.isRunning(at: now) && failedAt.map { now - $0 < 10_000 } == true
        }

        /// A single failure costs no trust.
        mutating func fail(at now: Int) {
            if let failedAt, now - failedAt < Probation.memory { suspicion.restart(at: now) }
            failedAt = now
        }
    }

    /// After a fault, the links of a node break and return at somewhat different times.
    private static let settlingMilliseconds = 3_000
    /// A write may take longer by a millisecond for so many bytes, as when a node catches up.
    private static let bytesPerMillisecond = 20_000

    private let id: NodeID
    private let tickMilliseconds: Int
    private let electionTicks: Int
    private let diskStallTicks: Int
    /// The best standing that this node takes: `lastResort` if so configured, or `stopping`.
    package var bestStanding = Standing.fit {
        didSet { vitals.standing = max(vitals.standing, bestStanding) }
    }
    package private(set) var vitals = Vitals()
    package private(set) var judgement = Judgement()

    private var peers: [Peer] = []
    private var ticks = 0
    private var now = 0
    private var second = (start: 0, stalled: 0, writes: 0, writing: 0)
    private var stalls = Delay(floor: 150)
    private var disk = Delay(floor: 100)
    private var lastWrite = 0
    private var fullLinkAt = -Symptoms.memory
    private var symptoms = Symptoms()
    private var lastAilment: Ailment?
    private var probation = Probation()
    private var service = Service()

    package init(
        of id: NodeID,
        process: UInt64,
        tickMilliseconds: Int,
        electionTicks: Int,
        diskStallTicks: Int
    ) {
        (self.id, self.tickMilliseconds) = (id, tickMilliseconds)
        (self.electionTicks, self.diskStallTicks) = (electionTicks, diskStallTicks)
        vitals.process = process
    }

    // MARK: Inputs

    package mutating func receive(_ vitals: Vitals, from peer: NodeID) {
        guard let index = peers.firstIndex(where: { $0.id == peer }) else { return }
        if vitals.standing == .stopping {
            // A planned restart is no failure, and it usually follows a repair.
            peers[index] = Peer(id: peer)
        } else {
            if let watched = peers[index].watched, watched != vitals.process {
                peers[index].fail(at: now)
                peers[index].link = LinkQuality()
            }
            peers[index].watched = vitals.process
        }
        (peers[index].vitals, peers[index].receivedAt) = (vitals, ticks)
    }

    package mutating func record(_ traffic: Traffic, to peer: NodeID) {
        // The losses to a silent peer prove nothing about the link once the peer is back.
        guard let index = peers.firstIndex(where: { $0.id == peer && $0.vitals != nil }) else {
            return
        }
        peers[index].link.current += traffic
    }

    /// Records which peers have returned a full-size frame.
    package mutating func recordTest(reaching reached: [NodeID]) {
        let hasPassed = isMajority(1 + peers.count { reached.contains($0.id) })
        // The silence of dead peers proves nothing.
        if hasPassed || hasWitnesses && !isAnyLinkFull { service.recordTest(hasPassed: hasPassed) }
    }

    /// Notes that this node sends much to others than its peers, such as a backup.
    package mutating func recordBulkTransfer() { fullLinkAt = now }

    /// Returns `true` if `vitals` and `judgement` are new, and the vitals must be sent.
    package mutating func tick(_ sample: Sample) -> Bool {
        ticks += 1
        if ticks == 1 { (now, second.start) = (sample.now, sample.now) }
        // A busy node is not sick: its load would follow the groups to their next leader.
        let busy = 3 * sample.threadMilliseconds + min(100, sample.processMilliseconds)
        let stalled = sample.now - now - tickMilliseconds - busy
        if stalled >= 20 { second.stalled += stalled }
        now = sample.now
        second.writes += sample.writes.count
        second.writing +=
            sample.writes.milliseconds - sample.writes.bytes / Self.bytesPerMillisecond
        if sample.writes.count > 0 { lastWrite = sample.writes.milliseconds / sample.writes.count }
        watch(sample.peers)
        let waiting = min(sample.diskTicks * tickMilliseconds, Vitals.millisecondsMax)
        if now - second.start >= 1_000 { endSecond(diskWaiting: waiting) }
        guard ticks.isMultiple(of: max(1, min(electionTicks / 3, 250 / tickMilliseconds))) else {
            return false
        }
        vitals.stalledMilliseconds = stalls.recent
        vitals.diskMilliseconds = max(disk.recent, waiting)
        vitals.writeMilliseconds = min(max(lastWrite, waiting), Vitals.millisecondsMax)
        vitals.complaints = peers.filter { $0.vitals == nil || $0.link.isBad }.map(\.id)
        vitals.doubts = peers.filter { $0.vitals == nil || $0.link.isDoubtful }.map(\.id)
        vitals.suspects = peers.filter { $0.suspicion.isRunning(at: now) }.map(\.id)
        vitals.recentSuspects = peers.filter { $0.hasFailed(justBefore: now) }.map(\.id)
        judgeLinks()
        if service.hasFailedTest { find(.network) }
        // Hand over in time: at `diskStallTicks` a leader steps down without a successor.
        let isDiskStuck =
            sample.diskTicks > diskStallTicks / 2
            && disk.standsOut(waiting, among: reports.map(\.diskMilliseconds))
        let byClock: Standing = sample.hasWrongClock ? .lastResort : .fit
        conclude(atBest: !sample.isCopy ? .lowOnSpace : isDiskStuck ? .unfit : byClock)
        judgeService()
        return true
    }

    // MARK: Findings

    private var reports: [Vitals] { peers.compactMap(\.vitals) }

    private func isMajority(_ count: Int) -> Bool { 2 * count > peers.count + 1 }

    /// Without a majority, a node cannot tell its own faults from those of the others.
    private var hasWitnesses: Bool { isMajority(1 + peers.count { $0.vitals != nil }) }

    private var ailment: Ailment? { probation.isRunning(at: now) ? lastAilment : nil }

    private var isAnyLinkFull: Bool { vitals.fillsLink || reports.contains(where: \.fillsLink) }

    private mutating func find(_ new: Ailment) {
        symptoms.record(new, at: now)
        lastAilment = symptoms.first(at: now)
        probation.restart(at: now)
    }

    private mutating func watch(_ members: [(id: NodeID, silentTicks: Int)]) {
        if !members.elementsEqual(peers, by: { $0.id == $1.id }) {
            peers = members.map { member in
                peers.first { $0.id == member.id } ?? Peer(id: member.id)
            }
        }
        for (index, member) in members.enumerated() {
            peers[index].isAlive = member.silentTicks <= electionTicks
            if !peers[index].isAlive || ticks - peers[index].receivedAt > 10 * electionTicks {
                peers[index].vitals = nil
            }
        }
        // If this node is the one that is cut off, its other peers are silent too by then.
        for index in peers.indices where members[index].silentTicks > electionTicks * 3 / 2 {
            if peers[index].watched.take() != nil, hasWitnesses { peers[index].fail(at: now) }
            if peers[index].suspicion.isRunning(at: now) { peers[index].suspicion.restart(at: now) }
        }
    }

    private mutating func endSecond(diskWaiting: Int) {
        if stalls.record(second.stalled, among: reports.map(\.stalledMilliseconds)) {
            find(.stalls)
        }
        let mean = second.writes > 0 ? max(0, second.writing) / second.writes : diskWaiting
        // An idle disk keeps its history, so that a relapse shows at its first write.
        if second.writes > 0 || diskWaiting >= disk.floor,
            disk.record(mean, among: reports.map(\.diskMilliseconds))
        {
            find(.slowDisk)
        }
        if peers.contains(where: \.link.isFull) { fullLinkAt = now }
        vitals.fillsLink = now - fullLinkAt < Symptoms.memory
        let isFull = isAnyLinkFull
        for index in peers.indices { peers[index].link.endSecond(isAnyLinkFull: isFull) }
        second = (now, 0, 0, 0)
    }

    /// Returns the links that either end lists, by each end.
    private func links(_ list: (Vitals) -> [NodeID]) -> [NodeID: Set<NodeID>] {
        var links: [NodeID: Set<NodeID>] = [:]
        for (node, report) in [(id, vitals)] + peers.map({ ($0.id, $0.vitals) }) {
            for other in report.map(list) ?? [] {
                links[node, default: []].insert(other)
                links[other, default: []].insert(node)
            }
        }
        return links
    }

    /// Blames a bad link on the end that has more of them, or else on both.
    private mutating func judgeLinks() {
        let (badLinks, doubtful) = (links(\.complaints), links(\.doubts))
        let areMostBad = isMajority(doubtful.values.count { isMajority($0.count) })
        let own = hasWitnesses && !areMostBad ? badLinks[id] ?? [] : []
        var (ownFaults, isConfirmed) = (0, false)
        for (index, peer) in peers.enumerated() {
            let theirs = badLinks[peer.id]?.count ?? 0
            // A peer that is cured, or has only a slow disk, explains no second bad link.
            let isPeerSick =
                peer.vitals.map { own.count > 1 ? !Service.isServing($0) : $0.ailment != nil }
            let isPeerToBlame = isPeerSick == true || theirs > max(1, own.count)
            if isPeerToBlame { peers[index].badLink = Probation() }
            guard own.contains(peer.id), !isPeerToBlame else {
                peers[index].blamedSince = nil
                continue
            }
            let since = peer.blamedSince ?? now
            peers[index].blamedSince = since
            let isLasting = now - since >= Self.settlingMilliseconds
            if isLasting { peers[index].badLink.restart(at: now) }
            // If all links are bad, one node is the first to notice that.
            guard own.count > doubtful[peer.id]?.count ?? 0 || ailment == .network else { continue }
            ownFaults += 1
            isConfirmed = isConfirmed || isLasting || peer.link.isBad
        }
        // An unfit node has less traffic, and may show its fault on only one link.
        if isConfirmed, ownFaults >= 2 || ailment == .network { find(.network) }
    }

    private mutating func conclude(atBest: Standing) {
        let accusers = peers.filter { $0.vitals?.suspects.contains(id) == true }.map(\.id)
        let hasJustFailed = reports.count { $0.recentSuspects.contains(id) } >= 2
        let symptom = symptoms.first(at: now) ?? (hasJustFailed ? .unsteady : nil)
        vitals.ailment = symptom ?? ailment ?? (accusers.count >= 2 ? .unsteady : nil)
        vitals.hasSymptom = symptom != nil
        let isEpidemic = isMajority((reports + [vitals]).count(where: \.hasSymptom))
        var new = Judgement()
        (new.ailment, new.hasSymptom) = (vitals.ailment, vitals.hasSymptom)
        new.voteTicks[id] = voteTicks(vitals)
        for (index, peer) in peers.enumerated() {
            // A node with a bad network suspects all its peers, and must still hand over to them.
            let isSuspect =
                !isEpidemic && vitals.ailment == nil && peer.suspicion.isRunning(at: now)
            // Two nodes suspect each other if the link between them keeps failing.
            let isFlapping = isSuspect && accusers == [peer.id] && peer.vitals?.ailment == nil
            if isFlapping { peers[index].badLink.restart(at: now) }
            // Every other symptom also makes good links look bad.
            if ![nil, .slowDisk].contains(symptom) || vitals.ailment == .network {
                peers[index].badLink = Probation()
            }
            if peers[index].badLink.isRunning(at: now) { new.badLinks.append(peer.id) }
            let standing = max(peer.vitals?.standing ?? .fit, isSuspect ? .onProbation : .fit)
            if standing > .fit { new.peerStandings[peer.id] = standing }
            if peer.isAlive { new.voteTicks[peer.id] = peer.vitals.map(voteTicks) ?? 0 }
            if let report = peer.vitals,
                report.stalledMilliseconds >= stalls.floor || peer.link.isBad
            {
                new.shakyPeers.append(peer.id)
            }
        }
        if !hasWitnesses || isMajority(new.shakyPeers.count) { new.shakyPeers = [] }
        new.standing = max(bestStanding, atBest, new.badLinks.isEmpty ? .fit : .badLink)
        if new.ailment != nil, !isEpidemic {
            new.standing = max(new.standing, new.hasSymptom ? .unfit : .onProbation)
        }
        vitals.standing = new.standing
        judgement = new
    }

    private mutating func judgeService() {
        for (index, peer) in peers.enumerated() {
            if peer.vitals.map(Service.isServing) ?? peer.isAlive {
                peers[index].servedAt = now
            } else if peer.vitals != nil {
                peers[index].servedAt = nil
            }
        }
        // To a node with a bad network, healthy peers fall silent for moments.
        let serving = peers.count { $0.servedAt.map { now - $0 < Symptoms.memory } == true }
        let obstacle = service.obstacle(vitals, at: now)
        judgement.sendsClientsAway = isMajority(serving) ? obstacle : nil
        judgement.needsTest = service.needsTest(vitals)
    }

    /// The candidate, and then each voter, needs three syncs.
    private func voteTicks(_ vitals: Vitals) -> Int {
        vitals.writeMilliseconds < disk.floor / 2
            ? 0 : min(6 * vitals.writeMilliseconds, 20_000) / tickMilliseconds
    }
}
