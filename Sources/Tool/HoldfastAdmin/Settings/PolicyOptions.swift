// The settings of a policy, as `holdfast policy set` and the file of `holdfast apply` name them.

public import ArgumentParser
import ClusterConfig
public import HoldfastClient

package struct PolicyOptions: ParsableArguments {
    @Option(help: "\(Policy.Preset.allCases.map(\.rawValue).joined(separator: ", ")), mobile.")
    var preset: PresetArgument?

    @Option(help: "Maximum idle timeout.", transform: OrOff.seconds)
    var idle: OrOff<Seconds>?

    @Option(
        help: """
            Only a use after about so long a pause waits for the disks, and a session can outlive \
            --idle by as long. Acts as at most a quarter of --idle, and at least the shorter of a \
            sixteenth and a minute.
            """,
        transform: OrOff.seconds
    )
    var touch: OrOff<Seconds>?

    @Option(help: "Maximum absolute timeout, counted from the login.", transform: OrOff.seconds)
    var ttl: OrOff<Seconds>?

    @Option(
        help: "Maximum live sessions per subject; a further login ends the oldest.",
        transform: OrOff.count
    )
    var maxEvict: OrOff<Int>?

    @Option(
        help: "Maximum live sessions per subject; further logins are refused.",
        transform: OrOff.count
    )
    var maxReject: OrOff<Int>?

    @Flag(
        inversion: .prefixedNo,
        help: "The maximum counts and ends only this policy's sessions, not all of the subject."
    )
    var countOwn: Bool?

    @Option(help: "Age at which a session's id should be rotated.", transform: OrOff.seconds)
    var rotate: OrOff<Seconds>?

    @Option(
        help: "Lifetime of an id that comes with a refresh token. Logins then need one.",
        transform: OrOff.seconds
    )
    var refresh: OrOff<Seconds>?

    @Option(
        help: "Maximum time for which a rotated id remains valid; above 600 acts as 600.",
        transform: OrOff.seconds
    )
    var grace: OrOff<Seconds>?

    @Option(
        help:
            "What ends a session: tokens (old refresh tokens), end (old ids too), report (none)."
    )
    var reuse: Policy.ReuseRule?

    @Option(
        help: "Minimum time to remember a revoked session or a rotated id.",
        transform: OrOff.seconds
    )
    var remember: OrOff<Seconds>?

    @Option(help: "Network address: off, exact, or the bits that must match, such as 24/56.")
    var ip: Policy.AddressRule?

    @Option(help: "User agent: off, family (ignores numbers), exact.")
    var agent: Policy.AgentRule?

    @Option(
        help: "Interval at which the device must prove that it has its key.",
        transform: OrOff.seconds
    )
    var proof: OrOff<Seconds>?

    @Option(help: "Action if one of these does not match: refuse, step-up, warn.")
    var mismatch: Policy.MismatchRule?

    @Flag(
        inversion: .prefixedNo,
        help: "Report sessions that move, or are used from two places in turn. Ends none."
    )
    var places: Bool?

    package init() {}

    package func validate() throws {
        guard maxEvict?.value == nil || maxReject?.value == nil else {
            throw ValidationError("--max-evict and --max-reject cannot be combined")
        }
    }

    /// Returns `old` with what the options name, and no other change.
    package func setting(changing old: Policy) throws -> PolicySetting {
        var policy = old
        let preset = preset?.policy(old.name)
        let times:
            [(key: String, path: WritableKeyPath<Policy, Duration?>, option: OrOff<Seconds>?)] = [
                ("idle", \.idle, idle), ("ttl", \.lifetime, ttl), ("touch", \.touchEvery, touch),
                ("rotate", \.rotateAfter, rotate), ("refresh", \.tokenLifetime, refresh),
                ("grace", \.grace, grace), ("remember", \.remember, remember),
                ("proof", \.proofEvery, proof),
            ]
        for (_, path, option) in times {
            let unnamed = preset?[keyPath: path] ?? old[keyPath: path]
            policy[keyPath: path] = option == nil ? unnamed : option?.value?.duration
        }
        // As for a session, 0 means no idle timeout.
        if policy.idle == .zero { policy.idle = nil }
        // The cluster lists an unset one as 0.
        if policy.remember == .zero { policy.remember = nil }
        if maxEvict != nil || maxReject != nil {
            policy.cap =
                maxEvict?.value.map { .evict(above: $0) }
                ?? maxReject?.value.map { .reject(above: $0) }
        }
        guard countOwn != true || policy.cap != nil else {
            throw ValidationError("--count-own needs --max-evict or --max-reject")
        }
        policy.countsOwnSessions = policy.cap != nil && countOwn ?? old.countsOwnSessions
        policy.reuse = reuse ?? (preset?.reuse == .end ? .end : old.reuse)
        (policy.address, policy.agent) = (ip ?? old.address, agent ?? old.agent)
        (policy.mismatch, policy.tracksPlaces) = (
            mismatch ?? old.mismatch, places ?? old.tracksPlaces
        )
        return PolicySetting(
            policy: policy,
            preset: preset,
            ambiguousKeys: Set(times.filter { $0.option?.value?.isAmbiguous == true }.map(\.key)),
            namesLifetime: ttl != nil
        )
    }
}

/// An option's value, or `off`, which removes the limit.
struct OrOff<Value: Sendable> {
    let value: Value?

    static func seconds(_ text: String) throws -> Self where Value == Seconds {
        Self(value: text.lowercased() == "off" ? nil : try Seconds(text))
    }

    static func count(_ text: String) throws -> Self where Value == Int {
        guard Int(text) != nil || text.lowercased() == "off" else {
            throw InvalidValue("must be a number, or 'off'")
        }
        return Self(value: Int(text))
    }
}

/// `Policy.Preset` is public, and so gets no case for `mobile`.
struct PresetArgument: ExpressibleByArgument {
    let policy: @Sendable (String) -> Policy

    init?(argument: String) {
        if let preset = Policy.Preset(rawValue: argument) {
            policy = { Policy(name: $0, preset: preset) }
        } else if argument == "mobile" {
            policy = { .mobile(name: $0) }
        } else {
            return nil
        }
    }
}

extension Policy.ReuseRule: ExpressibleByArgument {}
extension Policy.AgentRule: ExpressibleByArgument {}
extension Policy.MismatchRule: ExpressibleByArgument {}
extension Policy.AddressRule: ExpressibleByArgument {}
