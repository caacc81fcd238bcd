// SESSION HISTORY and FORGET, which return and erase the traces of one subject.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let traces: [CommandRow] = [
        .init(
            "SESSION HISTORY subject [COUNT count]",
            "Returns the events of a subject, newest first.",
            .app,
            .sessions,
            .subject,
            RequestReader.history
        ),
        .init(
            "SESSION FORGET subject [BY actor]",
            "Ends the sessions of a subject, and erases its devices and the texts of its events.",
            .app,
            .sessions,
            .subject,
            RequestReader.forget
        ),
    ]
}

extension RequestReader {
    func history(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (subject, id) = (try subject(frame)[...], application.id)
        let count = try hasOnly("COUNT", frame) ? pageSize(frame, 4) : RequestBounds.pageDefault
        let read: @Sendable (StateMachine) -> RESPValue = {
            .map([
                .init("events", .array($0.history(of: subject, in: id, limit: count).map(\.listed)))
            ])
        }
        return .keyed(slot: frame.slot(2), action: .read(read, over: .events))
    }

    func forget(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let actor = try hasOnly("BY", frame) ? label(frame, 4) : []
        var forget = ForgetSubject(subject: try subject(frame)[...], by: actor)
        forget.application = application.id
        return .keyed(slot: frame.slot(2), action: .write(.forget(forget)) { $0.reply })
    }

    /// Returns whether this option follows the subject. Throws if anything else does.
    private func hasOnly(_ option: StaticString, _ frame: RequestFrame) throws(ErrorReply) -> Bool {
        guard frame.count == 3 || frame.count == 5 && frame.equals(3, option) else { throw .syntax }
        return frame.count == 5
    }
}
