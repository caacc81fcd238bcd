// Encodes a Raft `Message`. Command payloads are copied unchanged, so the leader's log, the wire
// and every follower have the same bytes.
//
// A field is a varint, unless its size in bytes follows a colon. A [field] starts with its length.
// A position (marked @) is a term and an index. `Tags.swift` has the values of the tags.
//
//     message             from | to | term | BodyTag:1 | the fields of that tag | group time
//     group time          earliest (0 for none), and unless that is 0: latest - earliest | term
//
//     preVoteRequest      proposed term | @last
//     preVoteResponse     proposed term | granted:1
//     voteRequest         @last | isTransfer:1
//     voteResponse        granted:1
//     appendRequest       @previous | commit | count | entries
//       each entry        term delta | EntryTag:1 | nothing, [command] or [membership]
//     appendResponse      AppendResponseTag:1 | the fields of that tag
//       accepted          match
//       rejected          previous index | @hint
//       stale             nothing
//     heartbeat           commit | round
//     heartbeatResponse   round
//     timeoutNow          nothing
//     snapshotChunk       @snapshot | [membership] | offset | isLast:1 | [bytes]
//     snapshotResponse    @snapshot | next offset
//     fingerprint         index | value:8
//     repairRequest       token:8 | agreed
//     repairResponse      token:8 | last index
//     lossCheckRequest    token:8
//     lossCheckResponse   token:8 | @acknowledged
//     readRequest         id:8
//     readResponse        id:8 | isGranted:1 | @commit, if granted | time:8
//     uses                [bytes]

import Bytes
import RaftCore

extension ByteWriter {
    /// Writes all but the group time.
    mutating func writeUntimed(_ message: Message) {
        writeVarint(message.from.rawValue)
        writeVarint(message.to.rawValue)
        writeVarint(message.term.rawValue)
        writeTagged(message.body)
    }

    mutating func write(_ time: GroupTime?) {
        writeVarint(time?.earliest ?? 0)
        guard let time, time.earliest > 0 else { return }
        writeVarint(time.latest - time.earliest)
        writeVarint(time.term.rawValue)
    }

    mutating func writeTagged(_ body: Message.Body) {
        write(BodyTag(body).rawValue)
        writeBody(body)
    }

    private mutating func writePosition(_ position: LogPosition) {
        writeVarint(position.term.rawValue)
        writeVarint(position.index.rawValue)
    }

    private mutating func writeBody(_ body: Message.Body) {
        switch body {
        case .preVoteRequest(let request):
            writeVarint(request.proposedTerm.rawValue)
            writePosition(request.last)
        case .preVoteResponse(let response):
            writeVarint(response.proposedTerm.rawValue)
            write(response.granted)
        case .voteRequest(let request):
            writePosition(request.last)
            write(request.isTransfer)
        case .voteResponse(let response):
            write(response.granted)
        case .appendRequest(let request):
            write(request)
        case .appendResponse(let response):
            write(response)
        case .heartbeat(let heartbeat):
            writeVarint(heartbeat.commit.rawValue)
            writeVarint(heartbeat.round.rawValue)
        case .heartbeatResponse(let response):
            writeVarint(response.round.rawValue)
        case .timeoutNow:
            break
        case .snapshotChunk(let chunk):
            write(chunk)
        case .snapshotResponse(let response):
            writePosition(response.position)
            writeVarint(response.nextOffset)
        case .fingerprint(let fingerprint):
            writeVarint(fingerprint.index.rawValue)
            write(fingerprint.value)
        case .repairRequest(let request):
            write(request.token)
            writeVarint(request.agreed.rawValue)
        case .repairResponse(let response):
            write(response.token)
            writeVarint(response.last.rawValue)
        case .lossCheckRequest(let request):
            write(request.token)
        case .lossCheckResponse(let response):
            write(response.token)
            writePosition(response.acknowledged)
        case .readRequest(let request):
            write(request.id)
        case .readResponse(let response):
            write(response.id)
            write(response.commit != nil)
            if let commit = response.commit { writePosition(commit) }
            write(response.time)
        case .uses(let bytes):
            writeLengthPrefixed(bytes)
        }
    }

    /// Writes an append request. Entry indexes are omitted: they follow `request.previous`. Each
    /// term is a delta from the preceding entry's term, usually 0.
    private mutating func write(_ request: AppendRequest) {
        writePosition(request.previous)
        writeVarint(request.commit.rawValue)
        writeCount(request.entries.count)
        var term = request.previous.term
        for entry in request.entries {
            writeVarint(entry.term.rawValue - term.rawValue)
            term = entry.term
            switch entry.content {
            case .noop:
                write(EntryTag.noop.rawValue)
            case .command(let payload):
                write(EntryTag.command.rawValue)
                writeLengthPrefixed(payload)
            case .membership(let membership):
                write(EntryTag.membership.rawValue)
                writeLengthPrefixed(membership.encoded[...])
            }
        }
    }

    private mutating func write(_ response: AppendResponse) {
        switch response {
        case .accepted(let match):
            write(AppendResponseTag.accepted.rawValue)
            writeVarint(match.rawValue)
        case .rejected(let previous, let hint):
            write(AppendResponseTag.rejected.rawValue)
            writeVarint(previous.rawValue)
            writePosition(hint)
        case .stale:
            write(AppendResponseTag.stale.rawValue)
        }
    }

    private mutating func write(_ chunk: SnapshotChunk) {
        precondition(chunk.bytes.count <= Limits.chunkBytesMax, "senders cut well below this")
        writePosition(chunk.mark.position)
        writeLengthPrefixed(chunk.mark.membership.encoded[...])
        writeVarint(chunk.offset)
        write(chunk.isLast)
        writeLengthPrefixed(chunk.bytes)
    }
}
