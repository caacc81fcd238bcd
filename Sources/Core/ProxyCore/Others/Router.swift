// Decides from a request alone whether it is for Holdfast or for the application's old Redis.
//
//     the request                                          its route
//     has only keys of sessions, or is SESSION             sessions
//     has only other keys, or none, as FLUSHDB has         others
//     has keys of both kinds                               refused
//     is SCAN or KEYS                                      listing, or search if it seeks sessions
//     sets a connection up, or describes the server        either
//     is MULTI, EXEC, DISCARD or UNWATCH                   transaction

import Commands
import HoldfastWire
import Keyspace

enum Route: Equatable {
    /// `key` is the argument that has decided; 0 for the command's name.
    case sessions(key: Int)
    case others(key: Int)
    /// A `Listing` that begins in Holdfast, and one for the old Redis.
    case search
    case listing(isSearch: Bool)
    /// After it, the old Redis sends messages that no request has asked for.
    case messages
    case either
    case transaction
    case refused(ErrorReply)
}

struct Router {
    private enum Rule {
        case keys(CommandShape)
        case script, listing, client, session
        case fixed(Route)
    }

    let names: SessionNames
    private let index: CommandIndex
    private let rules: [Rule]

    init(_ names: SessionNames) {
        let special: [(String, Rule)] = [
            ("EVAL EVAL_RO EVALSHA EVALSHA_RO FCALL FCALL_RO", .script), ("KEYS SCAN", .listing),
            ("CLIENT SCRIPT", .client), ("SESSION HOLDFAST", .session),
            ("DISCARD EXEC MULTI UNWATCH", .fixed(.transaction)),
            ("AUTH COMMAND ECHO HELLO INFO PING QUIT RESET ROLE SELECT TIME", .fixed(.either)),
            ("SUBSCRIBE PSUBSCRIBE SSUBSCRIBE MONITOR", .fixed(.messages)),
            ("UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE", .fixed(.messages)),
        ]
        // A key in a subcommand is found as in an unknown command. Of two equal names, the later
        // one counts.
        let known = CommandTable.all.filter {
            $0.leaves.allSatisfy { $0.row.syntax.shape.keys.first == 0 }
        }
        let all =
            known.map { ($0.name, Rule.keys($0.row.syntax.shape)) }
            + special.flatMap { text, rule in text.split(separator: " ").map { ("\($0)", rule) } }
        (self.names, index, rules) = (names, CommandIndex(all.map(\.0)), all.map(\.1))
    }

    func route(of frame: RequestFrame) -> Route {
        guard let position = index.position(in: frame, 0) else { return route(ofUnknown: frame) }
        switch rules[position] {
        case .keys(let shape): return route(of: frame, by: shape.keyPositions(of: frame.count))
        case .fixed(let route): return route
        case .script:
            let count = frame.count > 2 ? Int(frame.integer(2) ?? 0) : 0
            // A script without keys may still get their names.
            guard count > 0 else { return route(of: frame, ifAnyIsSession: 3) }
            return route(of: frame, by: stride(from: 3, to: 3 + min(count, frame.count), by: 1))
        case .listing:
            let start = frame.equals(0, "KEYS") ? 1 : 3
            let pattern = stride(from: start, to: frame.count, by: 2).reversed()
                .first { $0 == 1 || frame.equals($0 - 1, "MATCH") }
            guard let pattern, names.areSought(by: frame.bytes(pattern)) else {
                return .listing(isSearch: false)
            }
            return Listing.othersCursor(in: frame) == nil ? .search : .listing(isSearch: true)
        case .client: return route(ofSubcommand: frame)
        case .session:
            // A logout everywhere would not find the key.
            guard frame.count > 2, frame.equals(1, "ATTACH"), !isSession(frame, 2) else {
                return .sessions(key: 0)
            }
            let problem = "ERR '\(Self.prefix(frame, 2))' is on the old Redis"
            return .refused(.notDone(problem, advice: Self.advice))
        }
    }

    private func isSession(_ frame: RequestFrame, _ position: Int) -> Bool {
        frame.withBytes(position, names.contains)
    }

    private func route(of frame: RequestFrame, by keys: StrideTo<Int>) -> Route {
        var (session, other) = (0, 0)
        for key in keys where key < frame.count {
            if isSession(frame, key) { session = key } else { other = key }
        }
        guard session > 0 else { return .others(key: other) }
        guard other > 0 else { return .sessions(key: session) }
        return .refused(Self.mixed(Self.prefix(frame, session), Self.prefix(frame, other)))
    }

    private func route(of frame: RequestFrame, ifAnyIsSession start: Int) -> Route {
        stride(from: start, to: frame.count, by: 1).first { isSession(frame, $0) }
            .map { .sessions(key: $0) } ?? .others(key: 0)
    }

    /// A sorted set, a stream or a module's value may have the name of a session as a member.
    private func route(ofUnknown frame: RequestFrame) -> Route {
        let hasMembers = frame.withBytes(0) { name in
            name.contains(UInt8(ascii: ".")) || name.equals("LPOS") || name.equals("SPUBLISH")
                || ["Z", "X", "PF", "GEO"].contains { (start: StaticString) in
                    UnsafeRawBufferPointer(rebasing: name.prefix(start.utf8CodeUnitCount))
                        .equals(start)
                }
        }
        return hasMembers
            ? route(of: frame, by: stride(from: 1, to: 2, by: 1))
            : route(of: frame, ifAnyIsSession: 1)
    }

    private func route(ofSubcommand frame: RequestFrame) -> Route {
        guard frame.count > 1, !frame.equals(1, "KILL"), !frame.equals(1, "FLUSH") else {
            return .others(key: 0)
        }
        if frame.equals(1, "REPLY"), frame.count > 2, !frame.equals(2, "ON") {
            return .refused(ErrorReply("ERR the proxy needs a reply to each request"))
        }
        return frame.equals(1, "TRACKING") ? .messages : .either
    }

    // MARK: Errors

    private static let advice = ". The proxy's option --sessions moves a further prefix"

    static func mixed(_ session: String, _ other: String) -> ErrorReply {
        .notDone(
            "ERR a request or transaction cannot use both '\(session)' in Holdfast and "
                + "'\(other)' on the old Redis",
            advice: advice
        )
    }

    /// Returns the start of an argument, without any id, because applications log errors.
    static func prefix(_ frame: RequestFrame, _ position: Int) -> String {
        let name = frame.withBytes(position) { Array($0.prefix(64)) }
        var end = 0
        for index in name.indices where index - end < SessionFormat.idBytesMin {
            if ":./|{}".utf8.contains(name[index]) { end = index + 1 }
        }
        let shown = name.prefix(position == 0 ? 16 : end > 0 ? end : 6)
        return String(decoding: shown.map { 0x20..<0x7f ~= $0 ? $0 : 0x3f }, as: UTF8.self)
    }
}
