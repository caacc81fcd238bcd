// Starts clones and old images of a minority, at the worst moments, between harmless restarts.
// It checks:
//
//     no term has two leaders, and no committed entry is replaced
//     each peer names a clone, and admits none beside the member
//     without a copy, no node is named and none repairs
//     a cluster of copies elects no leader until the operator keeps their data
//     after each story all nodes vote, and writes continue

import Keyspace
import NodeCore
import PeerWire
import RaftCore
import StateMachine

final class CopyCluster: BareCluster {
    enum Story: CaseIterable {
        case restarts, clone, imageWithLaggards, imageWithDeposedLeader, allCopied
    }

    /// Longer than the time between two notices: the peers cannot detect a younger image of a disk.
    private static let imageAge = 5_500

    private(set) var counts = Counts()
    private let stories: [Story]
    private let hasBirthTimes: Bool
    private var lastBirth: UInt64 = 0
    private var processes: [CopyNode] = []
    /// The processes that may distrust their logs.
    private var suspects: Set<ObjectIdentifier> = []
    private var cloned: (id: NodeID, until: Int)?
    private var cuts: Set<Set<NodeID>> = []
    private var paused: NodeID?
    private var committed: [Term] = []
    private var leaders: [Term: ObjectIdentifier] = [:]

    init(seed: UInt64, story: Story? = nil) {
        var random = Stream(seed: seed, .copies)
        stories = (0..<3).map { _ in story ?? random.pick(Story.allCases) }
        hasBirthTimes = story == .allCopied || !random.oneIn(3)
        let count = random.pick([3, 3, 5])
        super.init(nodeCount: count, random: random)
        nodes = ids.map { boot($0, CopyNode.Files(birth: newBirth()), isCopy: false) }
        write()
    }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer {
            end()
            for process in processes { process.dropLinks() }
        }
        heal()
        for story in stories where failure == nil {
            play(story)
            heal()
            if let failure { return "\(story) of \(ids.count) nodes: \(failure)" }
        }
        return failure
    }

    func member(_ id: NodeID) -> CopyNode { processes.first { $0 === node(id) }! }

    func newBirth() -> UInt64 {
        lastBirth += 1
        return hasBirthTimes ? lastBirth : 0
    }

    // MARK: Stories

    private func play(_ story: Story) {
        guard let leader = leader(of: 0)?.id else { return fail("no leader") }
        var followers = ids.filter { $0 != leader }
        random.shuffle(&followers)
        let victims = Array(followers.prefix(ids.count / 2))
        let others = Array(followers.suffix(ids.count / 2))
        switch story {
        case .restarts:
            for id in [leader] + followers {
                stop(id, isOrderly: random.oneIn(2))
                wait(random.between(1...1_500))
                start(id, member(id).files, isCopy: false)
                wait(random.between(1...3_000))
            }
        case .clone: runClone(of: random.pick(ids))
        case .imageWithLaggards:
            let images = takeImages(of: victims)
            cut([leader], from: others)
            wait(400)
            stop(leader, isOrderly: false)
            for (id, image) in zip(victims, images) { start(id, image, isCopy: true) }
            wait(5_000)
        case .imageWithDeposedLeader:
            let images = takeImages(of: victims)
            cut([leader], from: followers)
            paused = leader
            wait(4_000)
            cuts = []
            cut([leader] + victims, from: others)
            for (id, image) in zip(victims, images) { start(id, image, isCopy: true) }
            wait(1_100)
            paused = nil
            wait(3_000)
        case .allCopied where hasBirthTimes:
            for id in ids { stop(id, isOrderly: true) }
            for id in ids { start(id, copy(member(id).files), isCopy: true) }
            wait(4_000)
            if self.leader(of: 0) != nil { fail("copies have elected a leader") }
            for id in ids {
                var files = member(id).files
                files.hasMark = false
                start(id, files, isCopy: false)
            }
        case .allCopied: break
        }
    }

    /// Returns copies of the files, or images of the disks, which keep the birth times.
    private func takeImages(of victims: [NodeID]) -> [CopyNode.Files] {
        let copiesFiles = hasBirthTimes && random.oneIn(2)
        let images = victims.map { copiesFiles ? copy(member($0).files) : member($0).files }
        wait(copiesFiles ? random.between(1...3_000) : Self.imageAge)
        counts[.copiedDisks] += UInt64(victims.count)
        return images
    }

    private func runClone(of id: NodeID) {
        let clone = boot(id, takeImages(of: [id])[0], at: "clone", isCopy: true)
        cloned = (id, .max)
        // The clone's first tick, the time for late notices, and the member's next notice.
        wait(1_000 + 1_000 + Self.imageAge)
        let peers = ids.filter { $0 != id }
        for peer in peers where member(peer).check.clones(at: clone.now) != [id: "clone"] {
            fail("node \(peer.rawValue) does not name the clone of node \(id.rawValue)")
        }
        counts[.clones] += 1
        // A minority and the clone would be a majority.
        let rack = Array(peers.prefix(ids.count / 2))
        cut(rack, from: ids.filter { !rack.contains($0) })
        wait(4_000)
        if !clone.links.isEmpty { fail("a node has admitted the clone of node \(id.rawValue)") }
        if random.oneIn(2) {
            stop(id, isOrderly: false)
            nodes[Int(id.rawValue) - 1] = clone
        } else {
            clone.core.isStopped = true
        }
        cuts = []
        cloned = (id, now + 11_000)
        wait(11_000)
    }

    private func heal() {
        cuts = []
        for id in ids where !node(id).isUp { start(id, member(id).files, isCopy: false) }
        let (count, end) = (committed.count, now + 20_000)
        // The wait lets all peers learn each node's progress.
        wait(Self.imageAge)
        while failure == nil, leader(of: 0) == nil || ids.contains(where: { lags($0, count + 9) }) {
            if now > end { fail("a node does not repair its log, or writes do not continue") }
            wait(100)
        }
    }

    private func lags(_ id: NodeID, _ count: Int) -> Bool {
        member(id).comparedCount < count || member(id).files.hasMark
    }

    // MARK: Checks

    func inspect(_ node: CopyNode) {
        let (raft, name) = (node.raft(0), "node \(node.id.rawValue)")
        let process = ObjectIdentifier(node)
        if raft.isLeader, leaders.updateValue(process, forKey: raft.term) ?? process != process {
            fail("term \(raft.term.rawValue) has two leaders")
        }
        for entry in node.disks[0].entries.dropFirst(node.comparedCount) {
            guard entry.index <= min(raft.commit, raft.log.durable) else { break }
            if committed.count == node.comparedCount { committed.append(entry.term) }
            if committed[node.comparedCount] != entry.term {
                fail("\(name) has replaced the committed entry \(entry.index.rawValue)")
            }
            node.comparedCount += 1
        }
        if node.wasAlarmed, !suspects.contains(process) { fail("\(name) repairs without a cause") }
        let allowed = cloned.flatMap { now <= $0.until ? $0.id : nil }
        if node.check.clones(at: node.now).keys.contains(where: { $0 != allowed }) {
            fail("\(name) names a clone that does not run")
        }
    }

    // MARK: Processes and the network

    private func boot(_ id: NodeID, _ files: CopyNode.Files, at host: String = "own", isCopy: Bool)
        -> CopyNode
    {
        let node = CopyNode(id, files, at: host, in: self)
        processes.append(node)
        if isCopy { suspects.insert(ObjectIdentifier(node)) }
        return node
    }

    private func start(_ id: NodeID, _ files: CopyNode.Files, isCopy: Bool) {
        stop(id, isOrderly: false)
        nodes[Int(id.rawValue) - 1] = boot(id, files, isCopy: isCopy)
    }

    private func stop(_ id: NodeID, isOrderly: Bool) {
        if isOrderly { member(id).storeProgress() }
        node(id).core.isStopped = true
    }

    private func copy(_ files: CopyNode.Files) -> CopyNode.Files {
        var copy = files
        copy.birth = newBirth()
        return copy
    }

    private func cut(_ some: [NodeID], from others: [NodeID]) {
        for one in some { for other in others { cuts.insert([one, other]) } }
    }

    private func wait(_ milliseconds: Int) { advance(to: now + milliseconds) }

    private func write() {
        after(100, write)
        let command = Command.call(Call(plain: "SET", "key", value: [1]))
        for node in processes where node.isUp && node.id != paused && node.raft(0).isLeader {
            node.submit(command, of: 0, to: 0)
        }
    }

    override func pause(of id: NodeID) -> Int { id == paused ? 10 : 0 }

    /// A clone stands in the rack of the nodes that its member cannot reach.
    override func delay(from source: BareNode, to id: NodeID) -> Int? {
        source === node(source.id) && cuts.contains([source.id, id]) ? nil : 1
    }

    override func send(
        from source: BareNode,
        to id: NodeID,
        _ deliver: @escaping (BareNode) -> Void
    ) {
        guard (source as? CopyNode)?.links[id]?.target === node(id) else { return }
        super.send(from: source, to: id, deliver)
    }
}
