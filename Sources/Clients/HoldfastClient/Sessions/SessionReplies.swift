// Converts map replies to results. A required entry that is missing or of the wrong type is a
// protocol violation and never gets a default: a session must not count as valid because a reply
// could not be read. Unknown entries are ignored, so that newer servers can add some.

import HoldfastWire

/// The entries of one map reply, by name. The `optional…` accessors return `nil` for a null entry,
/// but throw for a missing one. Use `has` for an entry that the server may omit.
struct ReplyMap {
    private var entries: [String: RESPValue] = [:]
    /// The command's name, for error messages.
    private let command: String

    init(_ reply: RESPValue, _ command: String) throws(HoldfastError) {
        self.command = command
        guard let pairs = reply.pairs else { throw .malformedReply(command) }
        for pair in pairs {
            guard let name = pair.key.text else { throw .malformedReply(command) }
            entries[name] = pair.value
        }
    }

    func has(_ name: String) -> Bool { entries[name] != nil }

    private func value<Value>(_ name: String, _ read: (RESPValue) -> Value?) throws(HoldfastError)
        -> Value
    {
        guard let value = entries[name].flatMap(read) else {
            throw .malformedReply("\(command): \(name)")
        }
        return value
    }

    func text(_ name: String) throws(HoldfastError) -> String { try value(name, \.text) }

    func number(_ name: String) throws(HoldfastError) -> Int64 { try value(name, \.number) }

    func time(_ name: String) throws(HoldfastError) -> Timestamp {
        Timestamp(millisecondsSince1970: try number(name))
    }

    /// Returns `nil` if the server has omitted the entry.
    func textIfPresent(_ name: String) throws(HoldfastError) -> String? {
        has(name) ? try text(name) : nil
    }

    func optionalTime(_ name: String) throws(HoldfastError) -> Timestamp? {
        entries[name] == .null ? nil : try time(name)
    }

    func handle(_ name: String = "handle") throws(HoldfastError) -> SessionHandle {
        try parsed(name, SessionHandle.init)
    }

    func parsed<Value>(_ name: String, _ parse: (String) -> Value?) throws(HoldfastError) -> Value {
        try value(name) { $0.text.flatMap(parse) }
    }

    func optionalText(_ name: String) throws(HoldfastError) -> String? {
        entries[name] == .null ? nil : try text(name)
    }

    func optionalSeconds(_ name: String) throws(HoldfastError) -> Duration? {
        entries[name] == .null ? nil : .seconds(try number(name))
    }

    func choice<Choice: RawRepresentable<String>>(
        _ name: String
    ) throws(HoldfastError) -> Choice {
        try parsed(name, Choice.init)
    }

    /// Returns the argument that `status` names; `nil` for a live session, which has no status.
    func end<End>(expired: End, revoked: End, unknown: End) throws(HoldfastError) -> End? {
        guard has("status") else { return nil }
        let ends = ["expired": expired, "revoked": revoked, "unknown": unknown]
        return try parsed("status") { ends[$0] } as End
    }

    func items(_ name: String) throws(HoldfastError) -> [RESPValue] {
        try value(name) { if case .array(let items) = $0 { items } else { nil } }
    }

    /// Returns the session's fields; empty if the reply has no `fields` entry.
    func fields() throws(HoldfastError) -> SessionFields {
        guard let value = entries["fields"] else { return SessionFields() }
        return try Self.fields(value, command)
    }

    static func fields(_ value: RESPValue, _ command: String) throws(HoldfastError) -> SessionFields
    {
        guard let pairs = value.pairs else { throw .malformedReply("\(command): fields") }
        var fields: [[UInt8]: [UInt8]] = [:]
        for pair in pairs {
            guard let name = pair.key.bytes, let bytes = pair.value.bytes else {
                throw .malformedReply("\(command): fields")
            }
            fields[name] = bytes
        }
        return SessionFields(values: fields)
    }
}

extension RESPValue {
    /// Returns the number of sessions in the reply to a subcommand of SESSION.
    func count(_ command: String) throws(HoldfastError) -> Int {
        guard case .integer(let count) = self else { throw .malformedReply("SESSION \(command)") }
        return Int(clamping: count)
    }
}

extension HoldfastError {
    /// Returns the error for a malformed reply. The server received the command, so the outcome is
    /// unknown.
    static func malformedReply(_ command: String) -> HoldfastError {
        HoldfastError(
            .protocolViolation,
            outcome: .unknown,
            message: "the reply to \(command) is malformed"
        )
    }
}

extension SessionState {
    init(_ map: ReplyMap) throws(HoldfastError) {
        self.init(
            handle: try map.handle(),
            subject: try map.text("subject"),
            version: try map.number("version"),
            createdAt: try map.time("created-at"),
            idleExpiresAt: try map.optionalTime("idle-expires-at"),
            expiresAt: try map.time("expires-at")
        )
    }
}

extension Session {
    init(_ map: ReplyMap) throws(HoldfastError) {
        self.init(token: try map.parsed("id", SessionToken.init), state: try SessionState(map))
        if map.has("guest") { guest = Guest(rawValue: try map.text("guest")) }
        deviceRecognition = try map.deviceRecognition()
        guard map.has("refresh-token") else { return }
        refreshToken = try map.parsed("refresh-token", RefreshToken.init)
        tokenExpiresAt = try map.time("id-expires-at")
    }
}

extension Validation {
    init(_ map: ReplyMap) throws(HoldfastError) {
        switch try map.text("status") {
        case "valid":
            self = .valid(
                ValidSession(
                    state: try SessionState(map),
                    issuedAt: try map.time("issued-at"),
                    loggedInAt: try map.time("logged-in-at"),
                    assurance: Int(clamping: try map.number("aal")),
                    exactFields: try map.fields(),
                    mustRotate: map.has("rotate"),
                    differences: Mismatch.parts(try map.textIfPresent("mismatch") ?? ""),
                    methods: try map.textIfPresent("amr") ?? "",
                    tokenExpiresAt: map.has("id-expires-at") ? try map.time("id-expires-at") : nil,
                    placeAlert: try map.textIfPresent("places").map(ValidSession.PlaceAlert.init)
                )
            )
        case "expired": self = .expired
        case "revoked":
            self = .revoked(
                Revocation(
                    at: try map.time("revoked-at"),
                    reason: try map.text("reason"),
                    by: try map.text("by")
                )
            )
        case "mismatch":
            var mismatch = Mismatch(parts: Mismatch.parts(try map.text("mismatch")))
            if try map.text("action") == "step-up" {
                mismatch.stepUp = Mismatch.StepUp(
                    subject: try map.text("subject"),
                    handle: try map.handle()
                )
            }
            self = .mismatch(mismatch)
        case "unknown": self = .unknown
        default: throw .malformedReply("SESSION VALIDATE: status")
        }
    }
}

extension Renewal {
    init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "SESSION RENEW")
        let end = try map.end(expired: Self.expired, revoked: .revoked, unknown: .unknown)
        self = if let end { end } else { .renewed(try SessionState(map)) }
    }
}

extension SessionInfo {
    init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "SESSION LIST")
        self.init(
            handle: try map.handle(),
            version: try map.number("version"),
            createdAt: try map.time("created-at"),
            issuedAt: try map.time("issued-at"),
            loggedInAt: try map.time("logged-in-at"),
            lastUsedAt: try map.time("last-used-at"),
            idleExpiresAt: try map.optionalTime("idle-expires-at"),
            expiresAt: try map.time("expires-at"),
            ip: try map.text("ip"),
            agent: try map.text("agent"),
            device: try map.text("device"),
            assurance: Int(clamping: try map.number("aal")),
            policy: try map.text("policy"),
            methods: try map.textIfPresent("amr") ?? "",
            lastIP: try map.textIfPresent("last-ip"),
            lastPlace: try map.textIfPresent("last-place"),
            placeAlert: try map.textIfPresent("places").map(ValidSession.PlaceAlert.init),
            isAttached: map.has("attached"),
            parent: map.has("parent") ? try map.handle("parent") : nil,
            fields: try map.fields().dictionary
        )
    }
}
