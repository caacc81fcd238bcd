// Implements `holdfast session-keys`: says which Redis keys are the sessions of a middleware.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import HoldfastWire

struct SessionKeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session-keys",
        abstract: "Shows which keys count as sessions, and adds rules for others.",
        discussion: """
            When a session's key is deleted, a slow request cannot bring it back. The sessions of \
            common frameworks are recognized; the list shows them with the prefix *. A rule names \
            the prefix of other sessions, or with --remember 0 that of keys that are none. Exit \
            codes: 0 done, 1 refused or no such rule, 64 wrong \
            arguments, 69 the cluster could not be reached.
            """,
        subcommands: [SessionKeysAdd.self, SessionKeysList.self, SessionKeysRemove.self]
    )
}

struct RuleOptions: ParsableArguments {
    @Argument(help: "The start of the keys' names, such as 'sess:' (default: that of the preset).")
    var prefix: String?

    @Option(name: .customLong("preset"), help: "The defaults of a middleware. Can be repeated.")
    var presets: [SessionKeyPreset] = []

    @Option(help: "The database of the keys, 0 to 15.")
    var database = 0

    func rules(remember: Seconds? = nil, exceptSuffix: String? = nil) -> [RuleSetting] {
        (presets.isEmpty ? [nil] : presets as [SessionKeyPreset?]).map {
            RuleSetting(
                prefix: prefix,
                preset: $0,
                database: database,
                remember: remember,
                exceptSuffix: exceptSuffix
            )
        }
    }

    func validate() throws {
        guard !rules()[0].prefix.isEmpty else {
            throw ValidationError("name a prefix that is not empty, or a --preset")
        }
        guard prefix == nil || presets.count < 2 else {
            throw ValidationError("a prefix replaces that of one --preset, not of several")
        }
        guard 0...15 ~= database else { throw ValidationError("--database must be 0 to 15") }
    }
}

struct SessionKeysAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds a rule, or changes the named settings of the rule with this prefix.",
        discussion: """
            Only sessions may have the prefix: a deleted entry of a cache could not be stored again.
            """
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var rule: RuleOptions

    @Option(
        help: "How long a deleted key stays deleted, such as 2h (default: 1d). 0 exempts the keys.",
        transform: Seconds.init
    )
    var remember: Seconds?

    @Option(help: "Keys that end in this are no sessions, such as the locks of PHP: _LOCK.")
    var exceptSuffix: String?

    func run() async throws {
        let cluster = await options.cluster.connect()
        let before = try await cluster.rules().map(RuleSetting.init)
        let rules = rule.rules(remember: remember, exceptSuffix: exceptSuffix).map {
            $0.keeping(before[$0], remember: remember == nil, exceptSuffix: exceptSuffix == nil)
        }
        let others = Settings(apps: try await cluster.listing().apps.map(AppSetting.init))
        for rule in rules { try rule.check(replacing: before[rule], in: others) }
        for rule in rules { try await cluster.administer(rule.subcommand) }
        let listed = try await cluster.rules()
        let added = try rules.map { rule in
            guard let stored = listed.first(where: { RuleSetting($0).title == rule.title }),
                stored.isComplete
            else {
                throw CommandFailure(
                    "another command has changed the rule meanwhile; run this one again"
                )
            }
            RuleSetting(stored).reportChanges(from: before[rule])
            return stored
        }
        printOutput(options.json ? added.map(\.report.json.encoded) : table(added))
    }
}

struct SessionKeysList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the rules, with their keys, logins, logouts and prevented revivals."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let cluster = await options.cluster.connect()
        let rules = try await cluster.rules()
        if options.json {
            printOutput(json: [
                "rules": .list(rules.filter { !$0.isBuiltIn }.map(\.report.json)),
                "recognized": .list(rules.filter(\.isBuiltIn).map(\.report.json)),
            ])
        } else {
            let none = "no rules, and no recognized session (an unfinished upgrade recognizes none)"
            printOutput(rules.isEmpty ? [none] : table(rules))
        }
        for rule in rules where !options.json {
            guard let warning = rule.text("warning") else { continue }
            reportError("warning: the \(TerminalText.line(RuleSetting(rule).title)) \(warning)")
        }
        for rule in rules where !rule.isComplete {
            reportError(
                "warning: only some groups have the rule '\(rule.shown("prefix"))'; repeat its "
                    + "'add' or 'remove'"
            )
        }
    }
}

struct SessionKeysRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Removes a rule and its marks. The keys stay."
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var rule: RuleOptions

    func run() async throws {
        let cluster = await options.cluster.connect()
        for prefix in rule.rules().map(\.prefix) {
            let words = ["SESSION-KEYS", "REMOVE", prefix, "DB", "\(rule.database)"]
            guard try await cluster.administer(words) != .integer(0) else {
                throw CommandFailure(
                    "database \(rule.database) has no such rule as '\(prefix)'; see 'holdfast "
                        + "session-keys list'"
                )
            }
            printOutput(["removed": .flag(true)], if: options.json, else: "the rule is removed")
        }
    }
}

private func table(_ rules: [ReplyFields]) -> [String] {
    let names = [
        "prefix", "database", "except-suffix", "remember", "keys", "marks", "prevented", "logins",
        "logouts",
    ]
    return columns([names] + rules.map { names.map($0.shown) })
}

extension ReplyFields {
    fileprivate func shown(_ name: String) -> String {
        if let number = number(name) { return name == "remember" ? "\(number)s" : "\(number)" }
        return bytes(name).isEmpty ? "-" : TerminalText.line(bytes(name))
    }

    fileprivate var report: Report {
        var rows: [(name: String, value: Report.Value)] = [
            ("prefix", .bytes(bytes("prefix"))), ("exceptSuffix", .bytes(bytes("except-suffix"))),
        ]
        for name in [
            "database", "remember", "keys", "marks", "prevented", "logins", "logouts", "groups",
            "of",
        ] {
            rows.append((name, .number(Int64(clamping: number(name) ?? 0))))
        }
        if let warning = text("warning") { rows.append(("warning", .text(warning))) }
        return Report(rows)
    }
}
