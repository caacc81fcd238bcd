// The members that several requests of the HTTP API have.

import Bytes
import Commands
import HoldfastWire

extension Member.Kind {
    static let label = bytes(0...RequestBounds.labelBytesMax)
    static let handle = text(SessionHandle.byteCount...SessionHandle.byteCount)
}

extension Member {
    static func key(_ use: KeyUse) -> Member { Member("", as: nil, .key(use), "") }

    static func count(_ summary: String) -> Member {
        optional("count", .integer(1...Int64(Int32.max)), summary)
    }

    static let subject = Member(
        "subject",
        .bytes(1...RequestBounds.subjectBytesMax),
        "The user."
    )
    static let id = Member("id", .id, "The id that the holder has presented.")
    static let idle = optional(
        "idle",
        .integer(0...RequestBounds.secondsMax),
        "The idle timeout in seconds; 0 for none."
    )
    static let ttl = optional(
        "ttl",
        .integer(1...RequestBounds.secondsMax),
        "The absolute timeout in seconds from now."
    )
    static let ip = optional("ip", .label, "The holder's address.")
    static let agent = optional("agent", .bytes(nil), "The holder's user agent.")
    static let place = optional(
        "place",
        .bytes(nil),
        "A label of the holder's place, such as a country."
    )
    static let aal = optional("aal", .integer(1...3), "The level of the login (NIST SP 800-63B).")
    static let amr = optional("amr", .label, "The methods of the login, such as 'pwd otp'.")
    static let reason = optional("reason", .label, "The reason, for events.")
    static let by = optional("by", .label, "Who ends it, for events.")
    static let after = Member(
        "after",
        as: "AFTER",
        .text(nil),
        "The cursor of the previous reply.",
        fallback: "0"
    )
    static let publicKey = Member(
        "key",
        .text(nil),
        "The device's P-256 public key: 65 bytes, uncompressed, in base64url."
    )
    static let signature = Member(
        "signature",
        .text(nil),
        "By ECDSA with SHA-256, as DER or as the 64 bytes r and s, in base64url."
    )
    static let challenge = Member("challenge", .text(nil), "The text to sign.")
    static let fence = Member(
        "fence",
        .integer(1...Int64.max),
        "The lock's fencing number."
    )
    static let newFields = Member("fields", .fields(minimum: 1), "The fields to set.")
    static let names = Member("names", .names, "The fields to remove.")
}
