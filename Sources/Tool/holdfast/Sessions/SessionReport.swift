// Prints the properties of sessions: names and values in a fixed order, as lines or as a JSON
// object.

import Bytes
import HoldfastAdmin
import HoldfastClient
import NodeBasics

/// Named values that a command prints as text or JSON.
struct Report: ExpressibleByDictionaryLiteral {
    enum Value {
        case text(String)
        case number(Int64)
        /// A time, printed relative to now, and in JSON as milliseconds since 1970.
        case time(Timestamp)
        /// No value: this word in text, `null` in JSON.
        case absent(String)
        /// A duration; in JSON, its seconds.
        case seconds(Duration)
        case fields(SessionFields)
        case bytes([UInt8])
    }

    fileprivate let rows: [(name: String, value: Value)]

    init(_ rows: [(name: String, value: Value)]) { self.rows = rows }

    init(dictionaryLiteral rows: (String, Value)...) { self.rows = rows.map { ($0, $1) } }

    init(_ session: Session) {
        var rows = [("id", .text(session.token.rawValue))] + Self.rows(session.state)
        if let token = session.refreshToken {
            rows.append(("refresh-token", .text(token.rawValue)))
        }
        if let end = session.tokenExpiresAt { rows.append(("id-expires-at", .time(end))) }
        if let guest = session.guest { rows.append(("guest", .text(guest.rawValue))) }
        if let device = session.deviceRecognition {
            rows.append(("device-status", .text(device.status.rawValue)))
            rows.append(("device-aal", .number(Int64(device.assurance))))
        }
        self.init(rows)
    }

    init(_ state: SessionState) { self.init(Self.rows(state)) }

    init(_ session: ValidSession) {
        var rows: [(name: String, value: Value)] = [("status", .text("valid"))]
        rows += Self.rows(session.state)
        rows += [
            ("issued-at", .time(session.issuedAt)), ("logged-in-at", .time(session.loggedInAt)),
            ("aal", .number(Int64(session.assurance))),
        ]
        if !session.methods.isEmpty { rows.append(("amr", .text(session.methods))) }
        if let end = session.tokenExpiresAt { rows.append(("id-expires-at", .time(end))) }
        if session.mustRotate { rows.append(("rotate", .number(1))) }
        if !session.differences.isEmpty {
            rows.append(("mismatch", .text(Self.names(session.differences))))
        }
        if let alert = session.placeAlert { rows.append(("places", .text(alert.rawValue))) }
        rows.append(("fields", .fields(session.exactFields)))
        self.init(rows)
    }

    init(_ session: SessionInfo) {
        var rows: [(name: String, value: Value)] = [
            ("handle", .text(session.handle.rawValue)), ("version", .number(session.version)),
            ("created-at", .time(session.createdAt)), ("issued-at", .time(session.issuedAt)),
            ("logged-in-at", .time(session.loggedInAt)),
            ("last-used-at", .time(session.lastUsedAt)),
            ("idle-expires-at", session.idleExpiresAt.map { .time($0) } ?? .absent("never")),
            ("expires-at", .time(session.expiresAt)), ("ip", .text(session.ip)),
            ("agent", .text(session.agent)), ("device", .text(session.device)),
            ("aal", .number(Int64(session.assurance))),
            ("policy", .text(session.policy.isEmpty ? "default" : session.policy)),
        ]
        if session.isAttached { rows.append(("attached", .number(1))) }
        if let parent = session.parent { rows.append(("parent", .text(parent.rawValue))) }
        if !session.methods.isEmpty { rows.append(("amr", .text(session.methods))) }
        if let ip = session.lastIP { rows.append(("last-ip", .text(ip))) }
        if let place = session.lastPlace { rows.append(("last-place", .text(place))) }
        if let alert = session.placeAlert { rows.append(("places", .text(alert.rawValue))) }
        self.init(rows)
    }

    static func names(_ parts: Set<Mismatch.Part>) -> String {
        parts.map(\.rawValue).sorted().joined(separator: " ")
    }

    init(fields: SessionFields) {
        self.init(fields.map { ($0.name, .bytes($0.value)) })
    }

    private static func rows(_ state: SessionState) -> [(name: String, value: Value)] {
        [
            ("handle", .text(state.handle.rawValue)), ("subject", .text(state.subject)),
            ("version", .number(state.version)), ("created-at", .time(state.createdAt)),
            ("idle-expires-at", state.idleExpiresAt.map { .time($0) } ?? .absent("never")),
            ("expires-at", .time(state.expiresAt)),
        ]
    }

    var lines: [String] {
        rows.flatMap { row in
            let name = row.name.padded(18)
            switch row.value {
            case .text(let text): return [name + text]
            case .bytes(let bytes): return [name + TerminalText.line(bytes)]
            case .number(let number): return [name + "\(number)"]
            case .time(let time): return [name + Self.relativeText(time)]
            case .absent(let word): return [name + word]
            case .seconds(let duration):
                let words = duration < .seconds(60) ? "" : " (\(duration.words))"
                return [name + "\(duration.components.seconds) s" + words]
            case .fields(let fields):
                return fields.map { "  " + $0.name.padded(16) + TerminalText.line($0.value) }
            }
        }
    }

    var json: JSON {
        .object(
            rows.map { name, value in
                switch value {
                case .text(let text): (name, .text(text))
                case .bytes(let bytes): (name, .text(String(decoding: bytes, as: UTF8.self)))
                case .number(let number): (name, .integer(number))
                case .time(let time): (name, .number(time.millisecondsSince1970))
                case .seconds(let duration): (name, .integer(duration.components.seconds))
                case .absent: (name, .null)
                case .fields(let fields): (name, Report(fields: fields).json)
                }
            }
        )
    }

    /// Formats a time relative to the local clock, which is accurate enough for display.
    private static func relativeText(_ time: Timestamp) -> String {
        let now = Timestamp(millisecondsSince1970: WallClock.microseconds() / 1_000_000 * 1_000)
        let seconds = time.duration(since: now).components.seconds
        let distance = seconds.magnitude
        let units: [(UInt64, String)] = [(86_400, "d"), (3_600, "h"), (60, "min"), (1, "s")]
        let unit = units.first { distance >= 2 * $0.0 } ?? (1, "s")
        let amount = "\(distance / unit.0) \(unit.1)"
        return seconds <= 0 ? "\(amount) ago" : "in \(amount)"
    }
}

/// Ends a command with exit code 1, after its report.
struct InvalidSession: Error {
    let report: Report

    init(_ status: String, _ details: Report = [:]) {
        report = Report([("status", .text(status))] + details.rows)
    }

    init(_ answer: Validation) {
        switch answer {
        case .valid: self.init("valid")
        case .expired: self.init("expired")
        case .unknown: self.init("unknown")
        case .mismatch(let mismatch):
            let (parts, action) = (
                Report.names(mismatch.parts), mismatch.stepUp == nil ? "refuse" : "step-up"
            )
            self.init("mismatch", ["mismatch": .text(parts), "action": .text(action)])
        case .revoked(let end):
            self.init(
                "revoked",
                ["revoked-at": .time(end.at), "reason": .text(end.reason), "by": .text(end.by)]
            )
        }
    }
}
