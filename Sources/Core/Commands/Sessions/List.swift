// SESSION LIST. The reply has one map for each session.
//
// A page ends with a cursor, the sequence number of its last session. A rotation gives a session a
// higher number, so the pages may have it twice, but never miss it.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let list: [CommandRow] = [
        .init(
            "SESSION LIST subject [AFTER cursor] [COUNT count]",
            "Lists the live sessions of a subject.",
            .app,
            .sessions,
            .subject,
            RequestReader.list
        ).with(.servesSupport)
    ]
}

extension RequestReader {
    func list(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (subject, id) = (try subject(frame), application.id)
        guard frame.count > 3 else {
            return .keyed(
                slot: frame.slot(2),
                action: .read(
                    { .array($0.list(subject[...], in: id).map($0.listed)) },
                    over: .sessions(of: subject, in: id)
                )
            )
        }
        var after: UInt64 = 0
        var count = RequestBounds.pageDefault
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case _ where !option.hasValues(): throw .arity("session|list")
            case "AFTER":
                guard let cursor = frame.integer(try option.value()).flatMap(UInt64.init(exactly:))
                else {
                    throw ErrorReply("ERR invalid cursor; start with 0")
                }
                after = cursor
            case "COUNT": count = try pageSize(frame, option.value())
            default: throw .syntax
            }
        }
        let page: @Sendable (StateMachine) -> RESPValue = { [after, count] machine in
            let rest = machine.list(subject[...], in: id).drop { $0.sequence <= after }
            let page = rest.prefix(count)
            let last = rest.count > count ? page.last : nil
            return .map([
                .init("cursor", last.map { .text("\($0.sequence)") } ?? .null),
                .init("sessions", .array(page.map(machine.listed))),
            ])
        }
        return .keyed(
            slot: frame.slot(2),
            action: .read(page, over: .sessions(of: subject, in: id))
        )
    }

    /// Reads the number after `COUNT`.
    func pageSize(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> Int {
        let requested = try integer(frame, index)
        guard requested > 0 else { throw ErrorReply("ERR COUNT must be above 0") }
        return Int(clamping: requested)
    }
}

extension StateMachine {
    fileprivate func listed(_ session: SessionView) -> RESPValue {
        var pairs = session.listed(agent: agent(of: session))
        if let (label, ip) = lastPlace(of: session) {
            pairs.append(.init("last-ip", .bulk(session.detached(ip))))
            pairs.append(.init("last-place", .bulk(session.detached(label))))
            if let alert = session.placeAlert(since: session.loggedInAt) {
                pairs.append(.init("places", .text(alert == .moved ? "moved" : "two-places")))
            }
        }
        return .map(pairs)
    }
}

extension SessionView {
    fileprivate func listed(agent: ArraySlice<UInt8>) -> [RESPPair] {
        let pairs: [RESPPair] = [
            .init("handle", .handle(handle)), .init("version", .number(version)),
            .init("created-at", .time(createdAt)), .init("idle-expires-at", .time(idleExpiresAt)),
            .init("expires-at", .time(expiresAt)), .init("issued-at", .time(issuedAt)),
            .init("logged-in-at", .time(loggedInAt)), .init("last-used-at", .time(lastTouch)),
            .init("ip", .bulk(detached(ip))), .init("agent", .bulk(detached(agent))),
            .init("device", .bulk(detached(device))),
            .init("aal", .number(assurance)), .init("policy", .bulk(detached(policy))),
        ]
        return methods.isEmpty ? pairs : pairs + [.init("amr", .bulk(detached(methods)))]
    }
}
