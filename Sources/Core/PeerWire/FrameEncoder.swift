// Encodes the frames of one link (a connection to a peer). A turn is one iteration of the sender's
// event loop, whose output is flushed together. Most messages are encoded at once. Heartbeats and
// their responses are kept until the turn ends, for two reasons:
//
// - From version 2, the heartbeats of all groups share one frame. Read requests travel with them.
// - They must not wait behind other messages of the same turn. An append can be half a megabyte,
//   a turn can send several to one peer, and a late heartbeat causes an election or an expired
//   lease. So they have a separate buffer, which the link passes to the socket first: inserting
//   them at the front of a shared buffer would mean moving all the appends.
//
// Raft does not depend on the order: a heartbeat's commit index is at most what its receiver is
// known to have, whatever appends are in flight. (Data that earlier turns passed to the socket is
// still sent first. The windows of RaftCore and of the link limit it.)

import Bytes
package import Fitness
package import NIOCore
package import RaftCore

/// The result of encoding a message.
package enum Encoding: Hashable, Sendable {
    /// The message is in the buffer.
    case written
    /// `FrameEncoder.finishTurn` will write the message.
    case deferred
    /// The message needs a later version than the peer supports (see `CodecVersion.v2`). It is
    /// treated as lost, which Raft allows for any message. An append with a membership entry is
    /// such a message, so after a membership change the group continues without any member that
    /// only supports version 1, until that member is upgraded.
    case unsupportedByPeer
}

/// Encodes the frames of one link, in a version that its receiver supports.
package struct FrameEncoder: Sendable {
    /// The version of the next frames. It can change at any time: each frame contains its version.
    package var version: CodecVersion
    private let cluster: ClusterID
    /// Reused for all frames, so that encoding does not allocate once it has grown.
    private var scratch = ByteWriter(capacity: 4_096)
    /// The heartbeats and responses that wait for `finishTurn`. The first one sets the node ids.
    private var deferred = Heartbeats(from: NodeID(0), to: NodeID(0))

    package init(cluster: ClusterID, version: CodecVersion) {
        self.cluster = cluster
        self.version = version
    }

    /// Appends the frames of `hello` to `buffer`, which start a connection to `peer`. A node of any
    /// version can read them.
    package mutating func encode(_ hello: Hello, to peer: NodeID, into buffer: inout ByteBuffer) {
        begin(.hello, .v1)
        scratch.write(hello.cluster)
        scratch.write(hello.node.rawValue)
        scratch.write(hello.groupCount)
        finish(into: &buffer)
        guard hello.needsSupplement else { return }
        write(hello.supplement(to: peer), GroupID(0), .v1, into: &buffer)
    }

    /// Appends the frame of one group's message to `buffer`. Heartbeats are deferred until
    /// `finishTurn`.
    @discardableResult
    package mutating func encode(
        _ message: Message,
        group: GroupID,
        into buffer: inout ByteBuffer
    ) -> Encoding {
        switch message.body {
        case .heartbeat(let heartbeat):
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.beats.append(
                .init(group: group, term: message.term, heartbeat: heartbeat, time: message.time)
            )
            return .deferred
        case .heartbeatResponse(let response):
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.answers.append(.init(group: group, term: message.term, response: response))
            return .deferred
        case .readRequest, .readResponse:
            guard version >= .v3 else { return .unsupportedByPeer }
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.reads.append(.init(group: group, term: message.term, body: message.body))
            return .deferred
        case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .appendRequest,
            .appendResponse, .timeoutNow, .snapshotChunk, .snapshotResponse, .fingerprint, .uses,
            .repairRequest, .repairResponse, .lossCheckRequest, .lossCheckResponse:
            if version == .v1, CodecVersion(neededBy: message.body) > .v1 {
                return .unsupportedByPeer
            }
            write(message, group, version, into: &buffer)
            return .written
        }
    }

    /// Appends the frame of `notice` to `buffer`, if the peer's version supports notices.
    package mutating func encode(
        _ notice: Notice,
        into buffer: inout ByteBuffer
    ) -> Encoding {
        guard version >= .v2 else { return .unsupportedByPeer }
        begin(.notice, version)
        scratch.write(cluster)
        scratch.writeVarint(notice.from.rawValue)
        scratch.writeVarint(notice.to.rawValue)
        scratch.write(notice.isLowOnSpace)
        scratch.write(notice.time)
        scratch.write(notice.recordedIncarnation?.rawValue ?? 0)
        if version >= .v3 {
            scratch.write(notice.isMemoryFull)
            scratch.write(notice.founders)
            scratch.writeCount(notice.leads.count)
            for lead in notice.leads {
                scratch.writeVarint(UInt64(lead.group.rawValue))
                scratch.writeVarint(lead.term.rawValue)
                scratch.write(lead.level.rawValue)
                scratch.writeVarint(lead.excludedAt?.index.rawValue ?? 0)
                scratch.writeCount(lead.events.count)
                for count in lead.events { scratch.writeVarint(count) }
            }
        }
        if version >= .v4 {
            scratch.write(notice.ports?.cluster ?? 0)
            scratch.write(notice.ports?.standalone ?? 0)
            scratch.write(notice.ports?.peer ?? 0)
            scratch.writeCount(notice.applicationBytes.count)
            for bytes in notice.applicationBytes { scratch.writeCount(bytes) }
        }
        finish(into: &buffer)
        return .written
    }

    /// Appends the frame of `vitals` to `buffer`, if the peer's version supports them.
    package mutating func encode(
        _ vitals: Vitals,
        from: NodeID,
        to: NodeID,
        into buffer: inout ByteBuffer
    ) {
        guard version >= .v5 else { return }
        begin(.vitals, version)
        scratch.write(cluster)
        scratch.writeVarint(from.rawValue)
        scratch.writeVarint(to.rawValue)
        scratch.write(vitals.process)
        let isUnknown = version < .v6 && vitals.standing == .onProbation
        let code = Standing.byCode.firstIndex(of: isUnknown ? .unfit : vitals.standing)
        scratch.write(UInt8(code ?? 0))
        scratch.write(vitals.ailment?.rawValue ?? 0)
        scratch.writeCount(vitals.stalledMilliseconds)
        scratch.writeCount(vitals.diskMilliseconds)
        scratch.writeCount(vitals.writeMilliseconds)
        for nodes in Vitals.lists(in: version).map({ vitals[keyPath: $0] }) {
            scratch.writeCount(nodes.count)
            for node in nodes { scratch.writeVarint(node.rawValue) }
        }
        if version >= .v6 {
            scratch.write(vitals.hasSymptom)
            scratch.write(vitals.fillsLink)
        }
        finish(into: &buffer)
    }

    /// Appends any deferred heartbeats to `urgent`, which must be sent before the turn's other
    /// messages.
    package mutating func finishTurn(into urgent: inout ByteBuffer) {
        // The version may have fallen since the reads were deferred.
        if version < .v3 { deferred.reads.clear() }
        guard !deferred.isEmpty else { return }
        if version >= .v2 {
            begin(.heartbeats, version)
            scratch.write(cluster)
            scratch.write(deferred, version)
            finish(into: &urgent)
        } else {
            for (group, message) in deferred { write(message, group, version, into: &urgent) }
        }
        discardDeferred()
    }

    /// Drops the deferred heartbeats after their connection has closed.
    package mutating func discardDeferred() {
        deferred.beats.clear()
        deferred.answers.clear()
        deferred.reads.clear()
    }

    /// Flushes the deferred heartbeats into `buffer` if `message` cannot join their frame, because
    /// the frame is full or is for a different pair of nodes.
    private mutating func flushHeartbeatsIfNeeded(
        for message: Message,
        into buffer: inout ByteBuffer
    ) {
        let longest = max(deferred.beats.count, deferred.answers.count, deferred.reads.count)
        let isFull = longest >= Limits.heartbeatsMax
        if isFull || deferred.from != message.from || deferred.to != message.to {
            finishTurn(into: &buffer)
        }
        deferred.from = message.from
        deferred.to = message.to
    }

    private mutating func write(
        _ message: Message,
        _ group: GroupID,
        _ version: CodecVersion,
        into buffer: inout ByteBuffer
    ) {
        begin(.message, version)
        scratch.write(cluster)
        scratch.write(group.rawValue)
        scratch.write(message, version)
        finish(into: &buffer)
    }

    /// Starts a frame in `scratch`, with placeholders for its length and checksum.
    private mutating func begin(_ kind: FrameKind, _ version: CodecVersion) {
        scratch.removeAll()
        scratch.write(UInt64(0))
        scratch.write(version.rawValue)
        scratch.write(kind.rawValue)
    }

    /// Fills in the length and checksum, and appends the frame to `buffer`.
    private mutating func finish(into buffer: inout ByteBuffer) {
        let count = scratch.count - Frame.prefixBytes
        precondition(count <= Limits.frameBytesMax, "senders cut appends well below this")
        scratch.overwrite(UInt32(count), at: 0)
        // No slice is held while the prefix is overwritten: otherwise that would copy the frame.
        let checksum = CRC32C.checksum(scratch.bytes[Frame.prefixBytes...])
        scratch.overwrite(checksum, at: 4)
        buffer.writeBytes(scratch.bytes)
        // Each link of each reactor would keep its largest frame.
        if count > AppendPacer.largeBytes { scratch = ByteWriter(capacity: 4_096) }
    }
}

extension ByteWriter {
    mutating func write(_ cluster: ClusterID) {
        write(cluster.high)
        write(cluster.low)
    }

    fileprivate mutating func write(_ heartbeats: Heartbeats, _ version: CodecVersion) {
        writeVarint(heartbeats.from.rawValue)
        writeVarint(heartbeats.to.rawValue)
        writeCount(heartbeats.beats.count)
        for beat in heartbeats.beats {
            writeVarint(UInt64(beat.group.rawValue))
            writeVarint(beat.term.rawValue)
            writeVarint(beat.heartbeat.commit.rawValue)
            writeVarint(beat.heartbeat.round.rawValue)
            if version >= .v3 { write(beat.heartbeat.isForLease) }
            if version >= .v6 { write(beat.time) }
        }
        writeCount(heartbeats.answers.count)
        for answer in heartbeats.answers {
            writeVarint(UInt64(answer.group.rawValue))
            writeVarint(answer.term.rawValue)
            writeVarint(answer.response.round.rawValue)
            if version >= .v6 { writeCount(answer.response.logRoom.map { $0 + 1 } ?? 0) }
        }
        guard version >= .v3 else { return }
        writeCount(heartbeats.reads.count)
        for read in heartbeats.reads {
            writeVarint(UInt64(read.group.rawValue))
            writeVarint(read.term.rawValue)
            writeTagged(read.body)
        }
    }
}
