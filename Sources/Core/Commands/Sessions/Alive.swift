// SESSION ALIVE, and the two steps by which its `AlivePlan` asks one group. A handle is public, so
// no reply names a subject.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let alive: [CommandRow] = [
        .init(
            "SESSION ALIVE [TOUCH] handle...",
            "Returns whether sessions live. Applications may add TOUCH, which counts as a use.",
            .checker,
            tariff: .handles,
            RequestReader.alive
        )
    ]

    static let aliveSteps: [CommandRow] = [
        .init(
            "HOLDFAST ALIVE handle...",
            "Looks up handles of one group, for SESSION ALIVE.",
            .node,
            scope: .sessions,
            tariff: .handles,
            RequestReader.aliveStep
        ),
        .init(
            "HOLDFAST TOUCH handle...",
            "Restarts idle timeouts in one group, for SESSION ALIVE.",
            .node,
            scope: .sessions,
            tariff: .handles,
            RequestReader.touchStep
        ),
    ]
}

package struct AliveRequest: Sendable {
    /// Maximum handles of a request. They are parsed in one turn of the event loop.
    package static let handlesMax = 4_096
    /// Maximum handles of a step. A touch of so many of the largest sessions fits a turn.
    static let stepHandlesMax = 512
    /// Who may add TOUCH. Unlike a validation, it extends a session without its secret.
    package static let touchAccess = Access.app

    let handles: [SessionHandle]
    let touches: Bool
    let application: ApplicationID
}

extension MultiGroupOperation {
    /// Who may send this request, if an option needs more than the command's row.
    package var stricterAccess: Access? {
        guard case .alive(let request) = self, request.touches else { return nil }
        return AliveRequest.touchAccess
    }
}

extension RequestReader {
    func alive(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let touches = frame.equals(2, "TOUCH")
        let all = try handles(frame, from: touches ? 3 : 2, atMost: AliveRequest.handlesMax)
        return .multiGroup(
            .alive(AliveRequest(handles: all, touches: touches, application: application.id))
        )
    }

    func aliveStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let all = try handles(frame, from: 2, atMost: AliveRequest.stepHandlesMax)
        return .keyed(slot: all[0].slot, action: .liveness(of: all, in: application.id))
    }

    func touchStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let all = try handles(frame, from: 2, atMost: AliveRequest.stepHandlesMax)
        return .keyed(slot: all[0].slot, action: .touch(all))
    }

    private func handles(_ frame: RequestFrame, from first: Int, atMost limit: Int)
        throws(ErrorReply) -> [SessionHandle]
    {
        guard first < frame.count else { throw .arity("session|alive") }
        guard frame.count - first <= limit else {
            throw ErrorReply("ERR a request has at most \(limit) handles; send several requests")
        }
        return try (first..<frame.count).map { index throws(ErrorReply) in
            // The error must not quote the text: it may be a whole id.
            guard let handle = frame.withBytes(index, { SessionHandle($0) }) else {
                throw ErrorReply(
                    "ERR handle \(index - first + 1) is malformed; send the "
                        + "\(SessionHandle.byteCount) characters of 'handle' from a validation"
                )
            }
            return handle
        }
    }
}

extension Action {
    /// The reply has an entry for each of the first handles: null, an error, or the current handle,
    /// the time of the login, and whether a touch is due.
    static func liveness(of handles: [SessionHandle], in application: ApplicationID) -> Action {
        .readSessions { machine, now in
            let states = machine.liveness(of: handles, in: application, now: now)
            return .array(states.map { $0.entry(by: machine.dateOffset) })
        }
    }

    static func touch(_ handles: [SessionHandle]) -> Action { .write(.touch(handles)) { $0.reply } }
}

extension Liveness {
    fileprivate func entry(by offset: DateOffset) -> RESPValue {
        switch self {
        case .alive(let handle, let loggedInAt, let isTouchDue):
            .array([
                .handle(handle), .date(of: loggedInAt, by: offset), .integer(isTouchDue ? 1 : 0),
            ])
        case .expiring:
            RESPValue(.notDone("UNAVAILABLE the session is expiring", advice: ", ask again"))
        case .ended: .null
        }
    }
}
