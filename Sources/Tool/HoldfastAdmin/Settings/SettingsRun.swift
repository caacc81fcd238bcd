// Makes a cluster match a settings file: asks for the present state, plans, warns, and sends the
// steps.

import ClusterConfig
package import ClusterStatus
import HoldfastWire
import Secrets

package struct SettingsRun {
    package enum Event {
        case comparing(user: Int, of: Int)
        /// Comes before the first step.
        case warning(String)
        case sending(SettingsPlan.Step)
        case done(SettingsPlan.Step)
    }

    private let file: SettingsFile
    private var cluster: KnownCluster
    package let before: ClusterStatus

    package init(_ file: SettingsFile, on cluster: KnownCluster) async {
        (self.file, self.cluster, before) = (file, cluster, await ClusterStatus.fetch(cluster))
        // A node that does not answer would delay each step.
        let silent = before.nodes.filter { $0.problem != nil }.map(\.id)
        _ = self.cluster.nodes.partition { silent.contains($0.number) }
    }

    /// Throws a `ConfigurationError` or an `AdminFailure`. `caller` logs the tool in.
    package func run(as caller: String?, isDry: Bool, report: (Event) -> Void) async throws
        -> SettingsPlan
    {
        let stored = try await StoredSettings(of: cluster)
        // Refuses a wrong file before the slow comparison.
        _ = try SettingsPlan(file, stored, caller: caller)
        let passwords = try await comparePasswords(with: stored.settings.users, report)
        var plan = try SettingsPlan(file, stored, passwords: passwords, caller: caller)
        for policy in file.settings.policies {
            let losses = await policy.losses(
                replacing: stored.settings.policies[policy],
                in: cluster
            )
            plan.warnings += losses.map { "\(policy.title): \($0)" }
        }
        let movesDatabases = !isDry && plan.steps.contains { $0.subcommand.contains("DATABASES") }
        if movesDatabases,
            let node = before.nodes.first(where: { $0.isMember && $0.problem != nil })
        {
            throw AdminFailure.unavailable(
                "databases move only while all nodes answer; nothing was changed "
                    + "(\(node.name): \(node.condition))"
            )
        }
        for warning in plan.warnings { report(.warning(warning)) }
        for step in plan.steps {
            if !isDry {
                report(.sending(step))
                try await send(step)
            }
            report(.done(step))
        }
        // The step may have ended this process's login, and is stored in any case.
        if movesDatabases, let listing = try? await cluster.listing() {
            for app in stored.settings.apps { try listing.checkReturns(of: app) }
        }
        return plan
    }

    private func comparePasswords(with present: [UserSetting], _ report: (Event) -> Void)
        async throws(AdminFailure) -> [String: SettingsPlan.Password]
    {
        let names = Set(present.map(\.name))
        let known = file.settings.users.filter { names.contains($0.name) }
        var found: [String: SettingsPlan.Password] = [:]
        for (index, user) in known.enumerated() {
            report(.comparing(user: index, of: known.count))
            guard let password = user.password,
                try await cluster.verifier(of: user.name, for: password) == nil
            else { continue }
            found[user.name] =
                try await cluster.hasReplaced(password, of: user.name) ? .replaced : .other
        }
        return found
    }

    private func send(_ step: SettingsPlan.Step) async throws(AdminFailure) {
        var words = step.subcommand
        if let password = step.password, let index = words.firstIndex(of: SettingsPlan.anyVerifier)
        {
            words[index] = PasswordVerifier.scrypt(password: Array(password.utf8)).text
        }
        let failure = await poll(for: .seconds(60)) { () -> AdminFailure? in
            do throws(AdminFailure) {
                let reply = try await cluster.administer(words, timeout: .seconds(30))
                return reply == .null ? .refused("another command has changed it meanwhile") : nil
            } catch {
                return error
            }
        } until: {
            // The previous change of a policy may still be on its way to the sessions, in all
            // groups or in some. Its revision makes a repeat harmless.
            if case .unavailable? = $0 { return words[0] != "POLICY" }
            return ErrorReply($0?.description ?? "").code != "TRYAGAIN"
        }
        if let failure { throw failure }
    }
}
