// Detects copies of a node: a second process, and files that are older than those it last ran on.
//
// The member is the process that a link reaches at the member's address. Its progress is the number
// of rows that it has stored. It reports that in its notices, and its peers report it back.
//
//     evidence                                          result
//     a hello of another process, while a link is open  refused
//     a notice of the member, a second after that       a clone: named, and refused while it runs
//     a link reaches another process                    that process is the member
//     a peer knows more progress than this node has     this node repairs (`Distrust.swift`)
//
// The format of `encoded`:
//
//     birth time of the file u64 | base u64 | count | id u64 and progress u64 of each peer |
//     CRC-32C u32 of all of this

package import Bytes
package import RaftCore

package struct CopyCheck: Sendable {
    private struct Member {
        var process: UInt64
        var links = 0
        /// The refusals of other processes, of which the first may be a restarted member's.
        var rival: (host: String, since: Instant, until: Instant)?
        var isCloned = false
    }

    /// Added to this node's rows, so that its progress still grows after it has lost some.
    package var base: UInt64 = 0
    /// The highest progress that each peer has reported.
    private var progress: [NodeID: UInt64] = [:]
    private var members: [NodeID: Member] = [:]

    package init() {}

    package mutating func reached(_ node: NodeID, process: UInt64) {
        if members[node]?.process != process { members[node] = Member(process: process) }
        members[node]?.links += 1
    }

    package mutating func lostLink(to node: NodeID, process: UInt64) {
        if members[node]?.process == process { members[node]?.links -= 1 }
    }

    /// Returns whether a connection that `host` has opened may stay open.
    package mutating func admit(_ hello: Hello, from host: String, at now: Instant) -> Bool {
        guard var member = members[hello.node], let process = hello.process,
            process != member.process
        else { return true }
        if let rival = member.rival, rival.until < now {
            (member.rival, member.isCloned) = (nil, false)
        }
        guard member.links > 0 || member.isCloned else { return true }
        member.rival = (host, member.rival?.since ?? now, now.advanced(by: Limits.rivalTime))
        members[hello.node] = member
        return false
    }

    /// Records a notice, if the member has sent it. `process` is that of its connection's hello.
    package mutating func receive(_ notice: Notice, of process: UInt64?, at now: Instant) {
        guard let member = members[notice.from], member.process == process ?? member.process
        else { return }
        progress[notice.from] = max(progress[notice.from] ?? 0, notice.progress)
        guard let rival = member.rival, rival.since.advanced(by: Limits.lateNoticeTime) < now
        else { return }
        members[notice.from]?.isCloned = true
    }

    /// Returns the host of a running clone, for each node that has one.
    package func clones(at now: Instant) -> [NodeID: String] {
        members.compactMapValues { member in
            member.rival.flatMap { member.isCloned && now <= $0.until ? $0.host : nil }
        }
    }

    /// Adds both nodes' progress to a notice. This node has stored `rows`.
    package func report(in notice: inout Notice, rows: UInt64) {
        (notice.progress, notice.recordedProgress) = (base &+ rows, progress[notice.to] ?? 0)
    }

    /// Whether this node's files, which have stored `rows`, are older than the sender knows them.
    package func isBehind(_ notice: Notice, rows: UInt64, own: Incarnation) -> Bool {
        notice.recordedIncarnation == own && notice.recordedProgress > base &+ rows
    }

    /// Raises this node's progress above `lost`, and above what other peers can know.
    package mutating func skip(past lost: UInt64) { base = max(base, lost) &+ Limits.rowsSkipped }

    package func encoded(birth: UInt64) -> [UInt8] {
        var writer = ByteWriter(capacity: 24 + 16 * progress.count)
        for word in [birth, base] { writer.write(word) }
        writer.writeCount(progress.count)
        for (node, rows) in progress { for word in [node.rawValue, rows] { writer.write(word) } }
        writer.write(CRC32C.checksum(writer.bytes))
        return writer.bytes
    }

    /// Decodes `encoded`. Returns whether its file, which has the time `birth` now, is a copy. A
    /// file system without birth times has 0.
    package mutating func load(_ bytes: [UInt8], birth: UInt64) throws(DecodeError) -> Bool {
        var reader = try ByteReader(checked: bytes[...])
        let written = try reader.readUInt64()
        base = try reader.readUInt64()
        for _ in 0..<(try reader.readCount(limit: Limits.knownPeersMax)) {
            let node = NodeID(try reader.readUInt64())
            progress[node] = try reader.readUInt64()
        }
        return written != birth && written != 0 && birth != 0
    }
}
