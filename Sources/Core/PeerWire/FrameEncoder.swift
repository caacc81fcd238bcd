// Encodes the frames of one link (a connection to a peer). A turn is one iteration of the sender's
// event loop, whose output is flushed together. Most messages are encoded at once. Heartbeats and
// their responses are kept until the turn ends, for two reasons:
//
// - The heartbeats of all groups share one frame. Read requests travel with them.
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

/// Encodes the frames of one link, in a version that its receiver supports.
package struct FrameEncoder: Sendable {
    /// The version of the next frames. It can change at any time: each frame contains its version.
    package var version: CodecVersion
    private let cluster: ClusterID
    /// Reused for all frames, so that encoding does not allocate once it has grown.
    var scratch = ByteWriter(capacity: 4_096)
    /// The heartbeats and responses that wait for `finishTurn`. The first one sets the node ids.
    private var deferred = Heartbeats(from: NodeID(0), to: NodeID(0))

    package init(cluster: ClusterID, version: CodecVersion) {
        self.cluster = cluster
        self.version = version
    }

    /// Appends `hello` to `buffer`, which starts a connection to `peer`.
    package mutating func encode(_ hello: Hello, to peer: NodeID, into buffer: inout ByteBuffer) {
        guard version >= .v7 else { return encodeInFirstVersion(hello, to: peer, into: &buffer) }
        begin(.hello)
        scratch.write(hello.node.rawValue)
        scratch.write(hello.groupCount)
        scratch.write(hello.level.rawValue)
        scratch.write(hello.incarnation.rawValue)
        scratch.write(hello.origin.number)
        scratch.write(hello.process ?? 0)
        finish(into: &buffer)
    }

    package static func reply(of own: Hello) -> ByteBuffer {
        var (encoder, buffer) = (FrameEncoder(cluster: own.cluster, version: .v7), ByteBuffer())
        encoder.begin(.reply)
        for word in [own.node.rawValue, own.process ?? 0] { encoder.scratch.write(word) }
        encoder.finish(into: &buffer)
        return buffer
    }

    /// Appends the frame of one group's message to `buffer`. Heartbeats are deferred until
    /// `finishTurn`.
    package mutating func encode(_ message: Message, group: GroupID, into buffer: inout ByteBuffer)
    {
        switch message.body {
        case .heartbeat(let heartbeat):
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.beats.append(
                .init(group: group, term: message.term, heartbeat: heartbeat, time: message.time)
            )
        case .heartbeatResponse(let response):
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.answers.append(.init(group: group, term: message.term, response: response))
        case .readRequest, .readResponse:
            flushHeartbeatsIfNeeded(for: message, into: &buffer)
            deferred.reads.append(.init(group: group, term: message.term, body: message.body))
        case .preVoteRequest, .preVoteResponse, .voteRequest, .voteResponse, .appendRequest,
            .appendResponse, .timeoutNow, .snapshotChunk, .snapshotResponse, .fingerprint, .uses,
            .repairRequest, .repairResponse, .lossCheckRequest, .lossCheckResponse:
            begin(.message)
            scratch.write(group.rawValue)
            scratch.writeUntimed(message)
            scratch.write(message.time)
            finish(into: &buffer)
        }
    }

    package mutating func encode(_ notice: Notice, into buffer: inout ByteBuffer) {
        begin(.notice)
        scratch.writeVarint(notice.from.rawValue)
        scratch.writeVarint(notice.to.rawValue)
        scratch.write(notice.isLowOnSpace)
        scratch.write(notice.time)
        scratch.write(notice.recordedIncarnation?.rawValue ?? 0)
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
        scratch.write(notice.ports?.cluster ?? 0)
        scratch.write(notice.ports?.standalone ?? 0)
        scratch.write(notice.ports?.peer ?? 0)
        scratch.writeCount(notice.applicationBytes.count)
        for bytes in notice.applicationBytes { scratch.writeCount(bytes) }
        guard version >= .v7 else { return finish(into: &buffer) }
        scratch.write((notice.consent ?? .waiting).rawValue)
        for rows in [notice.progress, notice.recordedProgress] { scratch.writeVarint(rows) }
        finish(into: &buffer)
    }

    package mutating func encode(
        _ vitals: Vitals,
        from: NodeID,
        to: NodeID,
        into buffer: inout ByteBuffer
    ) {
        begin(.vitals)
        scratch.writeVarint(from.rawValue)
        scratch.writeVarint(to.rawValue)
        scratch.write(vitals.process)
        scratch.write(UInt8(Standing.byCode.firstIndex(of: vitals.standing) ?? 0))
        scratch.write(vitals.ailment?.rawValue ?? 0)
        scratch.writeCount(vitals.stalledMilliseconds)
        scratch.writeCount(vitals.diskMilliseconds)
        scratch.writeCount(vitals.writeMilliseconds)
        for nodes in Vitals.lists.map({ vitals[keyPath: $0] }) {
            scratch.writeCount(nodes.count)
            for node in nodes { scratch.writeVarint(node.rawValue) }
        }
        scratch.write(vitals.hasSymptom)
        scratch.write(vitals.fillsLink)
        finish(into: &buffer)
    }

    /// Appends any deferred heartbeats to `urgent`, which must be sent before the turn's other
    /// messages.
    package mutating func finishTurn(into urgent: inout ByteBuffer) {
        guard !deferred.isEmpty else { return }
        begin(.heartbeats)
        scratch.write(deferred)
        finish(into: &urgent)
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

    /// Starts a frame in `scratch`, with placeholders for its length and checksum.
    mutating func begin(_ kind: FrameKind, version other: UInt8? = nil) {
        scratch.removeAll()
        scratch.write(UInt64(0))
        scratch.write(other ?? version.rawValue)
        scratch.write(kind.rawValue)
        scratch.write(cluster)
    }

    /// Fills in the length and checksum, and appends the frame to `buffer`.
    mutating func finish(into buffer: inout ByteBuffer) {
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

    fileprivate mutating func write(_ heartbeats: Heartbeats) {
        writeVarint(heartbeats.from.rawValue)
        writeVarint(heartbeats.to.rawValue)
        writeCount(heartbeats.beats.count)
        for beat in heartbeats.beats {
            writeVarint(UInt64(beat.group.rawValue))
            writeVarint(beat.term.rawValue)
            writeVarint(beat.heartbeat.commit.rawValue)
            writeVarint(beat.heartbeat.round.rawValue)
            write(beat.heartbeat.isForLease)
            write(beat.time)
        }
        writeCount(heartbeats.answers.count)
        for answer in heartbeats.answers {
            writeVarint(UInt64(answer.group.rawValue))
            writeVarint(answer.term.rawValue)
            writeVarint(answer.response.round.rawValue)
            writeCount(answer.response.logRoom.map { $0 + 1 } ?? 0)
        }
        writeCount(heartbeats.reads.count)
        for read in heartbeats.reads {
            writeVarint(UInt64(read.group.rawValue))
            writeVarint(read.term.rawValue)
            writeTagged(read.body)
        }
    }
}
