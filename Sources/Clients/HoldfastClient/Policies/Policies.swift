// Manages policies: rules for sessions that the cluster stores and enforces.

package import HoldfastWire

/// The policy operations; see ``HoldfastClient/policies``.
///
/// They are meant for administration, not for use in request handlers. `deadline`, `reason` and
/// `by` are as for ``Sessions``.
public struct Policies: Sendable {
    let client: HoldfastClient

    /// Sets a policy, replacing one with the same name. It applies at once, to existing sessions
    /// too.
    ///
    /// - Throws: ``HoldfastError``, a conflict if another client has set the policy meanwhile.
    ///   Retry after a conflict or an unknown outcome: the policy may have reached only some shard
    ///   groups, as ``list(deadline:)`` shows.
    public func set(
        _ policy: Policy,
        deadline: Duration? = nil
    ) async throws(HoldfastError) {
        var arguments = try policy.arguments()
        let budget = TimeBudget(deadline ?? client.configuration.deadline)
        let existing = try await list(deadline: try budget.remaining()).first {
            $0.policy.name == policy.name
        }
        // All attempts use the same revision, so a delayed attempt cannot undo a later update.
        let revision = min(existing?.revision ?? 0, .max - 1) + 1
        arguments.addOption("REVISION", String(revision))
        let reply = try await client.sessions.send(arguments, nil, .idempotent, budget.remaining())
        guard case .status = reply else { throw .malformedReply("HOLDFAST POLICY SET") }
    }

    /// Permanently ends all existing sessions that use the given policy. The name `default` stands
    /// for sessions without a policy.
    ///
    /// - Throws: ``HoldfastError``. Retry if the outcome is unknown; the retry also ends sessions
    ///   created in the meantime.
    public func endSessions(
        of name: String,
        reason: String? = nil,
        by actor: String? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) {
        var arguments = Arguments("HOLDFAST", "POLICY", "END", name, "REQ", Sessions.requestID())
        arguments.addOption("REASON", reason)
        arguments.addOption("BY", actor)
        let reply = try await client.sessions.send(arguments, nil, .idempotent, deadline)
        guard case .status = reply else { throw .malformedReply("HOLDFAST POLICY END") }
    }

    /// Lists the policies that were set.
    ///
    /// - Returns: The policies by name, each with the number of shard groups that have it.
    public func list(deadline: Duration? = nil) async throws(HoldfastError) -> [ListedPolicy] {
        let arguments = Arguments("HOLDFAST", "POLICY", "LIST")
        let reply = try await client.sessions.send(arguments, nil, .read, deadline)
        guard case .array(let items) = reply else { throw .malformedReply("HOLDFAST POLICY LIST") }
        return try items.map { item throws(HoldfastError) in try ListedPolicy(item) }
    }
}

extension HoldfastClient {
    /// The policy operations.
    public var policies: Policies { Policies(client: self) }
}

/// Rules for the sessions that use this policy. Durations are rounded up to seconds.
public struct Policy: Hashable, Sendable {
    /// The user agents from which a session's token is accepted.
    public enum AgentRule: String, Hashable, Sendable {
        /// Any user agent.
        case off
        /// The session's user agent, ignoring numbers, which change with browser updates.
        case family
        /// Exactly the session's user agent.
        case exact
    }

    /// How much of the network address must match.
    public enum AddressRule: RawRepresentable, Hashable, Sendable {
        /// Nothing: any address is accepted.
        case off
        /// The whole address.
        case exact
        /// The leading bits: 1 to 32 of an IPv4 address, 1 to 128 of an IPv6 address.
        case prefix(ipv4: Int, ipv6: Int)

        /// Reads a rule from its text.
        ///
        /// - Parameter rawValue: `off`, `exact`, or bits as `24/56` (IPv4/IPv6). The result is
        ///   `nil` for any other text, except that non-numeric parts between slashes are ignored.
        public init?(rawValue: String) {
            let bits = rawValue.split(separator: "/").compactMap { Int($0) }
            switch rawValue {
            case "off": self = .off
            case "exact": self = .exact
            default:
                guard bits.count == 2, 1...32 ~= bits[0], 1...128 ~= bits[1] else { return nil }
                self = .prefix(ipv4: bits[0], ipv6: bits[1])
            }
        }

        /// The rule as an argument of `HOLDFAST POLICY SET`.
        public var rawValue: String {
            switch self {
            case .off: "off"
            case .exact: "exact"
            case .prefix(let ipv4Bits, let ipv6Bits): "\(ipv4Bits)/\(ipv6Bits)"
            }
        }
    }

    /// The action when a token is presented from an origin that does not match.
    public enum MismatchRule: String, Hashable, Sendable {
        /// The token is refused.
        case refuse
        /// The holder has to log in again, and then continues the session.
        case stepUp = "step-up"
        /// The token is accepted; the reply and the events report the mismatch.
        case warn
    }

    /// Which old secrets end their session. Each is recorded as an event.
    public enum ReuseRule: String, Hashable, Sendable {
        /// An old refresh token does; a rotated token does not.
        case tokens
        /// Both do.
        case end
        /// Neither does.
        case report
    }

    /// 1 to 64 visible ASCII characters. `default` applies to sessions without a policy.
    public var name: String
    /// The maximum and default idle timeout; `nil` for no limit.
    public var idle: Duration?
    /// The maximum and default lifetime, counted from the login; `nil` for no limit.
    public var lifetime: Duration?
    /// The maximum number of live sessions per subject; `nil` for no limit.
    public var cap: SessionOptions.Cap?
    /// Whether ``cap`` counts and ends only this policy's sessions, instead of all that the subject
    /// has.
    public var countsOwnSessions = false
    /// The age at which a token should be rotated; `nil` for never.
    public var rotateAfter: Duration?
    /// The lifetime of a token that comes with a refresh token, at most 30 days; `nil` for 15
    /// minutes. If it is set, logins need ``SessionOptions/issuesRefreshToken``.
    public var tokenLifetime: Duration?
    /// The maximum grace period of a rotated token; `nil` for ten minutes. Also the grace period of
    /// a refresh, for which `nil` means 30 seconds.
    public var grace: Duration?
    /// The action when a rotated token is presented after its grace period, or an old refresh
    /// token.
    public var reuse = ReuseRule.tokens
    /// How long the cluster remembers a session that was ended; at least ten minutes.
    public var remember: Duration?
    /// How much of the network address must match.
    public var address = AddressRule.off
    /// The user agents from which a session's token is accepted.
    public var agent = AgentRule.off
    /// How often the holder's device has to prove that it has its key; `nil` for never.
    public var proofEvery: Duration?
    /// The action when a token is presented from an origin that does not match.
    public var mismatch = MismatchRule.refuse
    /// Whether sessions remember their last places, and report changes in events and in
    /// ``ValidSession/placeAlert``. It refuses no token.
    public var tracksPlaces = false
    /// How often the use of a session is written to the disks: at most twelve hours, and in effect
    /// at most a quarter of the idle timeout. A session can outlive that timeout by as long. `nil`,
    /// and the minimum, is a sixteenth of the timeout or a minute.
    public var touchEvery: Duration?

    /// Creates a policy without limits. For a valid name, see ``name``.
    public init(name: String) { self.name = name }
}

/// A policy as the cluster stores it.
public struct ListedPolicy: Hashable, Sendable {
    /// The policy.
    public var policy: Policy
    /// Increases each time the policy is set.
    public var revision: Int64
    /// The number of shard groups that have this revision.
    public var groups: Int
    /// The total number of shard groups.
    public var allGroups: Int

    /// Whether all shard groups have this revision; if not, set the policy again.
    public var isEverywhere: Bool { groups == allGroups }
}

extension Policy {
    /// The subcommand of HOLDFAST that sets it.
    package func subcommand() throws(HoldfastError) -> [String] {
        try arguments().list.dropFirst().map { String(decoding: $0, as: UTF8.self) }
    }

    func arguments() throws(HoldfastError) -> Arguments {
        var arguments = Arguments("HOLDFAST", "POLICY", "SET", name)
        try arguments.addSeconds("IDLE", idle, minimum: 1)
        try arguments.addSeconds("TTL", lifetime, minimum: 1)
        try arguments.addCap(cap)
        if countsOwnSessions { arguments.addOption("COUNT", "OWN") }
        try arguments.addSeconds("ROTATE", rotateAfter, minimum: 1)
        try arguments.addSeconds("REFRESH", tokenLifetime, minimum: 1)
        try arguments.addSeconds("GRACE", grace, minimum: 0)
        if reuse != .tokens { arguments.addOption("REUSE", reuse.rawValue) }
        try arguments.addSeconds("REMEMBER", remember, minimum: 0)
        arguments.addOption("IP", address.rawValue)
        arguments.addOption("AGENT", agent.rawValue)
        try arguments.addSeconds("PROOF", proofEvery, minimum: 1)
        arguments.addOption("MISMATCH", mismatch.rawValue)
        try arguments.addSeconds("TOUCH", touchEvery, minimum: 0)
        if tracksPlaces { arguments.addOption("PLACES", "ON") }
        return arguments
    }
}

extension ListedPolicy {
    package init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "HOLDFAST POLICY LIST")
        var policy = Policy(name: try map.text("name"))
        policy.idle = try map.optionalSeconds("idle")
        policy.lifetime = try map.optionalSeconds("ttl")
        policy.cap = try map.optionalText("max").map(Self.cap)
        policy.countsOwnSessions = map.has("count")
        policy.rotateAfter = try map.optionalSeconds("rotate")
        if map.has("refresh") { policy.tokenLifetime = try map.optionalSeconds("refresh") }
        policy.grace = try map.optionalSeconds("grace")
        policy.reuse = try map.choice("reuse")
        // A node of the previous release does not list it, and has no way to opt out.
        if policy.reuse == .report, (try? map.text("token-reuse")) != "report" {
            policy.reuse = .tokens
        }
        policy.remember = try map.optionalSeconds("remember")
        policy.address = try Self.address(try map.text("ip-bits"))
        policy.agent = try map.choice("agent")
        policy.proofEvery = try map.optionalSeconds("proof")
        policy.mismatch = try map.choice("mismatch")
        if map.has("touch") { policy.touchEvery = try map.optionalSeconds("touch") }
        policy.tracksPlaces = map.has("places")
        self.init(
            policy: policy,
            revision: try map.number("revision"),
            groups: Int(clamping: try map.number("groups")),
            allGroups: Int(clamping: try map.number("of"))
        )
    }

    private static func cap(_ text: String) throws(HoldfastError) -> SessionOptions.Cap {
        let parts = text.split(separator: " ")
        guard parts.count == 2, let count = Int(parts[0]) else { throw .malformedReply("a cap") }
        return parts[1] == "evict" ? .evict(above: count) : .reject(above: count)
    }

    private static func address(_ text: String) throws(HoldfastError) -> Policy.AddressRule {
        let bits = text.split(separator: "/").compactMap { Int($0) }
        guard bits.count == 2 else { throw .malformedReply("the bits of an address") }
        if bits == [0, 0] { return .off }
        return bits == [32, 128] ? .exact : .prefix(ipv4: bits[0], ipv6: bits[1])
    }
}
