// Token introspection (RFC 7662) and revocation (RFC 7009), for gateways and resource servers. A
// session's id is the access token. Introspection is a validation, so it counts as a use; it never
// calls a refresh token active, because that must open no page.

import Bytes
package import Commands
package import HoldfastWire

package enum OAuthEndpoint: String, CaseIterable, Sendable {
    case introspect = "/v1/oauth/introspect"
    case revoke = "/v1/oauth/revoke"

    /// The fields of a session that become members of the same name.
    static let claims = ["scope", "client_id", "aud"]

    package var access: Access {
        CommandTable.row(ofSessionCommand: self == .introspect ? "validate" : "revoke").access
    }

    /// Returns the command for a form. As OAuth demands, unknown parameters are ignored.
    package func arguments(_ form: Form) throws(Problem) -> [[UInt8]] {
        guard var token = try form.value("token") else {
            throw Problem(.invalidMember, "the form lacks 'token'")
        }
        guard self == .introspect else {
            // A handle is public, and so no token.
            if SessionHandle(token) != nil { token = [] }
            return .words("SESSION", "REVOKE") + [token]
        }
        var arguments = Array.words("SESSION", "VALIDATE") + [token]
        for name in ["ip", "agent", "place"] {
            if let value = try form.value(name) { arguments += [Array(name.utf8), value] }
        }
        return arguments + (["GET"] + Self.claims).map { Array($0.utf8) }
    }

    /// `now` is the node's clock, and `cacheTime` the longest time for which a caller may keep an
    /// introspection; both in milliseconds.
    package func body(for reply: RESPValue, now: Int64, cacheTime: Int? = nil) throws(Problem)
        -> [UInt8]
    {
        if let error = reply.asError { throw Problem(error, isRepeatable: true) }
        guard self == .introspect else { return RESPValue.map([]).json }
        guard case .map(let session) = reply, session.first?.value.isText("valid") == true else {
            return RESPValue.map([.init("active", .boolean(false))]).json
        }
        func value(_ name: String) -> RESPValue {
            session.first { $0.hasKey(name) }?.value ?? .null
        }
        func number(_ name: String) -> Int64? {
            if case .integer(let number) = value(name) { number } else { nil }
        }
        func seconds(_ name: String) -> RESPValue { .integer((number(name) ?? 0) / 1_000) }
        var ends = ["expires-at", "idle-expires-at", "id-expires-at", "valid-until"].map(number)
        // A cached use does not count, so the caller must ask again within half of the idle time.
        // The idle deadline is up to 17/16 of that time away (`TouchRule`).
        ends.append(number("idle-expires-at").map { now + ($0 - now) / 17 * 8 })
        ends.append(cacheTime.map { now + Int64($0) })
        var pairs: [RESPPair] = [
            .init("active", .boolean(true)), .init("token_type", .text("Bearer")),
            .init("sid", value("handle")),
            .init("exp", .integer((ends.compactMap(\.self).min() ?? 0) / 1_000)),
            .init("iat", seconds("issued-at")),
            .init("auth_time", seconds("logged-in-at")),
            .init("acr", .text("\(number("aal") ?? 0)")),
            // Repaired, two subjects could become the same.
            value("subject").isUTF8
                ? .init("sub", value("subject")) : .init("sub_bytes", value("subject")),
        ]
        if case .bulk(let methods) = value("amr"), value("amr").isUTF8 {
            let names = methods.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: ",") }
            pairs.append(.init("amr", .array(names.map(RESPValue.bulk))))
        }
        pairs += session.filter { $0.hasKey("places") }
        if case .map(let fields) = value("fields") { pairs += fields.filter(\.value.isUTF8) }
        return RESPValue.map(pairs).json
    }
}

/// A body of the type `application/x-www-form-urlencoded`.
package struct Form: Sendable {
    private let parameters: [(name: [UInt8], value: ArraySlice<UInt8>)]

    package init(_ body: [UInt8]) throws(Problem) {
        let parts = body.split(separator: UInt8(ascii: "&"), maxSplits: APILimits.parameters)
        guard parts.count <= APILimits.parameters else {
            throw Problem(
                .malformedBody,
                "the form has more than \(APILimits.parameters) parameters"
            )
        }
        parameters = parts.map { part in
            let name = part.prefix { $0 != UInt8(ascii: "=") }
            return (Self.decode(name), part.dropFirst(name.count + 1))
        }
    }

    /// Returns a parameter; `nil` if it is absent or empty (RFC 6749 3.2).
    package func value(_ name: String) throws(Problem) -> [UInt8]? {
        let found = parameters.filter { $0.name.elementsEqual(name.utf8) && !$0.value.isEmpty }
        guard found.count <= 1 else {
            throw Problem(.invalidMember, "the form has '\(name)' twice")
        }
        return found.first.map { Self.decode($0.value) }
    }

    /// Replaces `+` and `%XX`. As in browsers, any other `%` stays.
    package static func decode(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var (rest, bytes) = (text, [UInt8]())
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), let value = rest.hexadecimal(digits: 2) {
                bytes.append(UInt8(value))
                rest.removeFirst(2)
            } else {
                bytes.append(byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
            }
        }
        return bytes
    }
}

extension RESPValue {
    fileprivate var isUTF8: Bool {
        if case .bulk(let bytes) = self {
            String(validating: bytes, as: UTF8.self) != nil
        } else {
            false
        }
    }
}
