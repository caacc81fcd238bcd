// Decodes length-prefixed frames from a byte stream that may be split anywhere. It never traps. It
// throws on a frame that is damaged, has an unknown version, or belongs to another cluster (except
// a hello). After an error, the caller must not decode more bytes of that connection.

package import Bytes
import Fitness
package import NIOCore
package import RaftCore

/// Decodes the frames of one connection, in any known version: each frame states its own.
package struct FrameDecoder: Sendable {
    private let cluster: ClusterID

    package init(cluster: ClusterID) { self.cluster = cluster }

    /// Returns the next complete frame and consumes its bytes; returns `nil` if more bytes are
    /// needed. A hello from this cluster is held until the next frame is complete, because that
    /// frame may be a supplement with more fields of the hello (Hello.swift). A hello from a
    /// different cluster is returned immediately, so that the caller can refuse it.
    package func next(from buffer: inout ByteBuffer) throws(DecodeError) -> Frame? {
        var rest = buffer
        guard var frame = try read(from: &rest) else { return nil }
        if case .hello(var hello) = frame, hello.cluster == cluster {
            var lookahead = rest
            guard let second = try read(from: &lookahead) else { return nil }
            if case .message(_, let message) = second, try hello.readSupplement(message) {
                frame = .hello(hello)
                rest = lookahead
            }
        }
        buffer = rest
        return frame
    }

    /// Returns how many bytes to reserve for the rest of the first frame, at most
    /// `Limits.reserveBytesMax`; 0 if its length has not arrived.
    package func bytesToReserve(in buffer: ByteBuffer) -> Int {
        guard
            let length = buffer.getInteger(
                at: buffer.readerIndex,
                endianness: .little,
                as: UInt32.self
            )
        else { return 0 }
        let missing = Frame.prefixBytes + Int(length) - buffer.readableBytes
        return min(max(missing, 0), Limits.reserveBytesMax)
    }

    /// Decodes one frame. Leaves `buffer` unchanged if none is complete.
    private func read(from buffer: inout ByteBuffer) throws(DecodeError) -> Frame? {
        let start = buffer.readerIndex
        guard
            let length = buffer.getInteger(at: start, endianness: .little, as: UInt32.self),
            let checksum = buffer.getInteger(at: start + 4, endianness: .little, as: UInt32.self)
        else { return nil }
        guard length <= Limits.frameBytesMax else { throw .tooLarge(Int(length)) }
        guard buffer.readableBytes >= Frame.prefixBytes + Int(length) else { return nil }
        buffer.moveReaderIndex(forwardBy: Frame.prefixBytes)
        guard let body = buffer.readBytes(length: Int(length)) else { return nil }
        guard CRC32C.checksum(body) == checksum else { throw .checksumMismatch }
        return try decode(body)
    }

    private func decode(_ body: [UInt8]) throws(DecodeError) -> Frame {
        var reader = ByteReader(body)
        let versionByte = try reader.readUInt8()
        guard let version = CodecVersion(rawValue: versionByte) else {
            throw .unknownTag(versionByte)
        }
        let tag = try reader.readUInt8()
        guard let kind = FrameKind(rawValue: tag), kind.isKnown(in: version) else {
            throw .unknownTag(tag)
        }
        let senderCluster = try reader.readClusterID()
        guard senderCluster == cluster || kind == .hello else {
            throw .invalid("frame of another cluster")
        }
        let frame: Frame
        switch kind {
        case .hello:
            frame = .hello(try readHello(&reader, senderCluster))
        case .message:
            let group = GroupID(try reader.readUInt16())
            frame = .message(group, try reader.readMessage(version))
        case .heartbeats:
            frame = .heartbeats(try readHeartbeats(&reader, version))
        case .notice:
            frame = .notice(try readNotice(&reader, version))
        case .vitals:
            let (from, to) = (NodeID(try reader.readVarint()), NodeID(try reader.readVarint()))
            frame = .vitals(try readVitals(&reader, version), from: from, to: to)
        }
        try reader.expectEnd()
        return frame
    }

    private func readVitals(
        _ reader: inout ByteReader,
        _ version: CodecVersion
    ) throws(DecodeError) -> Vitals {
        var vitals = Vitals()
        vitals.process = try reader.readUInt64()
        let (standing, ailment) = (try reader.readUInt8(), try reader.readUInt8())
        vitals.ailment = Ailment(rawValue: ailment)
        guard standing < Standing.byCode.count, vitals.ailment != nil || ailment == 0 else {
            throw .invalid("unknown standing or ailment")
        }
        vitals.standing = Standing.byCode[Int(standing)]
        vitals.stalledMilliseconds = try reader.readCount(limit: Vitals.millisecondsMax)
        vitals.diskMilliseconds = try reader.readCount(limit: Vitals.millisecondsMax)
        vitals.writeMilliseconds = try reader.readCount(limit: Vitals.millisecondsMax)
        for nodes in Vitals.lists(in: version) {
            for _ in 0..<(try reader.readCount(limit: Limits.knownPeersMax)) {
                vitals[keyPath: nodes].append(NodeID(try reader.readVarint()))
            }
        }
        vitals.hasSymptom = version >= .v6 ? try reader.readFlag() : vitals.ailment != nil
        if version >= .v6 { vitals.fillsLink = try reader.readFlag() }
        return vitals
    }

    private func readNotice(
        _ reader: inout ByteReader,
        _ version: CodecVersion
    ) throws(DecodeError) -> Notice {
        var notice = Notice(
            from: NodeID(try reader.readVarint()),
            to: NodeID(try reader.readVarint()),
            isLowOnSpace: try reader.readFlag(),
            time: try reader.readUInt64(),
            recordedIncarnation: Incarnation(rawValue: try reader.readUInt64())
        )
        guard version >= .v3 else { return notice }
        notice.isMemoryFull = try reader.readFlag()
        notice.founders = try reader.readUInt32()
        for _ in 0..<(try reader.readCount(limit: Limits.heartbeatsMax)) {
            let (group, term) = (try reader.readGroupID(), try reader.readTerm())
            let level = ClusterLevel(rawValue: try reader.readUInt8())
            let index = try reader.readLogIndex()
            var lead = Notice.Lead(
                group: group,
                term: term,
                level: level,
                excludedAt: index == .zero ? nil : LogPosition(term: term, index: index),
                events: []
            )
            for _ in 0..<(try reader.readCount(limit: Limits.eventKindsMax)) {
                lead.events.append(try reader.readVarint())
            }
            notice.leads.append(lead)
        }
        guard version >= .v4 else { return notice }
        notice.ports = try Notice.Ports(
            cluster: reader.readUInt16(),
            standalone: reader.readUInt16(),
            peer: reader.readUInt16()
        )
        for _ in 0..<(try reader.readCount(limit: Limits.applicationsMax)) {
            notice.applicationBytes.append(try reader.readCount(limit: Limits.applicationBytesMax))
        }
        return notice
    }

    /// Reads a hello frame. The supplement, if one follows, sets the other fields of the hello.
    private func readHello(
        _ reader: inout ByteReader,
        _ senderCluster: ClusterID
    ) throws(DecodeError) -> Hello {
        let node = NodeID(try reader.readUInt64())
        return Hello(
            cluster: senderCluster,
            node: node,
            groupCount: try reader.readUInt16(),
            version: .v1,
            incarnation: nil
        )
    }

    private func readHeartbeats(_ reader: inout ByteReader, _ version: CodecVersion)
        throws(DecodeError) -> Heartbeats
    {
        let from = NodeID(try reader.readVarint())
        var heartbeats = Heartbeats(from: from, to: NodeID(try reader.readVarint()))
        // Do not trust the counts when reserving memory: a beat takes at least four bytes of the
        // frame, an answer three.
        let beatCount = try reader.readCount(limit: Limits.heartbeatsMax)
        if beatCount > 0 { heartbeats.beats.reserveCapacity(min(beatCount, reader.remaining / 4)) }
        for _ in 0..<beatCount {
            let group = try reader.readGroupID()
            let term = try reader.readTerm()
            let commit = try reader.readLogIndex()
            var heartbeat = Heartbeat(commit: commit, round: try reader.readRound())
            if version >= .v3 { heartbeat.isForLease = try reader.readFlag() }
            let time = try reader.readTime(version)
            heartbeats.beats.append(
                .init(group: group, term: term, heartbeat: heartbeat, time: time)
            )
        }
        let answerCount = try reader.readCount(limit: Limits.heartbeatsMax)
        if answerCount > 0 {
            heartbeats.answers.reserveCapacity(min(answerCount, reader.remaining / 3))
        }
        for _ in 0..<answerCount {
            let group = try reader.readGroupID()
            let term = try reader.readTerm()
            var response = HeartbeatResponse(round: try reader.readRound())
            let room = version >= .v6 ? try reader.readCount(limit: .max / 2) : 0
            if room > 0 { response.logRoom = room - 1 }
            heartbeats.answers.append(.init(group: group, term: term, response: response))
        }
        guard version >= .v3 else { return heartbeats }
        for _ in 0..<(try reader.readCount(limit: Limits.heartbeatsMax)) {
            let (group, term) = (try reader.readGroupID(), try reader.readTerm())
            let body = try reader.readTagged(version)
            guard CodecVersion(neededBy: body) == .v3 else { throw .invalid("not a read message") }
            heartbeats.reads.append(.init(group: group, term: term, body: body))
        }
        return heartbeats
    }
}
