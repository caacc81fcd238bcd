// SESSION LIST. The reply has one map for each session.
//
// A page ends with a cursor, the sequence number of its last session. A rotation gives a session a
// higher number, so the pages may have it twice, but never miss it. Attached keys follow all other
// sessions. Their numbers are made of their times, so that the pages of several groups can be
// joined.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let list: [CommandRow] = [
        .init(
            "SESSION LIST subject [AFTER cursor] [COUNT count] [FIELDS count name...]",
            "Lists the live sessions of a subject.",
            .app,
            tariff: .subject,
            RequestReader.list
        ).with([.servesSupport, .asksAllGroups])
    ]
}

struct ListQuery: Sendable {
    var after: UInt64 = 0
    /// `nil` for all sessions, in an array instead of a page.
    var count: Int?
    /// The names of the fields to return.
    var fields: [ArraySlice<UInt8>] = []

    /// Above all sequence numbers.
    private static let firstKeyNumber: UInt64 = 1 << 62

    /// Returns the number of an attached key's entry; `nil` for another session.
    private static func number(ofKey entry: RESPValue) -> UInt64? {
        guard entry["attached"] != nil, case .integer(let time)? = entry["created-at"],
            case .bulk(let text)? = entry["handle"], let handle = SessionHandle(text)
        else { return nil }
        return firstKeyNumber | (UInt64(clamping: time) % (1 << 42)) << 20 | handle.low >> 44
    }

    /// Returns each named field that the session has, once.
    fileprivate func fields(of session: SessionView) -> [SessionField] {
        guard !fields.isEmpty else { return [] }
        return session.fields.filter { fields.contains($0.name) }.map {
            SessionField(name: session.detached($0.name), value: session.detached($0.value))
        }
    }

    fileprivate func entry(_ pairs: [RESPPair], with found: [SessionField]) -> RESPValue {
        .map(fields.isEmpty ? pairs : pairs + [.init("fields", .fields(found))])
    }

    /// Returns the reply for entries in their order.
    fileprivate func reply(_ entries: [RESPValue], lastSequence: RESPValue?, hasMore: Bool = false)
        -> RESPValue
    {
        let keys = entries.compactMap { entry in Self.number(ofKey: entry).map { ($0, entry) } }
            .filter { $0.0 > after }.sorted { $0.0 < $1.0 }
        let all = entries.filter { $0["attached"] == nil } + keys.map(\.1)
        guard let count else { return .array(all) }
        var cursor = RESPValue.null
        if hasMore || all.count > count, let last = all.prefix(count).last {
            cursor =
                Self.number(ofKey: last).map { .text("\($0)") } ?? lastSequence
                ?? .text("\(Self.firstKeyNumber)")
        }
        return .map([.init("cursor", cursor), .init("sessions", .array(Array(all.prefix(count))))])
    }

    /// Joins the replies of all groups. The first is that of the subject's.
    func joined(_ replies: [RESPValue]) -> RESPValue {
        let cursors = replies.map { $0["cursor"].flatMap { $0 == .null ? nil : $0 } }
        return reply(
            replies.flatMap { ($0["sessions"] ?? $0).elements },
            lastSequence: cursors[0],
            hasMore: cursors.contains { $0 != nil }
        )
    }
}

extension RequestReader {
    func list(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (subject, id, query) = (try subject(frame), application.id, try listQuery(frame))
        let databases = application.databases
        let read: @Sendable (StateMachine) -> RESPValue = { machine in
            let rest = machine.list(subject[...], in: id).filter {
                $0.sequence > query.after && !machine.isOvertaken($0)
            }
            let page = rest.prefix(query.count ?? .max)
            let keys = machine.keyspace.attachments(of: subject[...], in: databases.numbers)
            let fields = page.map(query.fields(of:))
            let bytes = fields.joined().reduce(0) { $0 + $1.name.count + $1.value.count }
            guard bytes <= RequestBounds.listedFieldBytesMax else {
                return .error("ERR these fields are too large for one reply; ask with COUNT 100")
            }
            let entries = zip(page, fields).map { query.entry(machine.listed($0), with: $1) }
            return query.reply(
                entries + keys.compactMap(machine.listed).map { query.entry($0, with: []) },
                lastSequence: page.last.map { .text("\($0.sequence)") },
                hasMore: rest.count > page.count
            )
        }
        return .keyed(
            slot: frame.slot(2),
            action: .read(
                read,
                over: .sessions(of: subject, in: id, withFields: !query.fields.isEmpty)
            )
        )
    }

    func listQuery(_ frame: RequestFrame) throws(ErrorReply) -> ListQuery {
        var query = ListQuery()
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case _ where !option.hasValues(): throw .arity("session|list")
            case "AFTER":
                guard let cursor = frame.integer(try option.value()).flatMap(UInt64.init(exactly:))
                else {
                    throw ErrorReply("ERR invalid cursor; start with 0")
                }
                (query.after, query.count) = (cursor, query.count ?? RequestBounds.pageDefault)
            case "FIELDS":
                guard let count = frame.integer(try option.value()),
                    1...Int64(RequestBounds.listedFieldsMax) ~= count, option.hasValues(Int(count))
                else {
                    throw ErrorReply(
                        "ERR FIELDS takes a count of 1 to \(RequestBounds.listedFieldsMax), "
                            + "and then the names"
                    )
                }
                let first = try option.value(count: Int(count))
                query.fields = (first..<first + Int(count)).map { frame.bytes($0)[...] }
            case "COUNT": query.count = try pageSize(frame, option.value())
            default: throw .syntax
            }
        }
        return query
    }

    /// Reads the number after `COUNT`.
    func pageSize(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> Int {
        let requested = try integer(frame, index)
        guard requested > 0 else { throw ErrorReply("ERR COUNT must be above 0") }
        return Int(clamping: requested)
    }
}

extension StateMachine {
    /// Returns `nil` if the key does not exist. Its fields are those of any session, for clients
    /// that expect them; a key without an expiry ends with the year 9999.
    fileprivate func listed(_ key: Attachment) -> [RESPPair]? {
        guard let record = keyspace.find(key.key) else { return nil }
        let end =
            keyspace.records.deadline(record).map(dateOffset.date)?.millisecondsSince1970
            ?? 253_402_300_799_000
        let times = ["created-at", "issued-at", "logged-in-at", "last-used-at"]
        return
            [.init("handle", .handle(key.handle)), .init("version", .integer(0))]
            + times.map { RESPPair(key: .text($0), value: .date(of: key.time, by: dateOffset)) }
            + [
                .init("idle-expires-at", .null), .init("expires-at", .number(end)),
                .init("ip", .bulk(key.ip)), .init("agent", .bulk(key.agent)),
                .init("device", .bulk(key.device)), .init("aal", .integer(0)),
                .init("policy", .text("")), .init("attached", .integer(1)),
            ]
    }

    fileprivate func listed(_ session: SessionView) -> [RESPPair] {
        var pairs = session.listed(agent: agent(of: session), dateOffset)
        if let (label, ip) = lastPlace(of: session) {
            pairs.append(.init("last-ip", .bulk(session.detached(ip))))
            pairs.append(.init("last-place", .bulk(session.detached(label))))
            if let alert = session.placeAlert(since: session.loggedInAt) {
                pairs.append(.init("places", .text(alert == .moved ? "moved" : "two-places")))
            }
        }
        if let parent = session.parent { pairs.append(.init("parent", .handle(parent))) }
        return pairs
    }
}

extension SessionView {
    fileprivate func listed(agent: ArraySlice<UInt8>, _ offset: DateOffset) -> [RESPPair] {
        func date(_ time: MachineTime?) -> RESPValue { .date(of: time, by: offset) }
        let pairs: [RESPPair] = [
            .init("handle", .handle(handle)), .init("version", .number(version)),
            .init("created-at", date(createdAt)), .init("idle-expires-at", date(idleExpiresAt)),
            .init("expires-at", date(expiresAt)), .init("issued-at", date(issuedAt)),
            .init("logged-in-at", date(loggedInAt)), .init("last-used-at", date(lastTouch)),
            .init("ip", .bulk(detached(ip))), .init("agent", .bulk(detached(agent))),
            .init("device", .bulk(detached(device))),
            .init("aal", .number(assurance)), .init("policy", .bulk(detached(policy))),
        ]
        return methods.isEmpty ? pairs : pairs + [.init("amr", .bulk(detached(methods)))]
    }
}
