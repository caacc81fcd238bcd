// SESSION HISTORY and FORGET, which return and erase the traces of one subject.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let traces: [CommandRow] = [
        .init(
            "SESSION HISTORY subject [BEFORE cursor] [COUNT count]",
            "Returns the events of a subject, newest first.",
            .app,
            .sessions,
            .subject,
            RequestReader.history
        ).with(.servesSupport),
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
        var (count, before) = (RequestBounds.pageDefault, EventID?.none)
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case _ where !option.hasValues(): throw .syntax
            case "COUNT": count = min(try pageSize(frame, option.value()), RequestBounds.eventsMax)
            case "BEFORE":
                before = EventID(String(decoding: frame.bytes(try option.value()), as: UTF8.self))
                guard before != nil else {
                    throw ErrorReply("ERR invalid cursor; leave BEFORE out")
                }
            default: throw .syntax
            }
        }
        let read: @Sendable (StateMachine) -> RESPValue = { [count, before] machine in
            let events = machine.history(of: subject, in: id, before: before, limit: count)
            var pairs = [RESPPair("events", .array(events.map(\.listed)))]
            if events.count == count, let last = events.last {
                pairs.append(.init("cursor", .text(last.id.text)))
            }
            if let time = machine.allEventsSince { pairs.append(.init("since", .time(time))) }
            return .map(pairs)
        }
        return .keyed(slot: frame.slot(2), action: .read(read, over: .events))
    }

    func forget(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count == 3 || frame.count == 5 && frame.equals(3, "BY") else { throw .syntax }
        let actor = try frame.count == 5 ? label(frame, 4) : []
        var forget = ForgetSubject(subject: try subject(frame)[...], by: actor)
        forget.application = application.id
        return .keyed(slot: frame.slot(2), action: .write(.forget(forget)) { $0.reply })
    }
}
