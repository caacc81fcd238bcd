// Implements `holdfast policy`: rules for sessions in the whole cluster.

public import ArgumentParser
import Bytes
import Commands
public import HoldfastClient

struct PolicyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "policy",
        abstract: "Sets, lists and explains session policies, and ends a policy's sessions.",
        discussion: """
            A session names its policy at the login; 'default' applies to sessions without one. A \
            change applies at once, to existing sessions too. Exit codes: 0 done, 1 refused or no \
            such policy, 64 wrong arguments, 69 the cluster could not be reached.
            """,
        subcommands: [PolicySet.self, PolicyList.self, PolicyExplain.self, PolicyEnd.self]
    )
}

struct PolicySet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Sets a policy, replacing one with the same name.",
        discussion: """
            A policy is set as a whole: options that are not given set no limit. Times are in \
            seconds. --preset starts with the limits of NIST SP 800-63B, of OWASP or for phones, \
            which the other options change.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The policy's name.")
    var name: String

    @Option(help: "\(Policy.Preset.allCases.map(\.rawValue).joined(separator: ", ")), mobile.")
    var preset: PresetArgument?

    @Option(help: "Maximum idle timeout; 0 for no limit.")
    var idle: Int?

    @Option(
        help: """
            Log the use of a session only this often; it can outlive --idle by as long. Acts as at \
            most a quarter of --idle, and at least a sixteenth or a minute.
            """
    )
    var touch: Int?

    @Option(help: "Maximum absolute timeout, counted from the login.")
    var ttl: Int?

    @Option(help: "Maximum live sessions per subject; a further login ends the oldest.")
    var maxEvict: Int?

    @Option(help: "Maximum live sessions per subject; further logins are refused.")
    var maxReject: Int?

    @Flag(help: "The maximum counts and ends only this policy's sessions, not all of the subject.")
    var countOwn = false

    @Option(help: "Age at which a session's id should be rotated.")
    var rotate: Int?

    @Option(help: "Lifetime of an id that comes with a refresh token. Logins then need one.")
    var refresh: Int?

    @Option(help: "Maximum time for which a rotated id remains valid; above 600 acts as 600.")
    var grace: Int?

    @Option(
        help:
            "Action if a rotated id is used after that time, or an old refresh token: report, end."
    )
    var reuse: Policy.ReuseRule?

    @Option(help: "Minimum time to remember a revoked session or a rotated id.")
    var remember: Int?

    @Option(help: "Network address: off, exact, or the bits that must match, such as 24/56.")
    var ip: Policy.AddressRule?

    @Option(help: "User agent: off, family (ignores numbers), exact.")
    var agent: Policy.AgentRule?

    @Option(help: "Interval at which the device must prove that it has its key.")
    var proof: Int?

    @Option(help: "Action if one of these does not match: refuse, step-up, warn.")
    var mismatch: Policy.MismatchRule?

    @Flag(help: "Report sessions that move, or are used from two places in turn. Ends none.")
    var places = false

    func validate() throws {
        guard maxEvict == nil || maxReject == nil else {
            throw ValidationError("--max-evict and --max-reject cannot be combined")
        }
        guard !countOwn || (maxEvict ?? maxReject) != nil else {
            throw ValidationError("--count-own needs --max-evict or --max-reject")
        }
    }

    func run() async throws {
        let policy = policy
        try await options.run { client in
            do throws(HoldfastError) {
                try await client.policies.set(policy)
            } catch {
                // A node of an earlier release reports only a syntax error.
                for (option, isSet, level) in [
                    ("count-own", countOwn, 4), ("places", places, 4), ("touch", touch != nil, 5),
                ]
                where isSet && error.refusal == .error {
                    reportError("note: --\(option) needs cluster level \(level)")
                }
                throw error
            }
            options.show(policy.report)
        }
        if touch != nil, let limit = preset?.policy(name).longestIdleTimeout,
            policy.longestIdleTimeout ?? limit > limit
        {
            reportError("warning: with --touch, idle sessions outlive the preset; lower --idle")
        }
    }

    private var policy: Policy {
        var policy = preset?.policy(name) ?? Policy(name: name)
        // As for a session, 0 means no idle timeout.
        if let idle { policy.idle = idle == 0 ? nil : .seconds(idle) }
        policy.lifetime = ttl.map { .seconds($0) } ?? policy.lifetime
        policy.cap = maxEvict.map { .evict(above: $0) } ?? maxReject.map { .reject(above: $0) }
        policy.countsOwnSessions = countOwn
        policy.rotateAfter = rotate.map { .seconds($0) } ?? policy.rotateAfter
        policy.tokenLifetime = refresh.map { .seconds($0) } ?? policy.tokenLifetime
        policy.grace = grace.map { .seconds($0) }
        policy.reuse = reuse ?? policy.reuse
        policy.remember = remember.map { .seconds($0) }
        policy.address = ip ?? .off
        policy.agent = agent ?? .off
        policy.proofEvery = proof.map { .seconds($0) }
        policy.mismatch = mismatch ?? .refuse
        policy.tracksPlaces = places
        policy.touchEvery = touch.map { .seconds($0) }
        return policy
    }
}

struct PolicyList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the policies, and the number of shard groups that have them."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        try await options.run { client in
            options.show(try await client.policies.list().map(\.report))
        }
    }
}

struct PolicyExplain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Explains a policy's effects on a session, and the NIST level that it meets."
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The policy's name.")
    var name = "default"

    func run() async throws {
        try await options.run { client in
            let all = try await client.policies.list().map(\.policy)
            let found = all.first { $0.name.utf8.elementsEqual(name.utf8) }
            guard let policy = found ?? (name == "default" ? Policy(name: name) : nil)
            else {
                throw CommandFailure("no policy '\(name)'; see 'holdfast policy list'")
            }
            printOutput(
                options.json ? [policy.report.json.encoded] : policy.explanation(among: all)
            )
        }
    }
}

struct PolicyEnd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "end",
        abstract: "Permanently ends all sessions that are under a policy now.",
        discussion: "'default' applies to all sessions without a policy."
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The policy's name.")
    var name: String

    @Option(help: "The reason, for lists and events.")
    var reason: String?

    @Option(help: "The person or program that ends them.")
    var by: String?

    func run() async throws {
        try await options.run { client in
            try await client.policies.endSessions(of: name, reason: reason, by: by)
            options.show(Report([("ended", .text("all sessions of \(name)"))]))
        }
    }
}

// MARK: Output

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

extension ListedPolicy {
    fileprivate var report: Report {
        Report(
            policy.rows + [
                ("revision", .number(revision)), ("groups", .number(Int64(groups))),
                ("of", .number(Int64(allGroups))),
            ]
        )
    }
}

extension Policy {
    fileprivate var report: Report { Report(rows) }

    fileprivate var rows: [(name: String, value: Report.Value)] {
        func seconds(_ duration: Duration?, or absent: Report.Value = .none) -> Report.Value {
            duration.map { .number($0.components.seconds) } ?? absent
        }
        var rows: [(name: String, value: Report.Value)] = [
            ("name", .text(name)), ("idle", seconds(idle, or: .unset)),
            ("ttl", seconds(lifetime, or: .unset)),
            ("max", cap.map { .text($0.text) } ?? .none), ("rotate", seconds(rotateAfter)),
            ("grace", seconds(grace, or: .unset)), ("reuse", .text(reuse.rawValue)),
            ("remember", seconds(remember, or: .unset)), ("ip", .text(address.rawValue)),
            ("agent", .text(agent.rawValue)), ("proof", seconds(proofEvery)),
            ("mismatch", .text(mismatch.rawValue)), ("refresh", seconds(tokenLifetime)),
        ]
        if countsOwnSessions { rows.append(("count", .text("own"))) }
        if touchEvery != nil { rows.append(("touch", seconds(touchEvery))) }
        if tracksPlaces { rows.append(("places", .text("on"))) }
        return rows
    }

    /// The policy's effects, with the durations that the server uses.
    func explanation(among all: [Policy] = []) -> [String] {
        let evictions = all.compactMap { other -> String? in
            guard case .evict(let count)? = other.cap, !other.countsOwnSessions, other.name != name
            else { return nil }
            return "  can be ended by a login with '\(other.name)', whose maximum of \(count) "
                + "counts all policies (see --count-own)"
        }
        var lines =
            ["A session with the policy '\(name)':"] + timeoutLines + evictions + rotationLines
            + bindingLines
        if tracksPlaces {
            lines.append("  is reported, but not ended, if it moves or is used from two places")
        }
        let level = assuranceLevel.map { "meets the limits of NIST SP 800-63B, AAL\($0)" }
        let none = "meets no limits of NIST SP 800-63B: that has to be justified"
        return lines + [level ?? none]
    }

    private var timeoutLines: [String] {
        let idleText = longestIdleTimeout.map { "after at most \(Self.text($0)) without use" }
        let lifeText = lifetime.map { "\(Self.text($0)) after the login, used or not" }
        var lines = [
            "  ends "
                + (idleText ?? "without use after the login's idle timeout (default 30 min)"),
            "  ends "
                + (lifeText ?? "after the time set at the login or a renewal (default 12 h)"),
        ]
        if let touchEvery, touchEvery > .zero {
            let interval =
                idle.map { Self.text(touchInterval(idle: $0)) }
                ?? "\(Self.text(touchEvery)) (at most a quarter of its idle timeout)"
            lines.append(
                "  has its use logged once in \(interval); its idle timeout is that inexact"
            )
        }
        let scope = countsOwnSessions ? "of this policy" : "of any policy"
        switch cap {
        case nil: break
        case .evict(let count):
            lines.append(
                "  ends, at its login, the subject's oldest sessions \(scope) beyond \(count)"
            )
        case .reject(let count):
            lines.append("  is not created if its subject already has \(count) \(scope)")
        }
        if let remember {
            let effective = max(remember, Duration.seconds(RequestBounds.rememberSecondsMin))
            lines.append("  is remembered for at least \(Self.text(effective)) after it was ended")
        }
        return lines
    }

    private var rotationLines: [String] {
        var lines: [String] = []
        if let tokenLifetime {
            let effective = min(tokenLifetime, idle.map { $0 / 2 } ?? tokenLifetime)
            lines.append("  needs a refresh token to get a new id every \(Self.text(effective))")
            lines.append("  counts only a refresh as a use")
            if reuse == .end { lines.append("  ends if an old refresh token is used") }
        } else if let rotateAfter {
            lines.append("  should get a new id every \(Self.text(rotateAfter))")
        }
        if let grace {
            let effective = min(grace, Duration.seconds(RequestBounds.graceSecondsMax))
            lines.append("  accepts its previous id for at most \(Self.text(effective))")
        }
        if reuse == .end, tokenLifetime == nil {
            lines.append("  ends if a previous id is used after that time")
        }
        return lines
    }

    private var bindingLines: [String] {
        var lines: [String] = []
        if address != .off {
            lines.append("  is bound to its network address (\(address.rawValue))")
        }
        if agent != .off { lines.append("  is bound to its user agent (\(agent.rawValue))") }
        if let proofEvery {
            lines.append("  has to prove its device key every \(Self.text(proofEvery))")
        }
        guard !lines.isEmpty else { return [] }
        switch mismatch {
        case .refuse: lines.append("  is refused if one of these does not match")
        case .stepUp:
            lines.append("  continues only after a new login if one of these does not match")
        case .warn:
            lines.append(
                "  continues if one of these does not match, which is recorded as an event"
            )
        }
        return lines
    }

    /// Formats a duration in the largest unit without a remainder.
    private static func text(_ duration: Duration) -> String {
        let seconds = duration.components.seconds
        if seconds > 2 * 86_400, case let rest = seconds % 86_400, rest > 0 {
            return "\(text(.seconds(seconds - rest))) and \(text(.seconds(rest)))"
        }
        let units: [(Int64, String)] = [(86_400, "day"), (3_600, "hour"), (60, "minute")]
        let unit = units.first { seconds >= $0.0 && seconds % $0.0 == 0 } ?? (1, "second")
        let count = seconds / unit.0
        return "\(count) \(unit.1)\(count == 1 ? "" : "s")"
    }
}

extension SessionOptions.Cap {
    fileprivate var text: String {
        switch self {
        case .reject(let count): "\(count) reject"
        case .evict(let count): "\(count) evict"
        }
    }
}
