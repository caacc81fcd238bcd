// A process of a `CopyCluster`. It connects to its peers' addresses, and passes hellos, notices and
// its files to `CopyCheck`, as the server's `PeerHandler` and `CopyWatch` do.

import Bytes
import NodeCore
import PeerWire
import RaftCore
import Replica
import Requests

final class CopyNode: BareNode {
    /// A data directory.
    struct Files {
        var disk = PlainDisk()
        var progress: [UInt8] = []
        /// The birth time of `progress`; 0 on a file system without birth times.
        var birth: UInt64
        var hasMark = false
    }

    private static let noticeTicks = 100
    private static let incarnation = Incarnation(rawValue: 1)!

    let host: String
    private(set) var check = CopyCheck()
    /// Whether this process has distrusted its log.
    private(set) var wasAlarmed = false
    /// The processes that have admitted a connection of this one, and when each last answered.
    private(set) var links: [NodeID: (target: CopyNode, answeredAt: Int)] = [:]
    /// The number of committed entries that the cluster has compared.
    var comparedCount = 0
    private unowned let copies: CopyCluster
    private let process: UInt64
    private var stored: Files

    init(_ id: NodeID, _ files: Files, at host: String, in cluster: CopyCluster) {
        (copies, stored, self.host, process) = (cluster, files, host, cluster.random.next())
        super.init(id, [files.disk], in: cluster)
        let isCopy = (try? check.load(files.progress, birth: files.birth)) == true
        if isCopy || files.hasMark { distrustLog() }
        storeProgress()
    }

    var files: Files {
        var files = stored
        files.disk = disks[0]
        return files
    }

    func storeProgress() {
        if stored.birth != 0 { stored.birth = copies.newBirth() }
        stored.progress = check.encoded(birth: stored.birth)
    }

    override func tick() {
        for peer in cluster.ids where peer != id { maintainLink(to: copies.member(peer)) }
        super.tick()
        if raft(0).leader != nil, !raft(0).isRepairing { stored.hasMark = false }
        copies.inspect(self)
    }

    private func maintainLink(to peer: CopyNode) {
        let answers = peer.isUp && cluster.delay(from: self, to: peer.id) != nil
        guard let link = links[peer.id] else { return answers ? connect(to: peer) : () }
        if answers, link.target === peer {
            links[peer.id]?.answeredAt = cluster.now
            if view.ticks.isMultiple(of: Self.noticeTicks) { sendNotice(to: peer) }
        } else if cluster.now > link.answeredAt + 1_000 {
            links[peer.id] = nil
            check.lostLink(to: peer.id, process: link.target.process)
        }
    }

    private func connect(to peer: CopyNode) {
        guard cluster.pause(of: peer.id) == 0 else { return }
        let hello = Hello(
            cluster: Simulator.cluster,
            node: id,
            groupCount: 1,
            incarnation: Self.incarnation,
            process: process
        )
        check.reached(peer.id, process: peer.process)
        guard peer.check.admit(hello, from: host, at: now) else {
            return check.lostLink(to: peer.id, process: peer.process)
        }
        links[peer.id] = (peer, cluster.now)
        sendNotice(to: peer)
    }

    private func sendNotice(to peer: CopyNode) {
        var notice = Notice(
            from: id,
            to: peer.id,
            isLowOnSpace: false,
            time: 0,
            recordedIncarnation: Self.incarnation
        )
        check.report(in: &notice, rows: disks[0].rows)
        cluster.send(from: self, to: peer.id) { [process] _ in peer.receive(notice, of: process) }
    }

    private func receive(_ notice: Notice, of process: UInt64) {
        check.receive(notice, of: process, at: now)
        guard check.isBehind(notice, rows: disks[0].rows, own: Self.incarnation) else { return }
        distrustLog()
        check.skip(past: notice.recordedProgress)
        storeProgress()
    }

    private func distrustLog() {
        groups[0].replica.distrustLog()
        core.markDirty(groups[0])
        (stored.hasMark, wasAlarmed) = (true, true)
    }

    /// Breaks the reference cycles.
    func dropLinks() { links = [:] }
}
