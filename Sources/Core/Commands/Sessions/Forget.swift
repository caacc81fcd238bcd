// SESSION HISTORY and FORGET, which return and erase the traces of one subject.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let traces: [CommandRow] = [
        .init(
            "SESSION HISTORY subject [BEFORE cursor] [COUNT count]",
            "Returns the events of a subject, newest first.",
            .app,
            tariff: .subject,
            RequestReader.history
        ).with([.servesSupport, .asksAllGroups]),
        .init(
            "SESSION FORGET subject [BY actor]",
            "Ends the sessions of a subject, and erases its devices and the texts of its events.",
            .app,
            tariff: .subject,
            RequestReader.forget
        ).with(.asksAllGroups),
    ]
}

/// A cursor has the last event of each group so far, such as `7-0,3:12-1`. The id without a number
/// is that of the subject's group.
struct HistoryQuery: Sendable {
    var count = RequestBounds.pageDefault
    var before: [Int?: EventID] = [:]

    func options(for group: Int?) -> [String] {
        ["COUNT", "\(count)"] + (before[group].map { ["BEFORE", $0.text] } ?? [])
    }

    /// Joins the replies of these groups, newest first.
    func joined(_ replies: [RESPValue], of groups: [Int?]) -> RESPValue {
        func time(_ value: RESPValue?) -> Int64 {
            if case .integer(let time)? = value { time } else { .min }
        }
        var lists = replies.map { ($0["events"]?.elements ?? [])[...] }
        var times = lists.map { time($0.first?["at"]) }
        var events: [RESPValue] = []
        var next = before
        while events.count < count, let newest = times.max().flatMap(times.firstIndex),
            let event = lists[newest].popFirst(), case .bulk(let id)? = event["id"]
        {
            events.append(event)
            times[newest] = time(lists[newest].first?["at"])
            next[groups[newest]] = EventID(String(decoding: id, as: UTF8.self))
        }
        var pairs = [RESPPair("events", .array(events))]
        if events.count == count {
            let ids = groups.compactMap { group in
                next[group].map { (group.map { "\($0):" } ?? "") + $0.text }
            }
            pairs.append(.init("cursor", .text(ids.joined(separator: ","))))
        }
        if let since = replies.map({ time($0["since"]) }).max(), since > .min {
            pairs.append(.init("since", .integer(since)))
        }
        return .map(pairs)
    }
}

extension RequestReader {
    func history(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (subject, scope, query) = (try subject(frame), application, try historyQuery(frame))
        let read: @Sendable (StateMachine) -> RESPValue = {
            let offset = $0.dateOffset
            let events = $0.history(
                of: subject[...],
                in: scope,
                before: query.before[nil],
                limit: query.count
            )
            let since = RESPPair("since", .date(of: $0.allEventsSince, by: offset))
            return query.joined(
                [
                    .map([
                        .init("events", .array(events.map { .map($0.pairs(by: offset)) })), since,
                    ])
                ],
                of: [nil]
            )
        }
        return .keyed(slot: frame.slot(2), action: .read(read, over: .events))
    }

    func historyQuery(_ frame: RequestFrame) throws(ErrorReply) -> HistoryQuery {
        var query = HistoryQuery()
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case _ where !option.hasValues(): throw .syntax
            case "COUNT":
                query.count = min(try pageSize(frame, option.value()), RequestBounds.eventsMax)
            case "BEFORE":
                let text = frame.bytes(try option.value())
                for item in text.split(
                    separator: UInt8(ascii: ","),
                    maxSplits: 1_024,
                    omittingEmptySubsequences: false
                ) {
                    let parts = item.split(separator: UInt8(ascii: ":"), maxSplits: 1)
                        .map { String(decoding: $0, as: UTF8.self) }
                    let group = parts.count == 2 ? Int(parts[0]) : nil
                    guard let id = parts.last.flatMap(EventID.init),
                        group != nil || parts.count == 1
                    else { throw ErrorReply("ERR invalid cursor; leave BEFORE out") }
                    query.before[group] = id
                }
            default: throw .syntax
            }
        }
        return query
    }

    func forget(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count == 3 || frame.count == 5 && frame.equals(3, "BY") else { throw .syntax }
        let actor = try frame.count == 5 ? label(frame, 4) : []
        var forget = ForgetSubject(subject: try subject(frame)[...], by: actor)
        (forget.application, forget.databases) = (application.id, application.databases)
        return .keyed(slot: frame.slot(2), action: .write(.forget(forget)) { $0.reply })
    }
}
