// Tests what `holdfast apply` refuses, warns of and plans, without a cluster.

import ClusterConfig
import Foundation
import HoldfastWire
import Testing

@testable import HoldfastAdmin

@Suite("The plan of a settings file")
struct SettingsPlanTests {
    private func file(_ text: String) throws -> SettingsFile {
        let folder = FileManager.default.temporaryDirectory.appending(path: "settings-\(UUID())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: folder.path)
        defer { try? FileManager.default.removeItem(at: folder) }
        try Data("a long password".utf8).write(to: folder.appending(path: "p"))
        try Data(text.utf8).write(to: folder.appending(path: "file"))
        return try SettingsFile(folder.appending(path: "file").path)
    }

    /// Returns the warnings and the steps, or the refusal. `old` is the cluster's state as a file.
    private func plan(
        _ new: String,
        over old: String = "{}",
        password: SettingsPlan.Password = .valid
    )
        -> [String]
    {
        do {
            var stored = StoredSettings(usage: try #require(AppListing.empty))
            stored.settings = try file(old).settings
            stored.settings.apps.insert(AppSetting(name: "default"), at: 0)
            let plan = try SettingsPlan(file(new), stored, passwords: ["web": password])
            return plan.warnings.map { "warning \($0)" } + plan.steps.map(\.text)
        } catch {
            return ["refused \(error)"]
        }
    }

    private func expect(
        _ lines: [String],
        _ patterns: String...,
        at place: SourceLocation = #_sourceLocation
    ) {
        let matches = zip(lines, patterns).allSatisfy { line, pattern in
            (try? line.contains(Regex(pattern))) == true
        }
        #expect(matches && lines.count == patterns.count, "\(lines)", sourceLocation: place)
    }

    @Test("an upper-case M is refused if it shortens a time, and is otherwise warned of")
    func minutes() {
        let (old, warning) = ("policies: {a: {ttl: 90d, idle: 30m}}", "^warning .*not months")
        expect(plan("policies: {a: {ttl: 6M}}", over: old), "^refused .*from 90 days.* 180d")
        expect(plan("policies: {default: {ttl: 6M}}"), "^refused .*from 12 hours")
        expect(plan("policies: {a: {ttl: 90D, idle: 30M}}", over: old), warning)
        expect(
            plan("policies: {b: {ttl: 6M}}", over: old),
            warning,
            "^add policy 'b': ttl: 6 minutes$"
        )
        expect(plan("policies: {a: {ttl: 6m, idle: 30m}}", over: old), "ttl: 90 days -> 6 minutes$")
        let rule = "session-keys: [{prefix: a, remember: 1M}]"
        expect(plan(rule, over: "session-keys: [{prefix: a}]"), "^refused .*from 1 day")
        expect(plan(rule), warning, "^add rule")
    }

    @Test("a memory limit without its unit is refused, and one that is stored can be corrected")
    func memory() throws {
        expect(plan("apps: {a: {max-memory: 128}}"), "^refused .*is 128 bytes: add a unit")
        expect(plan("apps: {a: {max-memory: 128Mi}}"), "^add .*128MiB")
        var stored = StoredSettings(usage: try #require(AppListing.empty))
        stored.settings.apps = [.init(name: "default"), .init(name: "a", memoryBytesMax: 128)]
        let plan = try SettingsPlan(file("apps: {a: {max-memory: 128MB}}"), stored)
        expect(plan.steps.map(\.text), "^change .*128MB")
    }

    @Test("only a shorter timeout of a policy that has sessions asks for its losses")
    func shortening() throws {
        func shortened(_ name: String, _ new: String, from old: String?) throws -> [String] {
            let policies = try [new, old].map { values in
                try values.map { try file("policies: {\(name): {\($0)}}").settings.policies[0] }
            }
            return policies[0]?.shortenedTimeouts(replacing: policies[1]) ?? []
        }
        #expect(
            try shortened("a", "ttl: 1h, idle: 1h", from: "ttl: 2h, idle: 1h") == [
                "'ttl' to 1 hour"
            ]
        )
        #expect(try shortened("default", "idle: 1m", from: nil) == ["'idle' to 1 minute"])
        #expect(try shortened("a", "idle: 1m", from: nil) == [])
        #expect(try shortened("a", "ttl: 2h", from: "ttl: 1h, idle: 1m") == [])
    }

    @Test(
        "a change has the warnings of the single commands",
        arguments: [
            ("policies: {a: {idle: 4m, touch: 5m}}", "{}", "--touch acts as 1 minute"),
            ("policies: {a: {preset: aal2, touch: 5m}}", "{}", "outlive the preset"),
            ("policies: {a: {max-evict: 2}}", "policies: {a: {max-evict: 3}}", "beyond 2"),
            ("policies: {a: {agent: exact}}", "policies: {a: {}}", "sessions are refused"),
            ("policies: {a: {refresh: 15m}}", "policies: {a: {}}", "logins fail"),
            ("session-keys: [{prefix: a, remember: 1}]", "{}", "can undo a logout"),
            (
                "session-keys: [{prefix: a}]", "session-keys: [{prefix: a, except-suffix: b}]",
                "end in 'b'"
            ),
            ("session-keys: [{preset: mediawiki}]", "{}", "wgDBname"),
            ("session-keys: [{prefix: 'wiki:MWSession:'}]", "{}", "wgDBname"),
            ("session-keys: [{prefix: a}]", "apps: {b: {databases: [1]}}", "application 'default'"),
            (
                "apps: {b: {databases: [1]}}", "session-keys: [{prefix: a, database: 1}]",
                "keeps its rule"
            ),
            ("users: {'a:b': {role: app, password-file: p}}", "{}", "has a colon"),
            ("users: {a: {role: app}}", "users: {a: {role: app, enabled: false}}", "was disabled"),
        ]
    )
    func warnings(new: String, old: String, words: String) {
        expect(plan(new, over: old), "^warning .*\(words)", "^(add|change) ")
    }

    @Test("a replaced password is refused, and any other is announced")
    func passwords() {
        let user = "users: {web: {role: app, password-file: p}}"
        expect(plan(user, over: user))
        expect(plan(user, over: user, password: .replaced), "^refused .*may have leaked")
        expect(plan(user, over: user, password: .other), "^warning .*locked out", "a new password$")
        expect(plan("users: {web: {role: app}}"), "^refused .*needs 'password-file'")
    }

    @Test(
        "a file beyond a limit is refused before its entries are read",
        arguments: [("policies", 64), ("apps", 127), ("users", 1_000)]
    )
    func limits(section: String, limit: Int) {
        let entries = (0...limit).map { "  a\($0): {unknown: 1}\n" }.joined()
        expect(
            plan("\(section):\n\(entries)"),
            "^refused .*\(limit + 1) entries.* at most \(limit)$"
        )
    }
}

extension AppListing {
    static var empty: AppListing? {
        AppListing(.map([.init("apps", .array([])), .init("databases", .array([]))]))
    }
}
