// `SESSION EVENTS` and `HOLDFAST EVENTS`, which read events starting at a cursor.
//
// Each group has its own events. The node that receives the request asks all groups and returns one
// cursor for the next read. Between nodes the command ends with `SLOT n`, and the cursor is a
// position in that slot's group alone.

import Bytes
import HoldfastWire
import Keyspace
package import StateMachine

extension CommandTable {
    static let sessionEvents: [CommandRow] = [
        .init(
            "SESSION EVENTS * [AFTER cursor] [COUNT count] [SLOT slot]",
            "Returns the events of sessions after a cursor.",
            .app,
            tariff: .report,
            RequestReader.events
        )
    ]

    static let allEvents: [CommandRow] = [
        .init(
            "HOLDFAST EVENTS [AFTER cursor] [COUNT count] [ONLY SESSIONS] [SLOT slot]",
            "Returns the events of all applications and of administration after a cursor.",
            .admin,
            RequestReader.allEvents
        ),
        .init(
            "HOLDFAST LOG command",
            "Records an administrative change or event.",
            .node,
            tariff: .commands,
            RequestReader.logEvent
        ),
    ]
}

extension RequestReader {
    func events(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.equals(2, "*") else {
            throw ErrorReply("ERR events can only be read for all subjects: SESSION EVENTS * ...")
        }
        return try events(frame, from: 3, .sessions(of: application))
    }

    func allEvents(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        try events(frame, from: 2, .all)
    }

    /// Parses `HOLDFAST LOG`. Its argument is a state machine command in base64url, which another
    /// node has already checked. The command goes to the group of slot 0.
    func logEvent(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        do throws(DecodeError) {
            guard let bytes = Base64URL.decode(frame.bytes(2)) else {
                throw .invalid("not base64url")
            }
            var reader = ByteReader(bytes[...])
            let command = try Command(from: &reader)
            try reader.expectEnd()
            switch command {
            case .audited, .report:
                return .keyed(slot: 0, action: .write(command, reply: PolicyCommand.reply))
            default: throw .invalid("not a command that records an event")
            }
        } catch {
            throw ErrorReply("ERR HOLDFAST LOG is for nodes: \(error)")
        }
    }

    private func events(
        _ frame: RequestFrame,
        from first: Int,
        _ selection: EventSelection
    ) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        var cursorText = "0"
        var query = EventQuery(selection: selection, applications: applications)
        var option = OptionCursor(frame, from: first, to: end)
        while option.next() {
            switch option.keyword {
            // Far more than the positions of all groups take.
            case "AFTER": cursorText = Self.excerpt(frame, try option.value(), 128 * 1024)
            case "COUNT":
                query.count = min(try pageSize(frame, option.value()), Limits.eventsPerRead)
            case "ONLY" where selection == .all:
                guard frame.equals(try option.value(), "SESSIONS") else { throw .syntax }
                query.selection = .allSessions
            default: throw .syntax
            }
        }
        let invalid = ErrorReply(
            "ERR invalid cursor; start with 0, or with $ for new events only"
        )
        guard let slot else {
            guard let cursor = EventCursor(cursorText) else { throw invalid }
            return .multiGroup(
                .events(cursor, query)
            )
        }
        guard let position = EventPosition(cursorText) else { throw invalid }
        return .keyed(
            slot: slot,
            action: query.action(after: position)
        )
    }
}

/// What a reader asks of each group.
package struct EventQuery: Sendable {
    var selection: EventSelection
    let applications: ApplicationTable
    var count = RequestBounds.pageDefault

    /// The request for another node.
    func text(after position: EventPosition) -> String {
        let options = "AFTER \(position.text) COUNT \(count)"
        return switch selection {
        case .sessions: "SESSION EVENTS * \(options)"
        case .allSessions: "HOLDFAST EVENTS \(options) ONLY SESSIONS"
        case .all: "HOLDFAST EVENTS \(options)"
        }
    }

    /// Reads one group's events. The reply has whether the reader has missed events (1 or 0), its
    /// new position, and the events. A fourth item says that the page is partial.
    func action(after position: EventPosition) -> Action {
        .read { machine in
            func events(after id: EventID?) -> EventBatch? {
                machine.eventBatch(after: id, limit: count, selection)
            }
            let sinceCursor =
                switch position {
                case .start: events(after: nil)
                case .after(let id): events(after: id)
                case .end: events(after: machine.lastEvent)
                }
            // If the cursor is outside the retained events, restart at the oldest event.
            let batch = sinceCursor ?? events(after: nil)
            let items: [RESPValue] = [
                .integer(sinceCursor == nil ? 1 : 0),
                .text((batch?.last ?? machine.lastEvent).text),
                .array((batch?.events ?? []).map { listed($0, by: machine.dateOffset) }),
            ]
            // A list of logouts for a restore must have those of all applications.
            guard case .sessions(let scope) = selection,
                scope.id != .default || batch?.isPartial == true
            else { return .array(items) }
            return .array(items + [.integer(1)])
        }
    }

    private func listed(_ event: SessionEvent, by offset: DateOffset) -> RESPValue {
        if case .sessions = selection { return .map(event.pairs(by: offset)) }
        return .map(event.pairs(by: offset) + applications.pair(naming: event.owner))
    }
}

extension ApplicationTable {
    /// Returns `app` and the name, unless the event is the default application's.
    func pair(naming owner: EventOwner) -> [RESPPair] {
        let id = application(of: owner)
        return id == .default ? [] : [.init("app", .text(name(of: id)))]
    }
}

extension EventCursor {
    /// Concatenates the events of all groups, with one cursor for the next read, and the number of
    /// groups in which the reader has missed events. `nil` if a page is malformed.
    static func joined(_ pages: [RESPValue], of cluster: UInt64) -> RESPValue? {
        var lastIDs: [EventID] = []
        var events: [RESPValue] = []
        var lostGroups: Int64 = 0
        var partial: [RESPPair] = []
        for page in pages {
            guard case .array(let items) = page, items.count >= 3,
                case .integer(let lostFlag) = items[0], case .bulk(let text) = items[1],
                case .array(let groupEvents) = items[2],
                let id = EventID(String(decoding: text, as: UTF8.self))
            else { return nil }
            lastIDs.append(id)
            lostGroups += lostFlag == 0 ? 0 : 1
            events += groupEvents
            if items.count > 3 { partial = [.init("partial", .integer(1))] }
        }
        return .map(
            [
                .init("cursor", .text(EventCursor.after(lastIDs, cluster: cluster).text)),
                .init("lost", .integer(lostGroups)), .init("events", .array(events)),
            ] + partial
        )
    }
}

extension SessionEvent {
    /// Administrative events have a count instead of a handle.
    func pairs(by offset: DateOffset) -> [RESPPair] {
        let pairs: [RESPPair] = [
            .init("id", .text(id.text)), .init("kind", .text(kind.wireName)),
            .init("at", .date(of: time, by: offset)),
            kind.isSessionEvent ? .init("handle", .handle(handle)) : .init("count", .number(count)),
            .init("subject", .bulk(subject)), .init("reason", .bulk(reason)),
            .init("by", .bulk(actor)), .init("ip", .bulk(ip)),
        ]
        return pairs + (successor.map { [.init("successor", .handle($0))] } ?? incidentPairs)
    }

    var incidentPairs: [RESPPair] {
        guard let incident else { return [] }
        func part(_ words: String, _ text: ArraySlice<UInt8>) -> String {
            guard !text.isEmpty else { return "" }
            // A thief may have chosen the text, which must not read as a part of the sentence.
            let line = TerminalText.line(Array(text))
            guard NetworkAddress(text) == nil else { return " \(words) \(line)" }
            let quoted = line.unicodeScalars.map { $0 == "\"" ? "'" : String($0) }.joined()
            return " \(words) \"\(quoted)\""
        }
        let secret = reason.elementsEqual("refreshed".utf8) ? "refresh token" : "id"
        let summary =
            "An old \(secret)\(part("of", subject))\(part("on", incident.device)) was presented"
            + "\(part("from", ip)) after a newer one was issued\(part("to", incident.otherIP)); "
            + (incident.hasEnded ? "the session was ended." : "the session was not ended.")
        return [
            .init("other-ip", .bulk(incident.otherIP)), .init("device", .bulk(incident.device)),
            .init("outcome", .text(incident.hasEnded ? "ended" : "reported")),
            .init("summary", .text(summary)),
        ]
    }
}

extension SessionEvent.Kind {
    /// The kind's name in replies.
    package var wireName: String { Self.wireNames[self, default: ""] }

    /// The names of the cases with hyphens, such as `used-after-end`. A test lists them all.
    private static let wireNames = Dictionary(
        uniqueKeysWithValues: allCases.map { kind in
            let letters = "\(kind)".map { $0.isUppercase ? "-" + $0.lowercased() : String($0) }
            return (kind, letters.joined().replacing("application", with: "app"))
        }
    )
}
