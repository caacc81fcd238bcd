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
        switch try readEnum(BodyTag.self) {
        case .preVoteRequest:
            try .preVoteRequest(.init(proposedTerm: readTerm(), last: readPosition()))
        case .preVoteResponse:
            try .preVoteResponse(.init(proposedTerm: readTerm(), granted: readFlag()))
        case .voteRequest: try .voteRequest(.init(last: readPosition(), isTransfer: readFlag()))
        case .voteResponse: try .voteResponse(.init(granted: readFlag()))
        case .appendRequest: try .appendRequest(readAppendRequest())
        case .appendResponse: try .appendResponse(readAppendResponse())
        case .heartbeat: try .heartbeat(.init(commit: readLogIndex(), round: readRound()))
        case .heartbeatResponse: try .heartbeatResponse(.init(round: readRound()))
        case .timeoutNow: .timeoutNow
        case .snapshotChunk: try .snapshotChunk(readSnapshotChunk())
        case .snapshotResponse:
            try .snapshotResponse(.init(position: readPosition(), nextOffset: readSnapshotOffset()))
        case .fingerprint: try .fingerprint(.init(index: readLogIndex(), value: readUInt64()))
        case .repairRequest: try .repairRequest(.init(token: readUInt64(), agreed: readLogIndex()))
        case .repairResponse: try .repairResponse(.init(token: readUInt64(), last: readLogIndex()))
        case .lossCheckRequest: try .lossCheckRequest(.init(token: readUInt64()))
        case .lossCheckResponse:
            try .lossCheckResponse(.init(token: readUInt64(), acknowledged: readPosition()))
        case .readRequest: try .readRequest(.init(id: readUInt64()))
        case .readResponse:
            try .readResponse(
                .init(
                    id: readUInt64(),
                    commit: readFlag() ? readPosition() : nil,
                    time: readUInt64()
                )
            )
        case .uses: try .uses(readLengthPrefixed(limit: Limits.frameBytesMax))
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
            guard !overflow, term <= NumberLimits.counterMax else {
                throw .invalid("term out of range")
            }
            position = LogPosition(term: Term(term), index: position.index.next)
            let content = try readContent()
            entries.append(Entry(term: position.term, index: position.index, content: content))
        }
        return AppendRequest(previous: previous, entries: entries, commit: commit)
    }

    private mutating func readContent() throws(DecodeError) -> Entry.Content {
        switch try readEnum(EntryTag.self) {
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
        switch try readEnum(AppendResponseTag.self) {
        case .accepted: try .accepted(match: readLogIndex())
        case .rejected: try .rejected(previous: readLogIndex(), hint: readPosition())
        case .stale: .stale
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
