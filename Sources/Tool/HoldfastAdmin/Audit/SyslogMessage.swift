// Formats a line of the audit trail as a syslog message (RFC 5424):
//
//     <86>1 2026-12-21T10:00:00.000Z HOST holdfast - user_created - {"previous":...}
//
// The text of the message is JSON, which escapes all control characters, so that no user name or
// user agent can forge another message.

package import Bytes

package struct SyslogMessage {
    /// Facility 10: security and authorization.
    private static let facility = 10
    /// These events are warnings (severity 4); all others are informational (6).
    private static let warningPrefixes = [
        "authn_login_fail", "authz_fail", "excess_", "malicious_", "session_used_from_two_places",
    ]

    /// rsyslog reads 8,096 bytes of a message by default. The rest is for a relay's longer header.
    package static let bytesMax = 8_000
    /// The members that contain text of clients.
    private static let freeTexts = ["subject", "reason", "by", "ip"]

    private let host: String

    package init(from host: String) { self.host = Self.headerField(host, bytesMax: 255) }

    /// Returns the message; `line` is the event with the hash of the previous line.
    package func encoded(_ event: JSON, line: [UInt8]) -> [UInt8] {
        let name = event["event"] ?? ""
        let isWarning = Self.warningPrefixes.contains(where: name.hasPrefix)
        let priority = Self.facility * 8 + (isWarning ? 4 : 6)
        let time = Self.headerField(event["time"] ?? "", bytesMax: 32)
        let messageID = Self.headerField(name, bytesMax: 32)
        let head = "<\(priority)>1 \(time) \(host) holdfast - \(messageID) - "
        return Array(head.utf8) + line
    }

    /// Returns the event so that its message fits: its longest texts are halved as often as needed,
    /// and it then has `"shortened":true`. Only texts with many control characters are that long.
    package func fitted(_ event: JSON) -> JSON {
        func fits(_ event: JSON) -> Bool {
            var chain = AuditChain()
            return encoded(event, line: chain.line(event)).count <= Self.bytesMax
        }
        guard case .object(var members) = event, !fits(event) else { return event }
        members.append((key: "shortened", value: .flag(true)))
        while !fits(.object(members)) {
            let longest = members.indices.filter { Self.freeTexts.contains(members[$0].key) }.max {
                members[$0].value.encoded.utf8.count < members[$1].value.encoded.utf8.count
            }
            guard let longest, case .text(let text) = members[longest].value, !text.isEmpty else {
                break
            }
            let half = text.unicodeScalars.prefix(text.unicodeScalars.count / 2)
            members[longest].value = .text(String(String.UnicodeScalarView(half)))
        }
        return .object(members)
    }

    /// Returns a header field: visible ASCII characters, or `-` if there are none.
    private static func headerField(_ text: String, bytesMax: Int) -> String {
        let visible = text.utf8.filter { (0x21...0x7e).contains($0) }.prefix(bytesMax)
        return visible.isEmpty ? "-" : String(decoding: visible, as: UTF8.self)
    }
}

extension JSON {
    /// The string value of an object member; `nil` if there is none.
    fileprivate subscript(name: String) -> String? {
        guard case .object(let members) = self,
            case .text(let text)? = members.first(where: { $0.key == name })?.value
        else { return nil }
        return text
    }
}
