// A policy as a setting, and what a change of it does to the sessions that exist.

package import Bytes
package import ClusterStatus
package import HoldfastClient
import HoldfastWire

package struct PolicySetting: Setting {
    package var policy: Policy
    var revision: Int64 = 0
    /// The preset that the options have changed.
    var preset: Policy?
    /// See `TimeSpan.isAmbiguous`.
    var ambiguousKeys: Set<String> = []
    /// Whether the options have `ttl`, if only as `off`.
    var namesLifetime = false

    /// The absolute timeout of a login if neither it nor its policy names one.
    private static let usualLifetime = Duration.seconds(43_200)

    /// Whether the absolute timeout ends a session before it can have been idle for so long.
    private var isIdleTimeoutVoid: Bool {
        policy.idle ?? .zero > policy.lifetime ?? Self.usualLifetime
    }

    package var title: String { "policy '\(policy.name)'" }

    package var properties: KeyValuePairs<String, JSON> {
        func seconds(_ duration: Duration?) -> JSON { .number(duration?.components.seconds) }
        func word(_ text: String, unless usual: String) -> JSON {
            text == usual ? .null : .text(text)
        }
        var (evict, reject) = (JSON.null, JSON.null)
        if case .evict(let count)? = policy.cap { evict = .number(count) }
        if case .reject(let count)? = policy.cap { reject = .number(count) }
        let address = policy.address == .prefix(ipv4: 32, ipv6: 128) ? .exact : policy.address
        return [
            "idle": seconds(policy.idle),
            "ttl": policy.lifetime == nil && isIdleTimeoutVoid
                ? .text("off") : seconds(policy.lifetime),
            "touch": policy.touchEvery == .zero ? .null : seconds(policy.touchEvery),
            "max-evict": evict, "max-reject": reject,
            "count-own": policy.countsOwnSessions && policy.cap != nil ? .flag(true) : .null,
            "rotate": seconds(policy.rotateAfter), "refresh": seconds(policy.tokenLifetime),
            "grace": seconds(policy.grace), "reuse": word(policy.reuse.rawValue, unless: "tokens"),
            "remember": policy.remember == .zero ? .null : seconds(policy.remember),
            "ip": word(address.rawValue, unless: "off"),
            "agent": word(policy.agent.rawValue, unless: "off"),
            "proof": seconds(policy.proofEvery),
            "mismatch": word(policy.mismatch.rawValue, unless: "refuse"),
            "places": policy.tracksPlaces ? .flag(true) : .null,
        ]
    }

    package func review(replacing old: Self?, in _: Settings) throws(AdminFailure) -> [String] {
        let old = inForce(old)
        if isIdleTimeoutVoid, !namesLifetime, policy.idle != old?.policy.idle {
            throw .refused(
                "\(title): sessions would end \((policy.lifetime ?? Self.usualLifetime).words) "
                    + "after their login, before 'idle' can apply. Also name 'ttl', such as 365d; "
                    + "or 'off' if each login names its own"
            )
        }
        // What a login gets if neither it nor its policy names a time.
        let usual: [String: Int64] = ["idle": 1_800, "ttl": 43_200, "refresh": 900]
        var warnings = try reviewMinutes(of: ambiguousKeys) { key in
            old.flatMap { $0.seconds(key) ?? usual[key] }
        }
        if let asked = policy.touchEvery, asked > .zero, let idle = policy.idle,
            case let interval = policy.touchInterval(idle: idle), interval != asked
        {
            let limit = interval < asked ? "at most a quarter of --idle" : "at least its default"
            warnings.append("--touch acts as \(interval.words), which is \(limit)")
        }
        if policy.touchEvery != nil, let limit = preset?.longestIdleTimeout,
            policy.longestIdleTimeout ?? limit > limit
        {
            warnings.append("with --touch, idle sessions outlive the preset; lower --idle")
        }
        guard let old = old?.policy else { return warnings }
        if let count = policy.evictsAbove, count < old.evictsAbove ?? .max {
            warnings.append("a subject's next login will end its oldest sessions beyond \(count)")
        }
        if policy.tokenLifetime != nil, old.tokenLifetime == nil {
            warnings.append("from now on, logins fail unless they ask for a refresh token")
        }
        if !policy.enforcedBindings.isSubset(of: old.enforcedBindings) {
            warnings.append(
                "existing sessions are refused if they lack the address, agent or key that it now "
                    + "binds; 'mismatch: warn' only reports them"
            )
        }
        return warnings
    }

    /// `default` has sessions before it is set.
    private func inForce(_ stored: Self?) -> Self? {
        stored ?? (policy.name == "default" ? Self(policy: Policy(name: "default")) : nil)
    }

    /// Names the timeouts that become shorter, also for the sessions that exist.
    func shortenedTimeouts(replacing old: Self?) -> [String] {
        guard let old = inForce(old) else { return [] }
        return ["idle", "ttl"].compactMap { key in
            guard let new = seconds(key), new < old.seconds(key) ?? .max else { return nil }
            return "'\(key)' to \(Duration.seconds(new).words)"
        }
    }

    /// Asks how many sessions the change would end. Returns a warning, unless it concerns none.
    package func losses(replacing old: Self?, in cluster: KnownCluster) async -> [String] {
        let timeouts = shortenedTimeouts(replacing: old)
        guard !timeouts.isEmpty, var words = try? policy.subcommand() else { return [] }
        words[1] = "PREVIEW"
        var effect = "an unknown number of sessions (a node does not say)"
        if case .array(let counts)? = try? await cluster.administer(words),
            case .integer(let all)? = counts.first, case .integer(let ended)? = counts.last
        {
            guard all > 0 else { return [] }
            effect = "about \(ended) of its \(all) sessions"
        }
        return [
            "shortening \(timeouts.joined(separator: " and ")) ends \(effect) at once, and the "
                + "others sooner. Raising it again does not undo that"
        ]
    }
}

extension PolicySetting {
    package init(_ listed: ListedPolicy) {
        self.init(policy: listed.policy, revision: listed.revision)
    }
}

extension Policy {
    fileprivate var evictsAbove: Int? { if case .evict(let count)? = cap { count } else { nil } }

    /// The bindings for which a request is refused.
    fileprivate var enforcedBindings: Set<String> {
        guard mismatch != .warn else { return [] }
        let all = [
            address == .off ? nil : "ip \(address == .exact ? "32/128" : address.rawValue)",
            agent == .off ? nil : "agent \(agent.rawValue)", proofEvery == nil ? nil : "proof",
        ]
        return Set(all.compactMap(\.self))
    }
}
