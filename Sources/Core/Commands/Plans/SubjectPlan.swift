// The plan of LIST, HISTORY, REVOKE, REVOKEALL and FORGET. A subject's sessions are in its own
// group, but its attached keys may be in any. So the command goes to its own group first, which may
// redirect the client, and then to all others side by side:
//
//     HOLDFAST AT slot SESSION ...
//
// It must never report a logout before every group has answered.

package import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let subjectSteps: [CommandRow] = [
        .init(
            "HOLDFAST AT slot argument...",
            "Runs a session command for the attached keys of one group.",
            .node,
            scope: .sessions,
            tariff: .subject,
            RequestReader.subjectStep
        )
    ]
}

extension RequestReader {
    fileprivate func subjectStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let inner = frame.dropFirst(3)
        let command = try command(inner)
        guard command.row.traits.contains(.asksAllGroups),
            case .keyed(var step) = try read(inner, of: command)
        else { throw .syntax }
        if case .write(.forget(var forget), let reply) = step.action {
            forget.isInOwnGroup = false
            step.action = .write(.forget(forget), reply: reply)
        }
        return .keyed(slot: try slot(frame, 2), action: step.action)
    }
}

package final class SubjectPlan: Plan {
    private enum Kind {
        case list(ListQuery)
        case history(HistoryQuery)
        /// A handle is in only one group.
        case endOne
        case endAll
    }

    private let kind: Kind
    private let first: KeyedOperation
    private let frame: RequestFrame
    private let reader: RequestReader
    /// The first slots of the other groups, by their numbers.
    private let others: [(group: Int, slot: UInt16)]
    private var replies: [Int: RESPValue] = [:]

    /// Returns `nil` if the request cannot concern an attached key in another group.
    package init?(
        _ step: KeyedOperation,
        _ frame: RequestFrame,
        _ reader: RequestReader,
        groupCount: Int
    ) {
        guard groupCount > 1 else { return nil }
        var first = step
        switch step.action {
        case .write(.revoke(let revoke), _) where revoke.isByHandle: kind = .endOne
        case .write(.revokeAll(let revoke), _) where revoke.condition == nil: kind = .endAll
        case .write(.forget, _): kind = .endAll
        case .read(_, .sessions):
            guard let query = try? reader.listQuery(frame) else { return nil }
            kind = .list(query)
        case .read(_, .events):
            guard let query = try? reader.historyQuery(frame) else { return nil }
            kind = .history(query)
            first.frame = RequestFrame(arguments: Self.arguments(frame, kind, for: nil))
        default: return nil
        }
        let own = HashSlot.group(of: step.slot, groupCount: groupCount)
        others = (0..<groupCount).filter { $0 != own }.map {
            ($0, HashSlot.range(ofGroup: $0, groupCount: groupCount).lowerBound)
        }
        (self.first, self.frame, self.reader) = (first, frame, reader)
    }

    package private(set) var memoryBytes = 0

    package func start() -> PlanMove { .run(first) }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        replies[number] = reply
        memoryBytes += reply.size
        if number == 0 {
            if case .endOne = kind, reply != .integer(0) { return .reply(reply) }
            return reply.asError == nil ? .fork(others.map(step)) : .reply(reply)
        }
        guard replies.count > others.count else { return .fork([]) }
        let all = (0...others.count).compactMap { replies[$0] }
        let groups = [nil] + others.map(\.group)
        let join: @Sendable () -> RESPValue = { [kind] in Self.joined(all, of: groups, kind) }
        return memoryBytes > Self.joinedInTurnBytesMax ? .replyLater(join) : .reply(join())
    }

    /// Some hundred sessions.
    private static let joinedInTurnBytesMax = 1024 * 1024

    private static func arguments(_ frame: RequestFrame, _ kind: Kind, for group: Int?) -> [[UInt8]]
    {
        guard case .history(let query) = kind else { return (0..<frame.count).map(frame.bytes) }
        return (0..<3).map(frame.bytes) + query.options(for: group).map { Array($0.utf8) }
    }

    private func step(_ other: (group: Int, slot: UInt16)) -> KeyedOperation {
        let prefix = ["HOLDFAST", "AT", "\(other.slot)"].map { Array($0.utf8) }
        let arguments = prefix + Self.arguments(frame, kind, for: other.group)
        guard var step = reader.step(RequestFrame(arguments: arguments)) else {
            preconditionFailure("the same arguments were valid for the subject's group")
        }
        step.reach = .anyNode
        return step
    }

    private static func joined(_ replies: [RESPValue], of groups: [Int?], _ kind: Kind) -> RESPValue
    {
        let error = replies.lazy.compactMap(\.asError).first { !$0.meansNoAttachedKeys }
        switch (kind, error) {
        case (.list(let query), nil): return query.joined(replies)
        case (.history(let query), nil): return query.joined(replies, of: groups)
        case (.list, let error?), (.history, let error?): return RESPValue(error)
        case (.endOne, _) where replies.contains(.integer(1)): return .integer(1)
        case (_, let error?): return RESPValue(.unfinished(by: error))
        case (_, nil):
            return .integer(
                replies.reduce(0) { if case .integer(let n) = $1 { $0 + n } else { $0 } }
            )
        }
    }
}

extension ErrorReply {
    /// The error for a write that some groups may have executed.
    static func unfinished(by error: ErrorReply) -> ErrorReply {
        .unknown("not all groups have answered", detail: "one group replied: \(error.cause)")
    }
}

extension RESPValue {
    /// The value of a map's field.
    subscript(name: StaticString) -> RESPValue? {
        guard case .map(let pairs) = self else { return nil }
        return pairs.first { $0.hasKey(name) }?.value
    }

    var elements: [RESPValue] { if case .array(let values) = self { values } else { [] } }
}
