// Reads the file of `holdfast apply`. Its keys are the options of the commands that it replaces.

import ArgumentParser
package import ClusterConfig
import Commands
import HoldfastClient
import Keyspace
import StateMachine
import TextFiles

package struct SettingsFile: Sendable {
    let path: String
    private(set) var settings = Settings()
    /// By the titles of the settings.
    private var lines: [String: Int] = [:]

    package init(_ path: String) throws(ConfigurationError) {
        self.path = path
        var root = try YAMLMapping(path: path)
        let (policies, apps) = try (root.named("policies"), root.named("apps"))
        let (users, rules) = try (root.named("users"), root.list("session-keys"))
        // First, because the entries take time.
        for (key, count, limit) in [
            ("policies", policies.count { $0.name != "default" }, Limits.policies),
            ("apps", apps.count { $0.name != "default" }, ApplicationID.count - 1),
            ("users", users.count, Limits.users),
            ("session-keys", rules.count, SessionKeyRule.countMax),
        ] where count > limit {
            throw root.error(key, "has \(count) entries, but a cluster has at most \(limit)")
        }
        for (name, line, values) in policies { try add(policy(name, values), to: \.policies, line) }
        for (name, line, values) in apps { try add(app(name, values), to: \.apps, line) }
        for (name, line, values) in users { try add(user(name, values), to: \.users, line) }
        for values in rules { try add(rule(values), to: \.rules, values.line) }
        try root.finish()
    }

    func error(_ title: String, _ problem: String) -> ConfigurationError {
        ConfigurationError(file: path, line: lines[title], problem: "\(title): \(problem)")
    }

    private mutating func add<Item: Setting>(
        _ item: Item,
        to list: WritableKeyPath<Settings, [Item]>,
        _ line: Int?
    ) throws(ConfigurationError) {
        if let first = lines.updateValue(line ?? 0, forKey: item.title) {
            throw error(item.title, "line \(first) has it already")
        }
        settings[keyPath: list].append(item)
    }

    private func policy(_ name: String, _ values: consuming YAMLMapping) throws(ConfigurationError)
        -> PolicySetting
    {
        try values.requireValues()
        var setting = PolicySetting(policy: Policy(name: name))
        var arguments: [String] = []
        // One key at a time, so that an error has its line.
        for key in ["preset"] + setting.properties.map(\.key) {
            if ["count-own", "places"].contains(key) {
                guard try values.flag(key) == true else { continue }
                arguments.append("--\(key)")
            } else {
                guard let text = try values.text(key) else { continue }
                let isTime = TimeSpan(text) != nil
                arguments.append("--\(key)=\(isTime ? text : text.lowercased())")
            }
            do {
                setting = try PolicyOptions.parse(arguments).setting(changing: Policy(name: name))
            } catch {
                throw values.error(
                    key,
                    "is refused, as by 'holdfast policy set': \(PolicyOptions.message(for: error))"
                )
            }
        }
        try values.finish()
        return setting
    }

    private func app(_ name: String, _ values: consuming YAMLMapping) throws(ConfigurationError)
        -> AppSetting
    {
        try values.requireValues()
        let texts = try values.texts("databases", example: "[1, 2]", canBeEmpty: true) ?? []
        var app = AppSetting(name: name, databases: texts.compactMap { Int64($0) })
        guard app.databases.count == texts.count else {
            throw values.error("databases", "must be numbers from 1 to 15")
        }
        app.memoryBytesMax = try values.value("max-memory", AppSetting.memoryLimit) ?? 0
        try values.finish()
        return app
    }

    private func user(_ name: String, _ values: consuming YAMLMapping) throws(ConfigurationError)
        -> UserSetting
    {
        try values.requireValues()
        var user = try UserSetting(
            name: name,
            role: values.requiredText("role").lowercased(),
            app: values.text("app"),
            isEnabled: values.flag("enabled") ?? true
        )
        let file = try values.path("password-file")
        try values.finish()
        guard user.app == "default" || UserRole(name: user.role)?.spansCluster != true else {
            throw values.error("app", "needs the role 'app' or 'check'")
        }
        guard let file else { return user }
        do {
            user.password = try FileText.privatePassword(file)
        } catch {
            throw values.error("password-file", "cannot be used: \(file): \(error.reason)")
        }
        guard user.password?.utf8.count ?? 0 >= UserSetting.passwordBytesMin else {
            throw values.error(
                "password-file",
                "has a password shorter than \(UserSetting.passwordBytesMin) bytes"
            )
        }
        return user
    }

    private func rule(_ values: consuming YAMLMapping) throws(ConfigurationError) -> RuleSetting {
        try values.requireValues()
        let preset = try values.choice("preset", of: SessionKeyPreset.allValueStrings)
        let remember = try values.value("remember", Seconds.init)
        let rule = try RuleSetting(
            prefix: values.text("prefix"),
            preset: preset.flatMap(SessionKeyPreset.init(argument:)),
            database: values.number("database", in: 0...15) ?? 0,
            remember: remember,
            exceptSuffix: values.text("except-suffix")
        )
        try values.finish()
        guard !rule.prefix.isEmpty else { throw values.error("prefix", "or 'preset' is needed") }
        return rule
    }
}
