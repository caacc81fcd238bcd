// Decodes a Raft `Message`; MessageEncoding.swift has the layout. `FrameDecoder` copies the frame
// out of the socket's buffer once; the decoded payloads are slices of that copy.
//
// RaftCore/Message.swift defines the messages, including Holdfast's own: fingerprints, repair
// requests and loss checks.

import Bytes
import RaftCore

extension ByteReader {
    /// Reads all but the group time.
    mutating func readUntimedMessage() throws(DecodeError) -> Message {
        let (from, to) = (NodeID(try readVarint()), NodeID(try readVarint()))
        return Message(from: from, to: to, term: try readTerm(), body: try readTagged())
    }

    mutating func readGroupTime() throws(DecodeError) -> GroupTime? {
        guard case let earliest = try readVarint(), earliest > 0 else { return nil }
        let (latest, overflow) = earliest.addingReportingOverflow(try readVarint())
        guard !overflow, latest <= Int64.max else { throw .invalid("time out of range") }
        return GroupTime(term: try readTerm(), earliest: earliest, latest: latest)
    }

    mutating func readTagged() throws(DecodeError) -> Message.Body {
        let tag = try readUInt8()
        guard let kind = BodyTag(rawValue: tag) else { throw .unknownTag(tag) }
        switch kind {
        case .preVoteRequest:
            let term = try readTerm()
            return .preVoteRequest(PreVoteRequest(proposedTerm: term, last: try readPosition()))
        case .preVoteResponse:
            let term = try readTerm()
            return .preVoteResponse(PreVoteResponse(proposedTerm: term, granted: try readFlag()))
        case .voteRequest:
            let last = try readPosition()
            return .voteRequest(VoteRequest(last: last, isTransfer: try readFlag()))
        case .voteResponse:
            return .voteResponse(VoteResponse(granted: try readFlag()))
        case .appendRequest:
            return .appendRequest(try readAppendRequest())
        case .appendResponse:
            return .appendResponse(try readAppendResponse())
        case .heartbeat:
            let commit = try readLogIndex()
            return .heartbeat(Heartbeat(commit: commit, round: try readRound()))
        case .heartbeatResponse:
            return .heartbeatResponse(HeartbeatResponse(round: try readRound()))
        case .timeoutNow:
            return .timeoutNow
        case .snapshotChunk:
            return .snapshotChunk(try readSnapshotChunk())
        case .snapshotResponse:
            let position = try readPosition()
            return .snapshotResponse(
                SnapshotResponse(position: position, nextOffset: try readSnapshotOffset())
            )
        case .fingerprint:
            let index = try readLogIndex()
            return .fingerprint(Fingerprint(index: index, value: try readUInt64()))
        case .repairRequest:
            let token = try readUInt64()
            return .repairRequest(RepairRequest(token: token, agreed: try readLogIndex()))
        case .repairResponse:
            let token = try readUInt64()
            return .repairResponse(RepairResponse(token: token, last: try readLogIndex()))
        case .lossCheckRequest:
            return .lossCheckRequest(LossCheckRequest(token: try readUInt64()))
        case .lossCheckResponse:
            let token = try readUInt64()
            return .lossCheckResponse(
                LossCheckResponse(token: token, acknowledged: try readPosition())
            )
        case .readRequest:
            return .readRequest(ReadRequest(id: try readUInt64()))
        case .readResponse:
            let id = try readUInt64()
            let commit = try readFlag() ? try readPosition() : nil
            return .readResponse(ReadResponse(id: id, commit: commit, time: try readUInt64()))
        case .uses:
            return .uses(try readLengthPrefixed(limit: Limits.frameBytesMax))
        }
    }

    /// Reads an AppendEntries. The entries follow `previous` consecutively, so their indexes are
    /// not sent. Each term is sent as the difference from the preceding entry's term.
    private mutating func readAppendRequest() throws(DecodeError) -> AppendRequest {
        let previous = try readPosition()
        let commit = try readLogIndex()
        let count = try readCount(limit: Limits.entriesMax)
        var entries: [Entry] = []
        // Do not trust the count when reserving memory: an entry takes at least two bytes.
        entries.reserveCapacity(min(count, remaining / 2))
        var position = previous
        for _ in 0..<count {
            let (term, overflow) = position.term.rawValue.addingReportingOverflow(
                try readVarint()
            )
            guard !overflow, term <= NumberLimits.termMax else {
                throw .invalid("term out of range")
            }
            position = LogPosition(term: Term(term), index: position.index.next)
            let content = try readContent()
            entries.append(Entry(term: position.term, index: position.index, content: content))
        }
        return AppendRequest(previous: previous, entries: entries, commit: commit)
    }

    private mutating func readContent() throws(DecodeError) -> Entry.Content {
        let tag = try readUInt8()
        guard let kind = EntryTag(rawValue: tag) else { throw .unknownTag(tag) }
        switch kind {
        case .noop: return .noop
        case .command: return .command(try readLengthPrefixed(limit: Limits.frameBytesMax))
        case .membership: return .membership(try readMembership())
        }
    }

    private mutating func readMembership() throws(DecodeError) -> Membership {
        let bytes = try readLengthPrefixed(limit: Limits.membershipBytesMax)
        guard let membership = Membership(encoded: bytes) else {
            throw .invalid("malformed membership")
        }
        return membership
    }

    private mutating func readAppendResponse() throws(DecodeError) -> AppendResponse {
        let tag = try readUInt8()
        switch AppendResponseTag(rawValue: tag) {
        case .accepted: return .accepted(match: try readLogIndex())
        case .rejected:
            let previous = try readLogIndex()
            return .rejected(previous: previous, hint: try readPosition())
        case .stale: return .stale
        case nil: throw .unknownTag(tag)
        }
    }

    private mutating func readSnapshotChunk() throws(DecodeError) -> SnapshotChunk {
        let position = try readPosition()
        let membership = try readMembership()
        let offset = try readSnapshotOffset()
        let isLast = try readFlag()
        return SnapshotChunk(
            mark: SnapshotMark(position: position, membership: membership),
            offset: offset,
            bytes: try readLengthPrefixed(limit: Limits.chunkBytesMax),
            isLast: isLast
        )
    }
}
