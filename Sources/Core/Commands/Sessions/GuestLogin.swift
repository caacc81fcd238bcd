// `SESSION CREATE ... FROM`, a login that ends a guest's session and takes its fields. It has up to
// three steps, each for one group (see `Guest.swift` in `StateMachine`). A node sends a step to
// another node as one of the commands here.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let guestSteps: [CommandRow] = [
        .init(
            "HOLDFAST LOGIN subject argument...",
            "Creates the session of a login with FROM.",
            .node,
            scope: .sessions,
            tariff: .session,
            { reader in { frame throws(ErrorReply) in .keyed(try reader.login(frame).step) } }
        ),
        .init(
            "HOLDFAST HANDOVER id handle",
            "Ends the guest's session of a login with FROM.",
            .node,
            scope: .sessions,
            tariff: .session,
            RequestReader.handOver
        ),
        .init(
            "HOLDFAST ADOPT handle <field value>...",
            "Adds the guest's fields to the session of a login with FROM.",
            .node,
            scope: .sessions,
            tariff: .session,
            RequestReader.adopt
        ),
    ]
}

package struct GuestLogin: Sendable {
    let first: KeyedOperation
    /// The guest's id; `nil` if the presented text is none.
    let guest: SessionID?
    let reader: RequestReader

    /// Returns the step that follows these replies; `nil` if the login is over.
    func step(after replies: [RESPValue]) -> KeyedOperation? {
        guard let guest, case .bulk(let handle)? = replies.first?["handle"] else { return nil }
        var arguments = [Array("HOLDFAST".utf8)]
        if replies.count == 1 {
            arguments += [Array("HANDOVER".utf8), Array(guest.text.utf8), Array(handle)]
        } else if replies.count == 2, case .map(let fields) = replies[1], !fields.isEmpty {
            arguments += [Array("ADOPT".utf8), Array(handle)]
            for case .bulk(let bytes) in fields.flatMap({ [$0.key, $0.value] }) {
                arguments.append(Array(bytes))
            }
        } else {
            return nil
        }
        return reader.step(RequestFrame(arguments: arguments))
    }

    /// Returns the reply to the whole login: that of CREATE, with what has become of the guest.
    func reply(after replies: [RESPValue]) -> RESPValue? {
        guard case .map(let session)? = replies.first, let last = replies.last else {
            return replies.first
        }
        let result: RESPValue
        switch (replies.count, last) {
        case (1, _) where guest == nil: result = .text("unknown")
        case (2, .map(let fields)) where fields.isEmpty: result = .text("adopted")
        case (2..., .bulk): result = last
        case (_, .error(let text)):
            let cause = ErrorReply(text).cause
            return RESPValue(.unknown("the login has begun, but is not complete", detail: cause))
        case (3, .null): return .error("CONFLICT the new session was ended at once; log in again")
        default: return nil
        }
        return .map(session + [.init("guest", result)])
    }
}

extension RequestReader {
    fileprivate func handOver(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try id(frame, 2)
        let handOver = HandOver(id: hashed(id), login: try handle(frame, 3))
        let action = Action.write(.handOver(handOver)) { outcome in
            switch outcome {
            case .ended(let end): .text(end.status)
            case .sessionNotFound: .text("unknown")
            default: outcome.reply
            }
        }
        return .keyed(slot: id.handle.slot, action: action)
    }

    fileprivate func adopt(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let adopt = AdoptFields(handle: try handle(frame, 2), fields: try fields(frame, from: 3))
        let action = Action.write(.adopt(adopt)) { outcome in
            switch outcome {
            case .ok: .text("adopted")
            case .refused(.tooLarge): .text("too-large")
            default: outcome.reply
            }
        }
        return .keyed(slot: adopt.handle.slot, action: action)
    }
}
