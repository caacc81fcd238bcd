// The settings of a policy, as `holdfast policy set` and the file of `holdfast apply` name them.

public import ArgumentParser
public import HoldfastClient

package struct PolicyOptions: ParsableArguments {
    @Option(help: "\(Policy.Preset.allCases.map(\.rawValue).joined(separator: ", ")), mobile.")
    var preset: PresetArgument?

    @Option(help: "Maximum idle timeout; 0 for no limit.", transform: Seconds.init)
    var idle: Seconds?

    @Option(
        help: """
            Only a use after about so long a pause waits for the disks, and a session can outlive \
            --idle by as long. Acts as at most a quarter of --idle, and at least the shorter of a \
            sixteenth and a minute.
            """,
        transform: Seconds.init
    )
    var touch: Seconds?

    @Option(help: "Maximum absolute timeout, counted from the login.", transform: Seconds.init)
    var ttl: Seconds?

    @Option(help: "Maximum live sessions per subject; a further login ends the oldest.")
    var maxEvict: Int?

    @Option(help: "Maximum live sessions per subject; further logins are refused.")
    var maxReject: Int?

    @Flag(help: "The maximum counts and ends only this policy's sessions, not all of the subject.")
    var countOwn = false

    @Option(help: "Age at which a session's id should be rotated.", transform: Seconds.init)
    var rotate: Seconds?

    @Option(
        help: "Lifetime of an id that comes with a refresh token. Logins then need one.",
        transform: Seconds.init
    )
    var refresh: Seconds?

    @Option(
        help: "Maximum time for which a rotated id remains valid; above 600 acts as 600.",
        transform: Seconds.init
    )
    var grace: Seconds?

    @Option(
        help:
            "Action if a rotated id is used after that time, or an old refresh token: report, end."
    )
    var reuse: Policy.ReuseRule?

    @Option(
        help: "Minimum time to remember a revoked session or a rotated id.",
        transform: Seconds.init
    )
    var remember: Seconds?

    @Option(help: "Network address: off, exact, or the bits that must match, such as 24/56.")
    var ip: Policy.AddressRule?

    @Option(help: "User agent: off, family (ignores numbers), exact.")
    var agent: Policy.AgentRule?

    @Option(
        help: "Interval at which the device must prove that it has its key.",
        transform: Seconds.init
    )
    var proof: Seconds?

    @Option(help: "Action if one of these does not match: refuse, step-up, warn.")
    var mismatch: Policy.MismatchRule?

    @Flag(help: "Report sessions that move, or are used from two places in turn. Ends none.")
    var places = false

    package init() {}

    package func validate() throws {
        guard maxEvict == nil || maxReject == nil else {
            throw ValidationError("--max-evict and --max-reject cannot be combined")
        }
        guard !countOwn || (maxEvict ?? maxReject) != nil else {
            throw ValidationError("--count-own needs --max-evict or --max-reject")
        }
    }

    package func setting(named name: String) -> PolicySetting {
        var policy = preset?.policy(name) ?? Policy(name: name)
        // As for a session, 0 means no idle timeout.
        if let idle { policy.idle = idle.count == 0 ? nil : idle.duration }
        policy.lifetime = ttl?.duration ?? policy.lifetime
        policy.cap = maxEvict.map { .evict(above: $0) } ?? maxReject.map { .reject(above: $0) }
        policy.countsOwnSessions = countOwn
        policy.rotateAfter = rotate?.duration ?? policy.rotateAfter
        policy.tokenLifetime = refresh?.duration ?? policy.tokenLifetime
        policy.grace = grace?.duration ?? policy.grace
        policy.reuse = reuse ?? policy.reuse
        policy.remember = remember?.duration
        policy.address = ip ?? .off
        policy.agent = agent ?? .off
        policy.proofEvery = proof?.duration
        policy.mismatch = mismatch ?? .refuse
        policy.tracksPlaces = places
        policy.touchEvery = touch?.duration
        let times = [
            "idle": idle, "ttl": ttl, "touch": touch, "rotate": rotate, "refresh": refresh,
            "grace": grace, "remember": remember, "proof": proof,
        ]
        return PolicySetting(
            policy: policy,
            preset: preset?.policy(name),
            ambiguousKeys: Set(times.filter { $1?.isAmbiguous == true }.keys)
        )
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
