// Reads the file of `holdfast apply`. Its keys are the options of the commands that it replaces.

import ArgumentParser
import ClusterConfig
import Commands
import HoldfastClient
import NodeBasics
import StateMachine

struct SettingsFile {
    let path: String
    private(set) var settings = Settings()
    /// By the titles of the settings.
    private var lines: [String: Int] = [:]

    /// Ends the process if the file is invalid.
    static func load(_ path: String) -> SettingsFile {
        do { return try SettingsFile(path) } catch { fail(.configuration("\(error)")) }
    }

    init(_ path: String) throws(ConfigurationError) {
        self.path = path
        var root = try YAMLMapping(path: path)
        for (name, line, values) in try root.named("policies") {
            try add(policy(name, values), to: \.policies, line)
        }
        for (name, line, values) in try root.named("apps") {
            try add(app(name, values), to: \.apps, line)
        }
        for (name, line, values) in try root.named("users") {
            try add(user(name, values), to: \.users, line)
        }
        for values in try root.list("session-keys") {
            try add(rule(values), to: \.rules, values.line)
        }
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
                arguments.append("--\(key)=\(text.lowercased())")
            }
            do {
                setting.policy = try PolicyOptions.parse(arguments).policy(named: name)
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
        app.memoryBytesMax = try values.size("max-memory", in: 0...(1 << 50)) ?? 0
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
            app: values.text("app") ?? "default",
            isEnabled: values.flag("enabled") ?? true
        )
        let name = try values.text("password-file")
        try values.finish()
        guard user.app == "default" || UserRole(name: user.role)?.spansCluster != true else {
            throw values.error("app", "needs the role 'app' or 'check'")
        }
        guard let name else { return user }
        let slash = UInt8(ascii: "/")
        let directory = path.utf8.reversed().drop { $0 != slash }.reversed()
        let file =
            name.utf8.first == slash ? name : String(decoding: directory, as: UTF8.self) + name
        do {
            user.password = HoldfastClient.Credentials.firstLine(
                of: try FileText.read(file, bytesMax: 4_096)
            )
        } catch {
            throw values.error(
                "password-file",
                "names \(file), which cannot be read: \(error.reason)"
            )
        }
        guard user.password?.utf8.count ?? 0 >= PasswordOptions.bytesMin else {
            throw values.error(
                "password-file",
                "has a password shorter than \(PasswordOptions.bytesMin) bytes"
            )
        }
        return user
    }

    private func rule(_ values: consuming YAMLMapping) throws(ConfigurationError) -> RuleSetting {
        try values.requireValues()
        let presets = SessionKeyPreset.allValueStrings.joined(separator: ", ")
        let preset: SessionKeyPreset? = try values.argument("preset", "one of \(presets)")
        let remember: Seconds? = try values.argument("remember", "seconds, or such as 2h")
        let rule = try RuleSetting(
            prefix: values.text("prefix") ?? preset?.prefix ?? "",
            database: values.number("database", in: 0...15) ?? 0,
            rememberSeconds: remember?.count ?? 300,
            exceptSuffix: values.text("except-suffix") ?? preset?.lockSuffix ?? ""
        )
        try values.finish()
        guard !rule.prefix.isEmpty else { throw values.error("prefix", "or 'preset' is needed") }
        return rule
    }
}

extension YAMLMapping {
    fileprivate mutating func argument<Value: ExpressibleByArgument>(
        _ key: String,
        _ expected: String
    ) throws(ConfigurationError) -> Value? {
        guard let text = try text(key) else { return nil }
        guard let value = Value(argument: text) else { throw error(key, "must be \(expected)") }
        return value
    }
}
