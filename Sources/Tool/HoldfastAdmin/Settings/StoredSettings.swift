// Reads the policies, applications, users and rules of a cluster, and prints them as a file.

import Bytes
package import ClusterStatus
import HoldfastClient
import HoldfastWire

package struct Settings: Sendable {
    var policies: [PolicySetting] = []
    var apps: [AppSetting] = []
    var users: [UserSetting] = []
    var rules: [RuleSetting] = []

    package init(apps: [AppSetting] = [], rules: [RuleSetting] = []) {
        (self.apps, self.rules) = (apps, rules)
    }

    /// Without the default application, unless that has a limit.
    private var chosenApps: [AppSetting] {
        apps.filter { $0.name != "default" || !$0.lines.isEmpty }
    }

    var titles: [String] {
        [policies.map(\.title), chosenApps.map(\.title), users.map(\.title), rules.map(\.title)]
            .flatMap(\.self)
    }

    package var yaml: [String] {
        func named(_ name: String, _ setting: some Setting) -> [String] {
            ["  \(JSON.quote(name)):" + (setting.lines.isEmpty ? " {}" : "")]
                + setting.lines.map { "    " + $0 }
        }
        var lines = ["policies:"] + policies.flatMap { named($0.policy.name, $0) }
        lines += ["apps:"] + chosenApps.flatMap { named($0.name, $0) }
        lines += ["users:"] + users.flatMap { named($0.name, $0) }
        return lines + ["session-keys:"] + rules.map { "  - {\($0.lines.joined(separator: ", "))}" }
    }
}

package struct StoredSettings: Sendable {
    package var settings = Settings()
    let usage: AppListing
    /// The titles of the policies and rules that only some groups have, after an interruption.
    var partial: Set<String> = []
    /// Why a rule seems to protect nothing, by its title.
    var warnings: [String: String] = [:]
}

extension StoredSettings {
    package init(of cluster: KnownCluster) async throws(AdminFailure) {
        self.init(usage: try await cluster.listing())
        settings.apps = usage.apps.map(AppSetting.init)
        settings.users = try await cluster.users()
        for fields in try await cluster.list("POLICY") {
            guard let listed = try? ListedPolicy(.map(fields.pairs)) else { throw .unexpectedReply }
            settings.policies.append(PolicySetting(listed))
            if !listed.isEverywhere { partial.insert(PolicySetting(listed).title) }
        }
        for fields in try await cluster.rules() {
            let rule = RuleSetting(fields)
            warnings[rule.title] = fields.text("warning")
            // The list has each version of a partial rule.
            guard !fields.isBuiltIn, fields.isComplete || partial.insert(rule.title).inserted
            else { continue }
            settings.rules.append(rule)
        }
    }
}
