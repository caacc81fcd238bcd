// Makes machines and links of a simulated cluster sick, while clients write to all its groups.
// `SickCluster` and `TwiceSickCluster` choose the faults, and check the results.

import Fitness
import Keyspace
import NIOConcurrencyHelpers
import NodeCore
import RaftCore
import StateMachine

class SickMachines: BareCluster {
    enum Fault: CaseIterable {
        case slowDisk, stutter, loss, wrongMTU, cutLink, flapping, crashLoop
        /// These must not make any node unfit.
        case allDisksSlow, allLinksLossy, restarts, outage, slowDisksAndRestart
        case slowDiskAndDeath, stutterAndDeath

        var restartCount: Int { self == .restarts ? 4 : self == .slowDisksAndRestart ? 1 : 0 }
        var slowsAllDisks: Bool { self == .allDisksSlow || self == .slowDisksAndRestart }
        var hasDeath: Bool { self == .slowDiskAndDeath || self == .stutterAndDeath }

        var ailment: Ailment? {
            switch self {
            case .slowDisk, .slowDiskAndDeath: .slowDisk
            case .stutter, .stutterAndDeath: .stalls
            case .loss, .wrongMTU: .network
            case .flapping, .crashLoop: .unsteady
            case .cutLink, .allDisksSlow, .allLinksLossy, .restarts, .outage, .slowDisksAndRestart:
                nil
            }
        }
    }

    struct Episode {
        let fault: Fault
        let sick: NodeID
        /// The other end of a cut link, or the node that dies.
        let other: NodeID
        let time: Range<Int>
    }

    static let groups = 0..<3

    let episodes: [Episode]
    private let slowSync: Int
    /// The processes that have ended.
    private(set) var ended: [BareNode] = []

    init(_ episodes: [Episode], nodeCount: Int, random: Stream) {
        var random = random
        (self.episodes, slowSync) = (episodes, random.between(120...350))
        super.init(nodeCount: nodeCount, random: random)
        nodes = ids.map { BareNode($0, Self.groups.map { _ in PlainDisk() }, in: self) }
        work()
    }

    var leaders: [RaftNode?] { Self.groups.map { leader(of: $0)?.raft($0) } }
    var isBalanced: Bool { zip(leaders, ids).allSatisfy { $0?.id == $1 } }

    /// Twice a second, writes to each group, and sends the large frames of clients and tests.
    private func work() {
        after(500, work)
        let command = Command.call(Call(plain: "SET", "key", value: [1]))
        for node in nodes {
            node.after(0) { [self] in
                for group in Self.groups where node.raft(group).isLeader {
                    node.submit(command, of: 0, to: group)
                }
                sendLargeFrames(from: node)
            }
        }
    }

    private func sendLargeFrames(from node: BareNode) {
        let narrow = current.filter { $0.fault == .wrongMTU }.map(\.sick)
        let peers = ids.filter { $0 != node.id }
        let passing = peers.filter { !narrow.contains($0) && !narrow.contains(node.id) }
        let reached = node.judgement.needsTest ? passing.filter { isReached($0, from: node) } : nil
        node.core.shared.fitness.withLockedValue { fitness in
            if let reached { fitness.recordTest(reaching: reached) }
            guard narrow.contains(node.id), node.judgement.sendsClientsAway == nil else { return }
            for peer in peers { fitness.record(Traffic(failures: 1), to: peer) }
        }
    }

    private func isReached(_ id: NodeID, from source: BareNode) -> Bool {
        node(id).isUp && delay(from: source, to: id) != nil
    }

    // MARK: Faults

    private var current: [Episode] { episodes.filter { $0.time.contains(now) } }

    func crash(_ id: NodeID, for milliseconds: Int) {
        let old = node(id)
        old.core.isStopped = true
        ended.append(old)
        after(milliseconds) { self.nodes[Int(id.rawValue) - 1] = BareNode(id, old.disks, in: self) }
    }

    override func syncTime(at id: NodeID) -> Int {
        current.contains {
            $0.fault.slowsAllDisks || $0.sick == id && $0.fault.ailment == .slowDisk
        }
            ? slowSync : 2
    }

    override func pause(of id: NodeID) -> Int {
        for episode in episodes
        where episode.sick == id && episode.time.contains(now) && episode.fault.ailment == .stalls {
            return max(0, 300 - now % 600)
        }
        return 0
    }

    override func delay(from source: BareNode, to id: NodeID) -> Int? {
        var isLost = false
        for episode in episodes where episode.time.contains(now) {
            let isHit = source.id == episode.sick || id == episode.sick
            switch episode.fault {
            case .cutLink where isHit && [source.id, id].contains(episode.other): return nil
            case .flapping where isHit && (now - episode.time.lowerBound) % 7_000 < 1_200:
                return nil
            case .outage where isHit: return nil
            case .loss where isHit, .allLinksLossy: isLost = random.oneIn(8)
            default: break
            }
        }
        let traffic = Traffic(sentPackets: 1, lostPackets: isLost ? 1 : 0)
        source.core.shared.fitness.withLockedValue { $0.record(traffic, to: id) }
        return isLost ? 100 : 1
    }
}
