// Formats Raft messages for traces: short, and the same in every run of a seed.

import RaftCore

extension Message {
    var text: String {
        "\(from.rawValue)>\(to.rawValue) t\(term.rawValue) \(body.text)"
    }
}

extension Message.Body {
    fileprivate var text: String {
        switch self {
        case .preVoteRequest(let request):
            "pre-vote? t\(request.proposedTerm.rawValue) last \(request.last.text)"
        case .preVoteResponse(let response):
            "pre-vote t\(response.proposedTerm.rawValue) \(response.granted ? "yes" : "no")"
        case .voteRequest(let request):
            "vote? last \(request.last.text)\(request.isTransfer ? " transfer" : "")"
        case .voteResponse(let response): "vote \(response.granted ? "yes" : "no")"
        case .appendRequest(let request):
            "append \(request.entries.count) after \(request.previous.text)"
                + " commit \(request.commit.rawValue)"
        case .appendResponse(let response): response.text
        case .heartbeat(let heartbeat):
            "heartbeat \(heartbeat.round.rawValue) commit \(heartbeat.commit.rawValue)"
        case .heartbeatResponse(let response): "heartbeat response \(response.round.rawValue)"
        case .timeoutNow: "campaign now"
        case .snapshotChunk(let chunk):
            "snapshot \(chunk.mark.position.text) at \(chunk.offset), \(chunk.bytes.count) bytes"
                + (chunk.isLast ? ", the last" : "")
        case .snapshotResponse(let response):
            "requests snapshot \(response.position.text) from \(response.nextOffset)"
        case .fingerprint(let fingerprint): "fingerprint after \(fingerprint.index.rawValue)"
        case .repairRequest(let request): "repair? agreed \(request.agreed.rawValue)"
        case .repairResponse(let response): "repair from \(response.last.rawValue)"
        case .lossCheckRequest: "loss check?"
        case .lossCheckResponse(let response):
            "loss check: acknowledged \(response.acknowledged.text)"
        case .uses(let bytes): "uses, \(bytes.count) bytes"
        case .readRequest(let request): "read \(request.id)?"
        case .readResponse(let response):
            "read \(response.id): \(response.commit?.text ?? "refused")"
        }
    }
}

extension AppendResponse {
    fileprivate var text: String {
        switch self {
        case .accepted(let match): "has \(match.rawValue)"
        case .rejected(let previous, let hint):
            "rejected after \(previous.rawValue), try \(hint.text)"
        case .stale: "stale"
        }
    }
}
