// A policy sets rules for all sessions created under it, and requests cannot relax them. Policies
// are replicated, so they are the same on every node and after every restart.

import Bytes
package import Keyspace

/// Rules for sessions, set by an operator.
package struct SessionPolicy: Equatable, Sendable {
    /// 1 to `Limits.policyNameBytes` bytes. Sessions without a policy name use `default`.
    package var name: ArraySlice<UInt8>
    /// If a policy is set twice, the higher revision wins, regardless of arrival order; see
    /// `overrides(_:)`.
    package var revision: UInt64
    /// Maximum idle timeout, also the default for new sessions; `nil` for no limit.
    package var idle: Milliseconds?
    /// Maximum lifetime from creation, including renewals, and the default for new sessions; `nil`
    /// for no limit.
    package var lifetime: Milliseconds?
    /// The session limit of a subject, checked at each login under this policy.
    package var cap = SubjectCap.unlimited
    /// Whether `cap` counts and ends only sessions of this policy.
    package var countsOwnSessions = false
    /// The age at which an id should be rotated.
    package var rotateAfter: Milliseconds?
    /// The lifetime of an id that comes with a refresh token. If it is set, logins need one.
    package var idLifetime: Milliseconds?
    /// Maximum grace period of a rotated id; `nil` for `Limits.rotationGrace`. Also the grace
    /// period of a refresh.
    package var grace: Milliseconds?
    package var reuse = Reuse.tokens
    /// Minimum time to keep a revoked session's tombstone. Values below `Limits.tombstoneFloor`
    /// have no effect.
    package var tombstoneRetention = Milliseconds.zero
    package var binding = Binding()
    /// Whether sessions remember where they are used (`Places`).
    package var hasPlaces = false
    /// See `TouchRule.interval`.
    package var touchSeconds: UInt16 = 0

    /// The action when a rotated id or an old refresh token is used: either somebody copied it, or
    /// its holder never received the new one. Each logs an event. The store cannot tell which
    /// client is legitimate, so it can only end the session for both.
    package enum Reuse: UInt8, Sendable {
        /// A refresh token ends the session (RFC 9700 4.14.2). An old tab may present an old id.
        case tokens = 0
        case end = 1
        /// From level 7 on; before, `tokens` acts so.
        case report = 32
    }

    package init(name: ArraySlice<UInt8>, revision: UInt64) {
        self.name = name
        self.revision = revision
    }

    /// The policy used if none was set: default timeouts and no limits.
    static let builtIn = SessionPolicy(name: Array("default".utf8)[...], revision: 0)
}

package struct EndPolicy: Equatable, Sendable {
    package var name: ArraySlice<UInt8>
    package var note = RevocationNote()
    /// Identifies retries. A retry of the policy's latest `EndPolicy` does not end the sessions
    /// created since the first attempt.
    package var request: RequestID?

    package init(name: ArraySlice<UInt8>) { self.name = name }

    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(name)
        writer.write(note)
        writer.write(request)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.readLengthPrefixed(limit: Limits.policyNameBytes)
        note = try reader.readNote()
        request = try reader.readRequest()
    }
}

extension SessionPolicy {
    /// Whether this policy supersedes `other`. Equal revisions are ordered by their encoded bytes,
    /// so that all groups resolve concurrent updates the same way.
    func overrides(_ other: SessionPolicy) -> Bool {
        guard revision == other.revision else { return revision > other.revision }
        var (encoded, otherEncoded) = (ByteWriter(capacity: 128), ByteWriter(capacity: 128))
        encode(into: &encoded)
        other.encode(into: &otherEncoded)
        return otherEncoded.bytes.lexicographicallyPrecedes(encoded.bytes)
    }

    /// Returns the idle timeout of a session that asks for `requested`; zero for none.
    func idle(for requested: Milliseconds?) -> Milliseconds {
        guard let idle else { return requested ?? Limits.defaultIdle }
        guard let requested, requested > .zero else { return idle }
        return min(requested, idle)
    }

    func touchRule(for requested: Milliseconds?) -> TouchRule {
        TouchRule(idle: idle(for: requested), interval: touchSeconds)
    }

    /// Returns the lifetime of an id that comes with a refresh token. It is at most half the idle
    /// timeout: a phone that refreshes only when its id has expired must still find the session.
    func idLifetime(idle: Milliseconds?) -> Milliseconds {
        let limit = idle.map { Milliseconds($0.count / 2) } ?? Limits.idLifetime
        return min(idLifetime ?? Limits.defaultIDLifetime, limit, Limits.idLifetime)
    }

    var refreshGrace: Milliseconds { min(grace ?? Limits.defaultGrace, Limits.rotationGrace) }

    /// Returns the absolute deadline of a session that asks for `requested` from `now`.
    func end(for requested: Milliseconds, from now: MachineTime, created: MachineTime)
        -> MachineTime
    {
        let end = now.advanced(by: requested)
        guard let lifetime else { return end }
        return min(end, created.advanced(by: lifetime))
    }

    /// Returns the properties that the policy requires and the request lacks; an invalid address
    /// counts as missing.
    func missing(in client: ClientInfo) -> Mismatch {
        var missing = Mismatch()
        if binding.bindsAddress, NetworkAddress(client.ip) == nil { missing.insert(.address) }
        if binding.agent != .off, client.agent.isEmpty { missing.insert(.agent) }
        return missing
    }

    /// Returns the properties that the policy requires and the login lacks.
    func missing(in create: CreateSession) -> Mismatch {
        var missing = missing(in: ClientInfo(ip: create.ip, agent: create.agent))
        if binding.proofEvery != nil, create.key == nil { missing.insert(.key) }
        return missing
    }
}

extension SubjectCap {
    /// Returns the cap that allows fewer sessions; `other` if they are equal.
    func stricter(_ other: SubjectCap) -> SubjectCap { other.limit <= limit ? other : self }

    var sessionsMax: Int { min(Int(clamping: limit), Limits.sessionsPerSubject) }

    private var limit: UInt64 {
        switch self {
        case .unlimited: .max
        case .rejectAbove(let limit), .evictAbove(let limit): UInt64(limit)
        }
    }
}

// MARK: Encoding

extension SessionPolicy {
    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(name)
        writer.writeVarint(revision)
        writer.write(idle)
        writer.write(lifetime)
        writer.write(cap)
        writer.write(rotateAfter)
        writer.write(grace)
        var switches: UInt8 = (countsOwnSessions ? 4 : 0) | (hasPlaces ? 8 : 0)
        if touchSeconds > 0 { switches |= 16 }
        // The second bit announces the lifetime of ids, which needs cluster level 3.
        writer.write(reuse.rawValue | (idLifetime == nil ? 0 : 2) | switches)
        if let idLifetime { writer.writeVarint(idLifetime.count) }
        if touchSeconds > 0 { writer.writeCount(Int(touchSeconds)) }
        writer.writeVarint(tombstoneRetention.count)
        writer.write(binding.ipv4Bits)
        writer.write(binding.ipv6Bits)
        writer.write(binding.agent.rawValue)
        writer.write(binding.proofEvery)
        writer.write(binding.action.rawValue)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.readLengthPrefixed(limit: Limits.policyNameBytes)
        guard !name.isEmpty else { throw .invalid("a policy without a name") }
        revision = try reader.readVarint()
        idle = try reader.readOptionalDuration()
        lifetime = try reader.readOptionalDuration()
        guard idle != .zero, lifetime != .zero else { throw .invalid("a timeout of zero") }
        cap = try reader.readCap()
        rotateAfter = try reader.readOptionalDuration()
        grace = try reader.readOptionalDuration()
        let flags = try reader.readUInt8()
        guard flags < 64, let reuse = Reuse(rawValue: flags & 33) else { throw .unknownTag(flags) }
        self.reuse = reuse
        (countsOwnSessions, hasPlaces) = (flags & 4 != 0, flags & 8 != 0)
        if flags & 2 != 0 { idLifetime = Milliseconds(try reader.readVarint()) }
        if flags & 16 != 0 {
            touchSeconds = UInt16(try reader.readCount(limit: Int(UInt16.max)))
            guard touchSeconds > 0 else { throw .invalid("an interval of zero") }
        }
        tombstoneRetention = Milliseconds(try reader.readVarint())
        binding.ipv4Bits = try reader.readUInt8()
        binding.ipv6Bits = try reader.readUInt8()
        guard binding.ipv4Bits <= 32, binding.ipv6Bits <= 128 else {
            throw .invalid("address prefix too long")
        }
        binding.agent = try reader.readEnum(Binding.AgentRule.self)
        binding.proofEvery = try reader.readOptionalDuration()
        binding.action = try reader.readEnum(Binding.Action.self)
    }
}
