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
    /// needed. A hello of another cluster is returned, so that the caller can refuse it.
    package func next(from buffer: inout ByteBuffer) throws(DecodeError) -> Frame? {
        var rest = buffer
        guard let raw = try RawFrame(from: &rest) else { return nil }
        guard raw.cluster == cluster || raw.kind == .hello else {
            throw .invalid("frame of another cluster")
        }
        let frame =
            raw.version == Frame.firstVersion
            ? try decodeFirstVersion(raw, before: &rest) : try decode(raw)
        if frame != nil { buffer = rest }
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

    private func decode(_ raw: consuming RawFrame) throws(DecodeError) -> Frame {
        guard let version = CodecVersion(rawValue: raw.version) else {
            throw .unknownTag(raw.version)
        }
        let frame: Frame
        switch raw.kind {
        case .hello: return .hello(try readHello(&raw.body, raw.cluster))
        case .reply:
            frame = try .reply(NodeID(raw.body.readUInt64()), process: raw.body.readUInt64())
        case .message:
            let group = GroupID(try raw.body.readUInt16())
            var message = try raw.body.readUntimedMessage()
            message.time = try raw.body.readGroupTime()
            frame = .message(group, message)
        case .heartbeats: frame = .heartbeats(try readHeartbeats(&raw.body))
        case .notice: frame = .notice(try readNotice(&raw.body, version))
        case .vitals:
            let (from, to) = (NodeID(try raw.body.readVarint()), NodeID(try raw.body.readVarint()))
            frame = .vitals(try readVitals(&raw.body), from: from, to: to)
        }
        try raw.body.expectEnd()
        return frame
    }

    private func readVitals(_ reader: inout ByteReader) throws(DecodeError) -> Vitals {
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
        for nodes in Vitals.lists {
            for _ in 0..<(try reader.readCount(limit: Limits.knownPeersMax)) {
                vitals[keyPath: nodes].append(NodeID(try reader.readVarint()))
            }
        }
        (vitals.hasSymptom, vitals.fillsLink) = (try reader.readFlag(), try reader.readFlag())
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
        notice.ports = try Notice.Ports(
            cluster: reader.readUInt16(),
            standalone: reader.readUInt16(),
            peer: reader.readUInt16()
        )
        for _ in 0..<(try reader.readCount(limit: Limits.applicationsMax)) {
            notice.applicationBytes.append(try reader.readCount(limit: Limits.applicationBytesMax))
        }
        guard version >= .v7 else { return notice }
        notice.consent = try reader.readEnum(RiseConsent.self)
        (notice.progress, notice.recordedProgress) = try (reader.readVarint(), reader.readVarint())
        return notice
    }

    private func readHello(_ reader: inout ByteReader, _ cluster: ClusterID) throws(DecodeError)
        -> Hello
    {
        let (node, groupCount) = (NodeID(try reader.readUInt64()), try reader.readUInt16())
        let level = ClusterLevel(rawValue: try reader.readUInt8())
        guard let incarnation = Incarnation(rawValue: try reader.readUInt64()) else {
            throw .invalid("a hello without an incarnation")
        }
        let (origin, process) = (try reader.readUInt64(), try reader.readUInt64())
        return Hello(
            cluster: cluster,
            node: node,
            groupCount: groupCount,
            level: level,
            incarnation: incarnation,
            origin: DataOrigin(number: origin),
            process: process == 0 ? nil : process
        )
    }

    private func readHeartbeats(_ reader: inout ByteReader) throws(DecodeError) -> Heartbeats {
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
            heartbeat.isForLease = try reader.readFlag()
            let time = try reader.readGroupTime()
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
            let room = try reader.readCount(limit: .max / 2)
            if room > 0 { response.logRoom = room - 1 }
            heartbeats.answers.append(.init(group: group, term: term, response: response))
        }
        for _ in 0..<(try reader.readCount(limit: Limits.heartbeatsMax)) {
            let (group, term) = (try reader.readGroupID(), try reader.readTerm())
            let body = try reader.readTagged()
            guard BodyTag(body) == .readRequest || BodyTag(body) == .readResponse else {
                throw .invalid("not a read message")
            }
            heartbeats.reads.append(.init(group: group, term: term, body: body))
        }
        return heartbeats
    }
}

/// A frame with a correct checksum, whose header is read.
struct RawFrame {
    let version: UInt8
    let kind: FrameKind
    let cluster: ClusterID
    var body: ByteReader

    /// Takes a frame from `buffer`; `nil` if none is complete.
    init?(from buffer: inout ByteBuffer) throws(DecodeError) {
        guard let length = buffer.readInteger(endianness: .little, as: UInt32.self),
            let checksum = buffer.readInteger(endianness: .little, as: UInt32.self)
        else { return nil }
        guard length <= Limits.frameBytesMax else { throw .tooLarge(Int(length)) }
        guard let bytes = buffer.readBytes(length: Int(length)) else { return nil }
        guard CRC32C.checksum(bytes) == checksum else { throw .checksumMismatch }
        var reader = ByteReader(bytes)
        version = try reader.readUInt8()
        kind = try reader.readEnum(FrameKind.self)
        cluster = try reader.readClusterID()
        body = reader
    }
}
