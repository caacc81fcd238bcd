// Finds the steps that make a cluster match a file. It tries each on a state machine with the
// cluster's settings, so that the nodes' own rules refuse a wrong file before anything changes.

import Bytes
import ClusterConfig
import Commands
import HoldfastClient
import HoldfastWire
import Keyspace
import Secrets
import StateMachine

package struct SettingsPlan {
    package struct Step: Sendable {
        package let title: String
        package var isNew = false
        package let details: [String]
        /// Of HOLDFAST. `anyVerifier` stands for the slow hash of `password`.
        let subcommand: [String]
        var password: String?

        package var text: String {
            "\(isNew ? "add" : "change") \(title)"
                + (details.isEmpty ? "" : ": " + details.joined(separator: ", "))
        }
    }

    /// How the file's password compares with those of a user that exists.
    enum Password { case valid, replaced, other }

    static let anyVerifier = PasswordVerifier.generate().verifier.text

    package private(set) var steps: [Step] = []
    /// Each begins with the title of its setting.
    package internal(set) var warnings: [String] = []

    private let file: SettingsFile
    private let stored: StoredSettings
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1_024)
    )
    private var machine = StateMachine(seed: HashSeed(low: 0, high: 0), level: .latest)

    /// The titles of what the cluster has, and the file lacks.
    package var unlisted: [String] {
        Set(stored.settings.titles).subtracting(file.settings.titles + steps.map(\.title)).sorted()
    }

    /// `passwords` is by user; a missing one counts as valid. `caller` logs the tool in.
    init(
        _ file: SettingsFile,
        _ stored: StoredSettings,
        passwords: [String: Password] = [:],
        caller: String? = nil
    ) throws(ConfigurationError) {
        (self.file, self.stored) = (file, stored)
        let (old, any) = (stored.settings, Self.anyVerifier)
        // Without their limits: a stored one may be too small to be set again.
        var present = old.apps.dropFirst().map {
            AppSetting(name: $0.name, databases: $0.databases).subcommand(replacing: nil)
        }
        present += old.users.map { $0.subcommand(verifier: any) } + old.rules.map(\.subcommand)
        for subcommand in present { _ = refusal(of: subcommand) }

        try planPolicies()
        for rule in file.settings.rules { try plan(rule, among: old.rules, rule.subcommand) }
        try planApplications()
        // The first user ends anonymous access, and a change of the caller its login. The next run
        // can then continue as an operator.
        func rank(_ user: UserSetting) -> Int {
            user.name == caller ? 2 : user.role == "operator" ? 0 : 1
        }
        for user in file.settings.users.sorted(by: { rank($0) < rank($1) }) {
            try plan(user, passwords[user.name] ?? .valid)
        }
    }

    private mutating func planPolicies() throws(ConfigurationError) {
        let old = stored.settings.policies
        var names = Set(old.map(\.policy.name))
        for setting in file.settings.policies {
            names.insert(setting.policy.name)
            guard names.subtracting(["default"]).count <= Limits.policies else {
                throw file.error(setting.title, "a cluster has at most \(Limits.policies) policies")
            }
            let words: [String]
            do { words = try setting.policy.subcommand() } catch {
                throw file.error(setting.title, error.message)
            }
            let revision = min(old[setting]?.revision ?? 0, .max - 1) + 1
            try plan(setting, among: old, words + ["REVISION", "\(revision)"])
        }
    }

    /// A user moves in the step that gives its application the databases.
    private mutating func planApplications() throws(ConfigurationError) {
        let old = stored.settings
        var waiting = file.settings.apps + old.apps.filter { file.settings.apps[$0] == nil }
        let moved = file.settings.users.filter { old.users[$0]?.app ?? $0.app != $0.app }
        for user in moved {
            guard waiting.contains(where: { $0.name == user.app }) else {
                throw file.error(user.title, "there is no application '\(user.app)'")
            }
            guard let role = old.users[user]?.role, role != user.role, user.app != "default" else {
                continue
            }
            try add(
                Step(
                    title: user.title,
                    details: ["role: \(role) -> \(user.role)"],
                    subcommand: ["USERS", "CHANGE", user.name, "ROLE", user.role]
                )
            )
        }
        while !waiting.isEmpty {
            // The previous owner of a database goes first.
            let next = waiting.firstIndex { app in
                !waiting.contains {
                    $0.name != app.name
                        && old.apps[$0]?.databases.contains(where: app.databases.contains) == true
                }
            }
            let app = waiting.remove(at: next ?? 0)
            try checkData(of: app)
            let users = moved.filter { $0.app == app.name }
            try checkMove(of: users, to: app)
            try plan(
                app,
                among: old.apps,
                app.subcommand(replacing: old.apps[app]) + users.flatMap { ["USER", $0.name] },
                also: users.map { "\($0.title) moves to it" }
            )
        }
    }

    /// Refuses to part users from their data, which would log everybody out. The cluster does not
    /// know which user has which database, so one that comes along is enough.
    private func checkMove(of users: [UserSetting], to app: AppSetting) throws(ConfigurationError) {
        let own = stored.settings.apps[app]?.databases ?? []
        let gained = app.databases.filter {
            !own.contains($0) && stored.usage.databasesWithKeys.contains($0)
        }
        if let database = gained.first, users.isEmpty {
            throw file.error(
                app.title,
                "the clients of database \(database) would lose its keys; move their user "
                    + "in the same run, or use 'holdfast apps' if you mean that"
            )
        }
        for user in users {
            guard let old = stored.settings.users[user].flatMap({ stored.usage[$0.app] }),
                old.sessions + old.keys > 0, !old.databases.contains(where: gained.contains)
            else { continue }
            throw file.error(
                user.title,
                "it would lose the sessions and keys of '\(old.name)'; keep 'app: \(old.name)', "
                    + "or use 'holdfast users move' if you mean that"
            )
        }
    }

    /// The state machine here has no data, so this refuses what `ApplicationsPlan` would.
    private func checkData(of app: AppSetting) throws(ConfigurationError) {
        let old = stored.settings.apps[app] ?? AppSetting(name: app.name)
        for database in old.databases where stored.usage.databasesWithKeys.contains(database) {
            let isKept =
                database == old.databases[0]
                ? database == app.databases.first : app.databases.contains(database)
            guard isKept else {
                throw file.error(
                    app.title,
                    "its clients would lose the keys of database \(database); keep its place in "
                        + "'databases', or use 'holdfast apps set --force'"
                )
            }
        }
        let used = stored.usage[app.name]?.number("fullest-node") ?? 0
        if app.memoryBytesMax != old.memoryBytesMax, app.memoryBytesMax > 0,
            app.memoryBytesMax < used
        {
            throw file.error(
                app.title,
                "it stores \(ByteSize(bytes: used)), more than 'max-memory'"
            )
        }
    }

    private mutating func plan(_ user: UserSetting, _ password: Password) throws(ConfigurationError)
    {
        let present = stored.settings.users[user]
        try review(user, replacing: present)
        var old = present ?? user
        if present == nil {
            guard user.password != nil else {
                throw file.error(user.title, "a new user needs 'password-file'")
            }
            old.isEnabled = true
            let words = user.subcommand(verifier: Self.anyVerifier)
            try add(old, replacing: nil, words, password: user.password)
        } else if old.app != user.app {
            // As `planApplications` has left it.
            old.app = user.app
            if user.app != "default" { old.role = user.role }
        }
        let words = [
            "USERS", "CHANGE", user.name, "ROLE", user.role, "STATE", user.isEnabled ? "ON" : "OFF",
        ]
        switch password {
        case .valid: try add(user, replacing: old, words)
        case .replaced:
            throw file.error(
                user.title,
                "its 'password-file' has a password that was replaced, and may have leaked. Put "
                    + "the present one there. To bring the earlier one back, use 'holdfast users "
                    + "password --new-password-file'"
            )
        case .other:
            warnings.append(
                "\(user.title): the file's password replaces the present one, whose clients are "
                    + "then locked out"
            )
            try add(
                user,
                replacing: old,
                words + ["VERIFIER", Self.anyVerifier],
                also: ["a new password"],
                password: user.password
            )
        }
    }

    private mutating func plan<Item: Setting>(
        _ new: Item,
        among all: [Item],
        _ subcommand: [String],
        also more: [String] = []
    ) throws(ConfigurationError) {
        try review(new, replacing: all[new])
        try add(new, replacing: all[new], subcommand, also: more)
    }

    private mutating func review<Item: Setting>(_ new: Item, replacing old: Item?)
        throws(ConfigurationError)
    {
        // The file's applications count, because they exist when a client uses the rule.
        let others = Settings(
            apps: file.settings.apps + stored.settings.apps,
            rules: stored.settings.rules
        )
        do {
            warnings += try new.review(replacing: old, in: others).map { "\(new.title): \($0)" }
        } catch {
            throw file.error(new.title, error.description)
        }
    }

    /// Adds a step, unless nothing changes.
    private mutating func add<Item: Setting>(
        _ new: Item,
        replacing old: Item?,
        _ subcommand: [String],
        also more: [String] = [],
        password: String? = nil
    ) throws(ConfigurationError) {
        var details = new.changes(from: old) + more
        if stored.partial.contains(new.title) { details.append("only some groups had it") }
        guard old == nil || !details.isEmpty else { return }
        try add(
            Step(
                title: new.title,
                isNew: old == nil,
                details: details,
                subcommand: subcommand,
                password: password
            )
        )
    }

    private mutating func add(_ step: Step) throws(ConfigurationError) {
        if let error = refusal(of: step.subcommand) { throw file.error(step.title, error.message) }
        steps.append(step)
    }

    private mutating func refusal(of subcommand: [String]) -> ErrorReply? {
        let frame = RequestFrame(arguments: (["HOLDFAST"] + subcommand).map { Array($0.utf8) })
        let operation: Operation
        do { operation = try reader.read(frame) } catch { return error }
        let command: Command
        switch operation {
        case .multiGroup(.users(.command(let change))): command = .user(change)
        case .multiGroup(.applications(.change(let change, _))): command = .applications(change)
        case .multiGroup(.sessionKeys(.change(let change))): command = .sessionKeys(change)
        default: return nil
        }
        return machine.apply(command).reply.asError
    }
}
