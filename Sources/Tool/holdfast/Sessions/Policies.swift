// Implements `holdfast policy`: rules for sessions in the whole cluster.

import ArgumentParser
import Commands
import HoldfastAdmin
import HoldfastClient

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
        abstract: "Creates a policy, or changes the named settings of one.",
        discussion: """
            Settings that are not named stay as they are; 'off' removes a limit. Times are in \
            seconds, or such as 30m, 12h or 90d. --preset sets the limits of NIST SP 800-63B, of \
            OWASP or for phones, which the other options change.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The policy's name.")
    var name: String

    @OptionGroup var limits: PolicyOptions

    @Flag(help: "Remove the settings that are not named.")
    var replace = false

    func run() async throws {
        try await options.run { client in
            let before = try await client.policies.list().map(PolicySetting.init)
                .first { $0.policy.name.utf8.elementsEqual(name.utf8) }
            let setting = try limits.setting(
                changing: (replace ? nil : before?.policy) ?? Policy(name: name)
            )
            let policy = setting.policy
            try setting.check(replacing: before)
            let losses = await setting.losses(replacing: before, in: options.cluster.discover())
            reportWarnings(losses.map { "\(setting.title): \($0)" })
            try await client.policies.set(policy)
            options.show(policy.report)
            setting.reportChanges(from: before)
        }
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
            guard let policy = found ?? (name == "default" ? Policy(name: name) : nil) else {
                throw CommandFailure("no policy '\(name)'; see 'holdfast policy list'")
            }
            options.show(policy.report.json, or: policy.explanation(among: all))
        }
    }
}

struct PolicyEnd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "end",
        abstract: "Permanently ends all sessions that are under a policy now, in all applications.",
        discussion: "'default' applies to all sessions without a policy."
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var ending: EndingOptions

    @Argument(help: "The policy's name.")
    var name: String

    func run() async throws {
        try await options.run { client in
            try await client.policies.endSessions(of: name, reason: ending.reason, by: ending.by)
            options.show(["ended": .text("all sessions of \(name)")])
        }
    }
}

// MARK: Output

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
        func seconds(_ duration: Duration?, or word: String = "off") -> Report.Value {
            duration.map { .seconds($0) } ?? .absent(word)
        }
        var rows: [(name: String, value: Report.Value)] = [
            ("name", .text(name)), ("idle", seconds(idle, or: "default")),
            ("ttl", seconds(lifetime, or: "default")),
            ("max", cap.map { .text($0.text) } ?? .absent("off")), ("rotate", seconds(rotateAfter)),
            ("grace", seconds(grace, or: "default")), ("reuse", .text(reuse.rawValue)),
            ("remember", seconds(remember, or: "default")), ("ip", .text(address.rawValue)),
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
        return lines + [
            level ?? "can last longer than NIST SP 800-63B allows at any level: 30 days"
        ]
    }

    private var timeoutLines: [String] {
        let idleText = longestIdleTimeout.map { "after at most \($0.words) without use" }
        let lifeText = lifetime.map { "\($0.words) after the login, used or not" }
        var lines = [
            "  ends "
                + (idleText ?? "without use after the login's idle timeout (default 30 min), "
                    + "plus its touch interval"),
            "  ends "
                + (lifeText ?? "after the time set at the login or a renewal (default 12 h)"),
        ]
        if let idle {
            lines.insert(
                "  lasts at least \(idle.words) without use, unless it asks for less",
                at: 1
            )
        }
        if let touchEvery, touchEvery > .zero {
            let interval =
                idle.map { touchInterval(idle: $0).words }
                ?? "\(touchEvery.words) (at most a quarter of its idle timeout)"
            lines.append("  waits for the disks only after a pause of about \(interval)")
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
            lines.append("  is remembered for at least \(effective.words) after it was ended")
        }
        return lines
    }

    private var rotationLines: [String] {
        var lines: [String] = []
        if let tokenLifetime {
            let effective = min(tokenLifetime, idle.map { $0 / 2 } ?? tokenLifetime)
            lines.append("  needs a refresh token to get a new id every \(effective.words)")
            lines.append("  counts only a refresh as a use")
            if reuse != .report { lines.append("  ends if an old refresh token is used") }
        } else if let rotateAfter {
            lines.append("  should get a new id every \(rotateAfter.words)")
        }
        if let grace {
            let effective = min(grace, Duration.seconds(RequestBounds.graceSecondsMax))
            lines.append("  accepts its previous id for at most \(effective.words)")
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
            lines.append("  has to prove its device key every \(proofEvery.words)")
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
}

extension SessionOptions.Cap {
    fileprivate var text: String {
        switch self {
        case .reject(let count): "\(count) reject"
        case .evict(let count): "\(count) evict"
        }
    }
}
