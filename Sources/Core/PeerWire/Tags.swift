// Defines the type tags of the peer protocol. Retired tags are never reused.

import RaftCore

enum FrameKind: UInt8 {
    case hello = 1
    case message = 2
    case heartbeats = 3
    case notice = 4
    case vitals = 5
    case reply = 6
}

enum BodyTag: UInt8 {
    case preVoteRequest = 1
    case preVoteResponse = 2
    case voteRequest = 3
    case voteResponse = 4
    case appendRequest = 5
    case appendResponse = 6
    case heartbeat = 7
    case heartbeatResponse = 8
    case timeoutNow = 9
    case snapshotChunk = 10
    case snapshotResponse = 11
    case fingerprint = 12
    case repairRequest = 13
    case repairResponse = 14
    case lossCheckRequest = 15
    case lossCheckResponse = 16
    case readRequest = 17
    case readResponse = 18
    case uses = 19

    init(_ body: Message.Body) {
        self =
            switch body {
            case .preVoteRequest: .preVoteRequest
            case .preVoteResponse: .preVoteResponse
            case .voteRequest: .voteRequest
            case .voteResponse: .voteResponse
            case .appendRequest: .appendRequest
            case .appendResponse: .appendResponse
            case .heartbeat: .heartbeat
            case .heartbeatResponse: .heartbeatResponse
            case .timeoutNow: .timeoutNow
            case .snapshotChunk: .snapshotChunk
            case .snapshotResponse: .snapshotResponse
            case .fingerprint: .fingerprint
            case .repairRequest: .repairRequest
            case .repairResponse: .repairResponse
            case .lossCheckRequest: .lossCheckRequest
            case .lossCheckResponse: .lossCheckResponse
            case .readRequest: .readRequest
            case .readResponse: .readResponse
            case .uses: .uses
            }
    }
}

/// The kind of an `Entry.Content`.
enum EntryTag: UInt8 {
    case noop = 0
    case command = 1
    case membership = 2
}

enum AppendResponseTag: UInt8 {
    case accepted = 0
    case rejected = 1
    case stale = 2
}
