// Sample frames, and functions to encode and damage them.

import Bytes
import Fitness
import NIOCore
import RaftCore

@testable import PeerWire

let cluster = ClusterID(high: 0x0123_4567_89ab_cdef, low: 42)
let stranger = ClusterID(high: 1, low: 2)
let incarnation = disk(0xfedc_ba98_0000_0007)

func disk(_ bits: UInt64) -> Incarnation {
    guard let incarnation = Incarnation(rawValue: bits) else { preconditionFailure("0 is none") }
    return incarnation
}

func hello(
    _ node: UInt64 = 2,
    cluster: ClusterID = cluster,
    groupCount: UInt16 = 12,
    level: ClusterLevel = .latest,
    incarnation: Incarnation = incarnation,
    origin: DataOrigin = .bootstrapped
) -> Hello {
    Hello(
        cluster: cluster,
        node: NodeID(node),
        groupCount: groupCount,
        level: level,
        incarnation: incarnation,
        origin: origin
    )
}

func message(_ body: Message.Body, term: UInt64 = 9) -> Message {
    Message(from: NodeID(1), to: NodeID(300), term: Term(term), body: body)
}

private let position = LogPosition(term: Term(3), index: LogIndex(700))

/// A joint membership with every role, an empty contact and a long one.
let membership = Membership(
    members: [
        Member(id: NodeID(1), role: .voter, contact: [1, 2, 3]),
        Member(id: NodeID(2), role: .outgoing),
        Member(id: NodeID(5), role: .incoming, contact: [UInt8](repeating: 9, count: 60)),
        Member(id: NodeID(300), role: .learner),
        Member(id: NodeID(1 << 40), role: .joining, replaces: NodeID(1)),
    ],
    highestID: NodeID(1 << 41)
)

/// Returns the bodies of plain Raft, with small, large and empty contents.
func raftBodies() -> [Message.Body] {
    let entries = [
        Entry(term: Term(3), index: LogIndex(701), content: .noop),
        Entry(term: Term(3), index: LogIndex(702), content: .command([1, 2, 3])),
        Entry(term: Term(9), index: LogIndex(703), content: .command([])),
        Entry(
            term: Term(9),
            index: LogIndex(704),
            content: .command([UInt8](repeating: 7, count: 300)[...])
        ),
    ]
    return [
        .preVoteRequest(PreVoteRequest(proposedTerm: Term(10), last: position)),
        .preVoteResponse(PreVoteResponse(proposedTerm: Term(10), granted: true)),
        .voteRequest(VoteRequest(last: position, isTransfer: true)),
        .voteResponse(VoteResponse(granted: false)),
        .appendRequest(AppendRequest(previous: position, entries: entries, commit: LogIndex(699))),
        .appendRequest(AppendRequest(previous: .origin, entries: [], commit: .zero)),
        .appendResponse(.accepted(match: LogIndex(1 << 40))),
        .appendResponse(.rejected(previous: LogIndex(9), hint: position)),
        .appendResponse(.stale),
        .heartbeat(Heartbeat(commit: LogIndex(5), round: ReadRound(rawValue: 77))),
        .heartbeatResponse(HeartbeatResponse(round: ReadRound(rawValue: 1 << 62))),
        .timeoutNow,
    ]
}

/// Returns the bodies for members, snapshots and repairs.
func repairBodies() -> [Message.Body] {
    let entries = [
        Entry(term: Term(4), index: LogIndex(701), content: .membership(membership)),
        Entry(term: Term(4), index: LogIndex(702), content: .command([1])),
        Entry(term: Term(4), index: LogIndex(703), content: .membership(.none)),
    ]
    let mark = SnapshotMark(position: position, membership: membership)
    let first = SnapshotMark(position: .origin, membership: .none)
    let piece = [UInt8](repeating: 5, count: 200)[...]
    return [
        .appendRequest(AppendRequest(previous: position, entries: entries, commit: .zero)),
        .snapshotChunk(SnapshotChunk(mark: mark, offset: 1 << 40, bytes: piece, isLast: false)),
        .snapshotChunk(SnapshotChunk(mark: first, offset: 0, bytes: [], isLast: true)),
        .snapshotResponse(SnapshotResponse(position: position, nextOffset: 1 << 62)),
        .fingerprint(Fingerprint(index: LogIndex(700), value: .max)),
        .repairRequest(RepairRequest(token: .max, agreed: LogIndex(700))),
        .repairResponse(RepairResponse(token: 1, last: LogIndex(1 << 62))),
        .lossCheckRequest(LossCheckRequest(token: .max)),
        .lossCheckResponse(LossCheckResponse(token: 1, acknowledged: position)),
    ]
}

/// Returns the bodies for reads.
func readBodies() -> [Message.Body] {
    [
        .heartbeat(
            Heartbeat(commit: LogIndex(5), round: ReadRound(rawValue: 7), isForLease: false)
        ),
        .readRequest(ReadRequest(id: .max)),
        .readResponse(ReadResponse(id: 1, commit: position, time: 1_797_547_000_000)),
        .readResponse(ReadResponse(id: 0, commit: nil, time: 0)),
    ]
}

/// Returns one frame of every kind, as `version` encodes it.
func samples(_ version: CodecVersion) -> [Frame] {
    let messages = (raftBodies() + repairBodies() + readBodies()).map {
        coalesced(.message(GroupID(11), message($0)))
    }
    let notices = (notices + [placedNotice()]).map { notice in
        var notice = notice
        if version >= .v7 {
            notice.consent = notice.isLowOnSpace ? .held : .given
            (notice.progress, notice.recordedProgress) = (.max, 300)
        }
        return Frame.notice(notice)
    }
    var named = hello()
    named.process = .max
    let hellos: [Frame] =
        version >= .v7 ? [.hello(named), .reply(named.node, process: .max)] : [.hello(hello())]
    return hellos + messages + notices + [vitals()] + timedFrames()
}

private func vitals() -> Frame {
    var vitals = Vitals()
    (vitals.process, vitals.standing, vitals.ailment) = (.max - 1, .onProbation, .slowDisk)
    (vitals.stalledMilliseconds, vitals.diskMilliseconds) = (7, Vitals.millisecondsMax)
    (vitals.complaints, vitals.suspects) = ([NodeID(2), NodeID(300)], [NodeID(4)])
    (vitals.doubts, vitals.writeMilliseconds) = ([NodeID(5)], 200)
    (vitals.fillsLink, vitals.recentSuspects) = (true, [NodeID(4)])
    return .vitals(vitals, from: NodeID(1), to: NodeID(2))
}

private let notices = [true, false].map { isShort in
    Notice(
        from: NodeID(1),
        to: NodeID(300),
        isLowOnSpace: isShort,
        time: 1_797_547_000_000,
        recordedIncarnation: isShort ? nil : Incarnation(rawValue: 0xfedc_ba98_0000_0007)
    )
}

private func placedNotice() -> Notice {
    var notice = Notice(
        from: NodeID(1),
        to: NodeID(2),
        isLowOnSpace: false,
        time: 1,
        recordedIncarnation: nil
    )
    (notice.isMemoryFull, notice.founders) = (true, 0xdead_beef)
    notice.ports = Notice.Ports(cluster: 1, standalone: 300, peer: 65_535)
    notice.applicationBytes = [0, 1 << 40]
    notice.leads = [nil, LogPosition(term: Term(7), index: LogIndex(900))].map {
        Notice.Lead(
            group: GroupID(300),
            term: Term(7),
            level: .floor,
            excludedAt: $0,
            events: [1, 70_000]
        )
    }
    return notice
}

/// Returns the frame in which a single heartbeat is sent.
private func coalesced(_ frame: Frame) -> Frame {
    guard case .message(let group, let message) = frame else { return frame }
    var heartbeats = Heartbeats(from: message.from, to: message.to)
    switch message.body {
    case .heartbeat(let heartbeat):
        heartbeats.beats = [.init(group: group, term: message.term, heartbeat: heartbeat)]
    case .heartbeatResponse(let response):
        heartbeats.answers = [.init(group: group, term: message.term, response: response)]
    case .readRequest, .readResponse:
        heartbeats.reads = [.init(group: group, term: message.term, body: message.body)]
    default:
        return frame
    }
    return .heartbeats(heartbeats)
}

/// Returns the messages in a frame.
func messages(of frame: Frame) -> [Addressed] {
    switch frame {
    case .hello, .reply, .notice, .vitals: []
    case .message(let group, let message): [Addressed(group: group, message: message)]
    case .heartbeats(let heartbeats):
        heartbeats.map { Addressed(group: $0.group, message: $0.message) }
    }
}

struct Addressed: Hashable {
    var group: GroupID
    var message: Message
}

func encode(_ frames: [Frame], _ version: CodecVersion) -> ByteBuffer {
    var encoder = FrameEncoder(cluster: cluster, version: version)
    var buffer = ByteBuffer()
    for frame in frames {
        if case .hello(let hello) = frame {
            encoder.encode(hello, to: NodeID(300), into: &buffer)
        }
        if case .reply(let node, let process) = frame {
            var own = hello(node.rawValue)
            own.process = process
            buffer.writeImmutableBuffer(FrameEncoder.reply(of: own))
        }
        if case .notice(let notice) = frame {
            encoder.encode(notice, into: &buffer)
        }
        if case .vitals(let vitals, let from, let to) = frame {
            encoder.encode(vitals, from: from, to: to, into: &buffer)
        }
        for one in messages(of: frame) {
            encoder.encode(one.message, group: one.group, into: &buffer)
        }
        encoder.finishTurn(into: &buffer)
    }
    return buffer
}

func bytes(_ frames: [Frame], _ version: CodecVersion) -> [UInt8] {
    Array(encode(frames, version).readableBytesView)
}

/// Decodes all complete frames at the start of `buffer`.
func decodeAll(_ buffer: inout ByteBuffer) throws -> [Frame] {
    let decoder = FrameDecoder(cluster: cluster)
    var frames: [Frame] = []
    while let frame = try decoder.next(from: &buffer) { frames.append(frame) }
    return frames
}

/// Repairs the checksum after a deliberate change, so that the decoder behind it is reached.
func sealed(_ bytes: [UInt8]) -> ByteBuffer {
    var bytes = bytes
    let checksum = CRC32C.checksum(bytes[8...])
    for index in 0..<4 {
        bytes[4 + index] = UInt8(truncatingIfNeeded: checksum >> UInt32(index * 8))
    }
    return ByteBuffer(bytes: bytes)
}

/// Returns a frame with a valid prefix, version, kind and cluster, followed by `content`.
func crafted(version: UInt8, kind: UInt8, _ content: (inout ByteWriter) -> Void) -> ByteBuffer {
    var body = ByteWriter()
    body.write(version)
    body.write(kind)
    body.write(cluster.high)
    body.write(cluster.low)
    content(&body)
    var frame = ByteWriter()
    frame.write(UInt32(body.count))
    frame.write(UInt32(0))
    frame.write(body.bytes)
    return sealed(frame.bytes)
}

private func timedFrames() -> [Frame] {
    let time = GroupTime(term: Term(8), earliest: 1_700_000_000_000, latest: 1_700_000_000_300)
    var vote = message(.voteResponse(VoteResponse(granted: true)))
    vote.time = time
    let heartbeat = Heartbeat(commit: LogIndex(7), round: ReadRound(rawValue: 3))
    let beat = Heartbeats.Beat(group: GroupID(1), term: Term(9), heartbeat: heartbeat, time: time)
    let response = HeartbeatResponse(round: ReadRound(rawValue: 3), logRoom: 0)
    let answer = Heartbeats.Answer(group: GroupID(2), term: Term(9), response: response)
    return [
        .message(GroupID(1), vote), .message(GroupID(1), message(.uses([1, 2, 3]))),
        .heartbeats(Heartbeats(from: vote.from, to: vote.to, beats: [beat], answers: [answer])),
    ]
}
