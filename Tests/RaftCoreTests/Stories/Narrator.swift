// Describes the events of a node's step: one line for each.

import RaftCore
import TestKit

enum Narrator {
    /// All changes and effects of a step.
    static func everything(_ step: Cluster.Step) -> [String] {
        news(step) + driverWork(step) + step.effects.send.map { sent($0) }
    }

    /// The events that the group's clients and operators would notice.
    static func news(_ step: Cluster.Step) -> [String] {
        let id = step.id.rawValue
        var lines: [String] = []
        if step.before.role != step.after.role || step.before.term != step.after.term {
            lines.append("\(id) is \(role(step.after.role)) in term \(step.after.term.rawValue)")
        }
        if step.before.membership != step.after.membership {
            lines.append("\(id) has the members \(step.after.membership.words)")
        }
        let effects = step.effects
        lines += effects.accepted.map { "\(id) appends \(position($0.position))" }
        lines += effects.refused.map { "\(id) refuses a proposal: \(refusal($0.reason))" }
        lines += effects.changes.map { "\(id) \(change($0.answer))" }
        if let mark = effects.restore { lines.append("\(id) loads \(snapshot(mark))") }
        if let through = effects.applyThrough {
            lines.append("\(id) applies through \(through.rawValue)")
        }
        lines += effects.readable.map { readable in
            let lease = readable.validUntil.map { " by lease until \(milliseconds($0)) ms" } ?? ""
            return "\(id) confirms a read at \(readable.index.rawValue)\(lease)"
        }
        lines += effects.unreadable.map { _ in "\(id) refuses a read" }
        if let violation = effects.violation { lines.append("\(id) stops: \(violation)") }
        return lines
    }

    private static func driverWork(_ step: Cluster.Step) -> [String] {
        let id = step.id.rawValue
        var lines: [String] = []
        if let batch = step.effects.persist {
            let vote = batch.hardState.vote.map { ", vote for \($0.rawValue)" } ?? ""
            let base = batch.base.map { ", log starts after \(position($0))" } ?? ""
            let entries = batch.entries.map { ", " + entry($0) }.joined()
            lines.append(
                "\(id) writes: term \(batch.hardState.term.rawValue)\(vote)\(base)\(entries)"
            )
        }
        lines += step.effects.fetch.map {
            "\(id) reads \(snapshot($0.mark)) from byte \($0.offset) for \($0.follower.rawValue)"
        }
        if step.effects.isSnapshotWanted { lines.append("\(id) requests a new snapshot") }
        if case .snapshotDamaged(let position) = step.input {
            lines.append("\(id) finds the snapshot at \(self.position(position)) damaged")
        }
        lines += step.effects.chunks.map {
            let end = $0.isLast ? ", the last" : ""
            return "\(id) stores bytes \($0.offset)..<\($0.offset + UInt64($0.bytes.count)) of"
                + " \(snapshot($0.mark))\(end)"
        }
        return lines
    }

    // MARK: Messages

    static func sent(_ message: Message) -> String {
        "\(message.from.rawValue) -> \(message.to.rawValue), term \(message.term.rawValue): "
            + body(message.body)
    }

    private static func body(_ body: Message.Body) -> String {
        switch body {
        case .preVoteRequest(let request):
            "pre-vote? for term \(request.proposedTerm.rawValue),"
                + " log ends at \(position(request.last))"
        case .preVoteResponse(let response):
            "pre-vote \(response.granted ? "granted" : "refused")"
                + " for term \(response.proposedTerm.rawValue)"
        case .voteRequest(let request):
            "vote? log ends at \(position(request.last))"
                + (request.isTransfer ? ", on the leader's request" : "")
        case .voteResponse(let response): response.granted ? "vote granted" : "vote refused"
        case .appendRequest(let request):
            "append after \(position(request.previous)):"
                + (request.entries.isEmpty
                    ? " nothing" : request.entries.map { " " + entry($0) }.joined(separator: ","))
                + "; committed through \(request.commit.rawValue)"
        case .appendResponse(.accepted(let match)): "has the log through \(match.rawValue)"
        case .appendResponse(.rejected(let previous, let hint)):
            "rejects entries after \(previous.rawValue), try after \(position(hint))"
        case .appendResponse(.stale): "the term is outdated"
        case .heartbeat(let heartbeat):
            "heartbeat \(heartbeat.round.rawValue); committed through \(heartbeat.commit.rawValue)"
        case .heartbeatResponse(let response): "heartbeat response \(response.round.rawValue)"
        case .timeoutNow: "campaign now"
        case .snapshotChunk(let chunk):
            "bytes \(chunk.offset)..<\(chunk.offset + UInt64(chunk.bytes.count)) of"
                + " \(snapshot(chunk.mark))\(chunk.isLast ? ", the last" : "")"
        case .snapshotResponse(let response):
            "requests the snapshot at \(position(response.position)) "
                + "from byte \(response.nextOffset)"
        case .fingerprint(let fingerprint):
            "fingerprint \(fingerprint.value) after \(fingerprint.index.rawValue)"
        case .repairRequest(let request):
            "repair? log matches through \(request.agreed.rawValue)"
        case .repairResponse(let response): "repair: log ends at \(response.last.rawValue)"
        case .lossCheckRequest: "loss check?"
        case .lossCheckResponse(let response):
            "loss check: acknowledged \(position(response.acknowledged))"
        case .uses: "uses"
        case .readRequest: "read?"
        case .readResponse(let response): "read: \(response.commit.map(position) ?? "refused")"
        }
    }

    // MARK: Values

    /// `5@2` is the entry at index 5, of term 2.
    static func position(_ position: LogPosition) -> String {
        "\(position.index.rawValue)@\(position.term.rawValue)"
    }

    static func entry(_ entry: Entry) -> String {
        switch entry.content {
        case .noop: "\(position(entry.position)) noop"
        case .membership(let members): "\(position(entry.position)) members [\(members.words)]"
        case .command(let bytes):
            "\(position(entry.position)) \"\(String(decoding: bytes, as: UTF8.self))\""
        }
    }

    private static func snapshot(_ mark: SnapshotMark) -> String {
        "the snapshot at \(position(mark.position)) with members [\(mark.membership.words)]"
    }

    static func role(_ role: Role) -> String {
        switch role {
        case .follower: "follower"
        case .preCandidate: "pre-candidate"
        case .candidate: "candidate"
        case .leader: "leader"
        }
    }

    private static func refusal(_ refusal: Refusal) -> String {
        switch refusal {
        case .notLeader(let leader):
            leader.map { "\($0.rawValue) leads" } ?? "the leader is unknown"
        case .transferring: "leadership is being transferred"
        case .overloaded: "too many bytes are uncommitted"
        }
    }

    private static func change(_ answer: ChangeAnswer) -> String {
        switch answer {
        case .begun(let position): "starts a change at \(self.position(position))"
        case .refused(let refusal): "refuses a change: \(self.refusal(refusal))"
        }
    }

    private static func refusal(_ refusal: MembershipRefusal) -> String {
        switch refusal {
        case .notLeader(let leader):
            leader.map { "\($0.rawValue) leads" } ?? "the leader is unknown"
        case .inProgress: "another one is in progress"
        case .idUsed(let highest): "ids up to \(highest.rawValue) were used"
        case .unknownMember(let id): "\(id.rawValue) is not a member"
        case .alreadyVoter(let id): "\(id.rawValue) is a voter"
        case .notCaughtUp(let entries): "it lacks \(entries) entries"
        case .lastVoter: "it is the last voter"
        case .wouldLoseQuorum: "too few of the remaining voters respond"
        case .tooLarge: "too large"
        }
    }

    static func milliseconds(_ instant: Instant) -> UInt64 { instant.rawValue / 1_000_000 }
}
