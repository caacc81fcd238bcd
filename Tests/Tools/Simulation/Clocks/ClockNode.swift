// A process of a `ClockCluster`. It has its host's clocks, and reports them as the server does.

import NodeCore
import RaftCore
import Replica
import Requests

final class ClockNode: BareNode {
    private unowned let clocked: ClockCluster
    private let startedAt: Int
    /// The latest term from whose leader a chain of messages has reached this process.
    private var knownTerm: Term?
    private var ledTerm: Term?
    /// The start of each peer's process that has the latest report, and the tick of that.
    private var reported: [NodeID: (process: Int, tick: Int)] = [:]

    init(_ id: NodeID, _ disks: [PlainDisk], in cluster: ClockCluster) {
        (clocked, startedAt) = (cluster, cluster.now)
        super.init(id, disks, in: cluster)
        core.hostClocks = HostClocks()
    }

    private var clock: NodeClock { clocked.clocks[Int(id.rawValue) - 1] }
    override var now: Instant { clock.instant(at: clocked.nanoseconds) }
    override var timeOfDay: HostTime { clock.wallTime(at: clocked.nanoseconds) }

    override func tickLinks() { for peer in core.peers { report(to: peer.id) } }

    /// A report is due on each new connection, and every second.
    private func report(to peer: NodeID) {
        let process = (cluster.node(peer) as? ClockNode)?.startedAt ?? 0
        guard cluster.delay(from: self, to: peer) != nil else { return reported[peer] = nil }
        if let last = reported[peer], last.process == process, view.ticks < last.tick + 20 {
            return
        }
        reported[peer] = (process, view.ticks)
        cluster.send(from: self, to: peer) { [id, timeOfDay] in
            $0.core.peer(id)?.markAlive(at: $0.view.ticks)
            $0.core.receive(timeOfDay, from: id, at: $0.now)
        }
    }

    override func post(_ message: Message, of group: GroupID) {
        report(to: message.to)
        if case .appendRequest = message.body, ledTerm != message.term {
            clocked.recordLeader(id, in: message.term, knownTerm: knownTerm)
            (knownTerm, ledTerm) = (message.term, message.term)
        }
        cluster.send(from: self, to: message.to) { [knownTerm] receiver in
            receiver.core.receive(message, for: group, at: receiver.now)
            guard let receiver = receiver as? ClockNode, let knownTerm,
                knownTerm <= receiver.raft(0).term
            else { return }
            switch message.body {
            case .heartbeat, .appendRequest, .preVoteResponse, .voteResponse:
                receiver.knownTerm = max(receiver.knownTerm ?? knownTerm, knownTerm)
            default: break
            }
        }
    }

    override func executeEffects(of group: LocalGroup) {
        super.executeEffects(of: group)
        group.replica.inspect { clocked.checkLog(of: $0) }
    }
}
