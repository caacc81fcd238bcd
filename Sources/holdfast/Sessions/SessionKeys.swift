// Implements `holdfast session-keys`: says which Redis keys are the sessions of a middleware.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import HoldfastWire
import NodeBasics

struct SessionKeysCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session-keys",
        abstract: "Makes the logouts of a session middleware final.",
        discussion: """
            A rule names the prefix of a middleware's keys. When such a key is deleted, a slow \
            request cannot bring it back by saving its session. The keys also count as sessions in \
            metrics, events and restores. Exit codes: 0 done, 1 refused or no such rule, 64 wrong \
            arguments, 69 the cluster could not be reached.
            """,
        subcommands: [SessionKeysAdd.self, SessionKeysList.self, SessionKeysRemove.self]
    )
}

/// Names one rule.
struct RuleOptions: ParsableArguments {
    @Argument(help: "The start of the keys' names, such as 'sess:' (default: that of the preset).")
    var prefix: String?

    @Option(help: "The defaults of a middleware.")
    var preset: SessionKeyPreset?

    @Option(help: "The database of the keys, 0 to 15.")
    var database = 0

    var chosenPrefix: String { prefix ?? preset?.prefix ?? "" }
    var arguments: [String] { [chosenPrefix, "DB", "\(database)"] }

    func validate() throws {
        guard !chosenPrefix.isEmpty else {
            throw ValidationError("name a prefix that is not empty, or a --preset")
        }
        guard 0...15 ~= database else { throw ValidationError("--database must be 0 to 15") }
    }

    fileprivate func matches(_ rule: ReplyFields) -> Bool {
        rule["prefix"] == .bulk(ArraySlice(chosenPrefix.utf8))
            && rule["database"] == .number(database)
    }
}

struct SessionKeysAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds a rule, or replaces the settings of the rule with this prefix.",
        discussion: """
            Only sessions may have the prefix: a deleted entry of a cache could not be stored again.
            """
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var rule: RuleOptions

    @Option(help: "How long a deleted key stays deleted: seconds, or such as 2h (default: 5m).")
    var remember: Seconds?

    @Option(help: "Keys that end in this are no sessions, such as the locks of PHP: _LOCK.")
    var exceptSuffix: String?

    func run() async throws {
        var arguments = ["ADD"] + rule.arguments
        if let remember { arguments += ["REMEMBER", "\(remember.count)"] }
        if let suffix = exceptSuffix ?? rule.preset?.lockSuffix { arguments += ["EXCEPT", suffix] }
        let cluster = await options.cluster.connect()
        let before = await cluster.rules().first(where: rule.matches)
        await cluster.sessionKeys(arguments)
        guard let stored = await cluster.rules().first(where: rule.matches),
            stored.isComplete
        else {
            throw CommandFailure(
                "another command has changed the rule meanwhile; run this one again"
            )
        }
        RuleSetting(stored).reportChanges(from: before.map(RuleSetting.init))
        if rule.database == 0, !options.json, await cluster.hasApplicationWithDatabase {
            reportError(
                "note: this rule is for the application 'default'. For another, give --database "
                    + "its real number from 'holdfast apps list', even if its clients select 0"
            )
        }
        if let note = rule.preset?.note, !options.json { reportError("note: \(note)") }
        printOutput(options.json ? [stored.report.json.encoded] : table([stored]))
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
        let rules = await cluster.rules()
        if options.json {
            printOutput(json: ["rules": .list(rules.map(\.report.json))])
        } else {
            printOutput(
                rules.isEmpty ? ["no rules: all keys behave as in Redis"] : table(rules)
            )
        }
        for rule in rules where !options.json {
            guard let warning = rule.text("warning") else { continue }
            let name = "'\(rule.shown("prefix"))' of database \(rule.shown("database"))"
            reportError("warning: the rule \(name) \(warning)")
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
        guard await cluster.sessionKeys(["REMOVE"] + rule.arguments) != .integer(0) else {
            throw CommandFailure(
                "database \(rule.database) has no such rule; see 'holdfast session-keys list'"
            )
        }
        printOutput(["removed": .flag(true)], if: options.json, else: "the rule is removed")
    }
}

/// A number of seconds, or a number with `s`, `m`, `h` or `d`.
struct Seconds: ExpressibleByArgument {
    let count: Int

    var duration: Duration { .seconds(count) }

    init?(argument: String) {
        let units: [Character: Int] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
        let unit = argument.lowercased().last.flatMap { units[$0] }
        guard let number = UInt32(argument.dropLast(unit == nil ? 0 : 1)) else { return nil }
        count = Int(number) * (unit ?? 1)
    }
}

private func table(_ rules: [ReplyFields]) -> [String] {
    let names = [
        "prefix", "database", "except-suffix", "remember", "keys", "marks", "prevented", "logins",
        "logouts",
    ]
    return columns([names] + rules.map { names.map($0.shown) })
}

extension KnownCluster {
    /// Names the rules of databases that have changed hands. They stay, because a middleware may
    /// have moved with its database.
    func warnOfRules(in databases: Set<Int64>) async {
        guard !databases.isEmpty else { return }
        guard case .array(let rules)? = try? await administer(["SESSION-KEYS", "LIST"]) else {
            return reportError(
                "warning: databases keep their rules; see 'holdfast session-keys list'"
            )
        }
        for rule in rules.map(ReplyFields.init)
        where databases.contains(Int64(clamping: rule.number("database") ?? 0)) {
            let database = rule.shown("database")
            reportError(
                "note: database \(database) keeps its rule '\(rule.shown("prefix"))', which drops "
                    + "writes to deleted keys (\(rule.shown("marks")) now). If its owner has no "
                    + "such sessions: 'holdfast session-keys remove PREFIX --database \(database)'"
            )
        }
    }

    @discardableResult
    fileprivate func sessionKeys(_ arguments: [String]) async -> RESPValue {
        await require(["SESSION-KEYS"] + arguments)
    }

    func rules() async -> [ReplyFields] {
        guard case .array(let rules) = await sessionKeys(["LIST"]) else {
            fail(.unavailable("the reply is no list of rules: is it holdfastd?"))
        }
        return rules.map(ReplyFields.init)
    }
}

extension ReplyFields {
    var isComplete: Bool { number("groups") == number("of") }

    fileprivate func shown(_ name: String) -> String {
        if let number = number(name) { return name == "remember" ? "\(number)s" : "\(number)" }
        return bytes(name).isEmpty ? "-" : TerminalText.line(bytes(name))
    }

    func bytes(_ name: String) -> [UInt8] {
        if case .bulk(let bytes) = self[name] { Array(bytes) } else { [] }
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
