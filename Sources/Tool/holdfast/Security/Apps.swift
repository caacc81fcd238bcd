// Implements `holdfast apps`: manages the applications that share a cluster.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin

struct AppsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apps",
        abstract: "Keeps the applications that share a cluster apart.",
        discussion: """
            An application has its own subjects, sessions, databases, channels, events and limit \
            on memory. Its users ('holdfast users add --app') reach nothing else. All other users \
            and databases belong to the application 'default'. Exit codes: 0 done, 1 refused, 64 \
            wrong arguments, 69 the cluster could not be reached, or a node has not confirmed a \
            change of databases.
            """,
        subcommands: [AppsAdd.self, AppsSet.self, AppsList.self, AppsEmpty.self, AppsRemove.self]
    )
}

struct AppSettings: ParsableArguments {
    @Argument(help: "The application's name: lower-case letters, digits, '-' and '_'.")
    var name: String

    @Option(
        help: """
            Its databases from 1 to 15, such as 1,2, with the keys that they have. Its clients \
            start in the first. Can be repeated.
            """
    )
    var databases: [String] = []

    @Option(help: "A user that moves to it in the same step as the databases. Can be repeated.")
    var moveUser: [String] = []

    @Option(
        help: "The most memory that it may use on a node, such as 512MiB; 0 for no limit.",
        transform: AppSetting.memoryLimit
    )
    var maxMemory: Int?

    /// Makes the change, and shows the application.
    fileprivate func send(_ verb: String, _ options: ClusterWideOptions, isForced: Bool = false)
        async throws
    {
        var arguments = ["APPS", verb, name]
        if !databases.isEmpty { arguments += ["DATABASES", databases.joined(separator: ",")] }
        arguments += moveUser.flatMap { ["USER", $0] }
        if let maxMemory { arguments += ["MAXMEMORY", "\(maxMemory)"] }
        let changed = try await options.change(name, arguments, isForced: isForced).apps.filter {
            $0.name == name
        }
        printOutput(options.json ? changed.map(\.json.encoded) : ListedApp.table(changed))
    }
}

struct AppsAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds an application."
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var settings: AppSettings

    func run() async throws { try await settings.send("ADD", options) }
}

struct AppsSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Changes the databases or the limit of an application; of 'default', the limit."
    )

    @OptionGroup var options: ClusterWideOptions
    @OptionGroup var settings: AppSettings

    @Flag(help: "Also reorder databases that have keys, or return them with these to 'default'.")
    var force = false

    func validate() throws {
        guard settings.databases.isEmpty, settings.moveUser.isEmpty, settings.maxMemory == nil
        else { return }
        throw ValidationError("give --databases, --move-user or --max-memory")
    }

    func run() async throws { try await settings.send("SET", options, isForced: force) }
}

struct AppsList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the applications, with their databases, sessions, keys and memory."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let apps = try await options.cluster.connect().listing().apps
        options.show(["apps": .list(apps.map(\.json))], or: ListedApp.table(apps))
    }
}

struct AppsEmpty: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "empty",
        abstract: "Ends all sessions of an application, and deletes all its keys.",
        discussion: "Disable its users first, or they go on storing data."
    )

    /// A session that is rotated can escape one pass.
    private static let passesMax = 3

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The application's name.")
    var name: String

    @Flag(help: "Do it. Without this flag, only prints what would be deleted.")
    var yes = false

    func run() async throws {
        let cluster = await options.cluster.connect()
        let before = try await find(in: cluster)
        let amount = "\(before.sessions) sessions and \(before.keys) keys"
        guard yes else { throw CommandFailure("'\(name)' has \(amount); add --yes to delete them") }
        reportError("deleting \(amount) of '\(name)'")
        for _ in 0..<Self.passesMax {
            try await cluster.administer(["APPS", "EMPTY", name], timeout: .seconds(600))
            let left = try await find(in: cluster)
            guard left.sessions + left.keys == 0 else { continue }
            return printOutput(options.json ? left.json.encoded : "\(name) is empty")
        }
        throw CommandFailure("'\(name)' still gets new data; disable its users, and run this again")
    }

    private func find(in cluster: KnownCluster) async throws -> ListedApp {
        if let app = try await cluster.listing()[name] { return app }
        throw CommandFailure("no application '\(name)'; see 'holdfast apps list'")
    }
}

struct AppsRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Removes an application that has no users, sessions or keys."
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The application's name.")
    var name: String

    func run() async throws {
        try await options.change(name, ["APPS", "REMOVE", name])
        options.show(["name": .text(name)], or: ["\(name) is removed"])
    }
}

extension ClusterWideOptions {
    /// Changes an application, and waits until the nodes know the change.
    @discardableResult
    fileprivate func change(_ name: String, _ arguments: [String], isForced: Bool = false)
        async throws -> AppListing
    {
        let notice = startWaitingNotice()
        defer { notice.cancel() }
        let known = await cluster.discover()
        let watch = UserChangeWatch(before: await known.requireAccess())
        let before = try await known.listing()[name].map(AppSetting.init)
        let others = Settings(
            rules: try await known.rules().filter { !$0.isBuiltIn }.map(RuleSetting.init)
        )
        try await known.administer(arguments + (isForced ? ["FORCE"] : []), timeout: .seconds(30))
        await watch.finish(known, changing: "applications")
        let settled = try await known.listing()
        let new = settled[name].map(AppSetting.init)
        new?.reportChanges(from: before)
        try (new ?? AppSetting(name: name)).check(replacing: before, in: others)
        if !isForced, let before { try settled.checkReturns(of: before) }
        return settled
    }
}

extension ListedApp {
    var json: JSON {
        [
            "name": .text(name), "databases": .list(databases.map(JSON.integer)),
            "sessions": .number(sessions), "keys": .number(keys),
            "memoryBytes": .number(number("memory")),
            "memoryBytesMax": .number(number("max-memory")),
            "fullestNodeBytes": .number(number("fullest-node")),
        ]
    }

    static func table(_ apps: [ListedApp]) -> [String] {
        let heads = [
            "app", "sessions", "keys", "memory", "fullest-node", "max-memory", "databases",
        ]
        return columns([heads] + apps.map(\.row))
    }

    private var row: [String] {
        let limit = number("max-memory")
        return [
            name, "\(sessions)", "\(keys)", "\(ByteSize(bytes: number("memory")))",
            "\(ByteSize(bytes: number("fullest-node")))",
            limit == 0 ? "-" : "\(ByteSize(bytes: limit))",
            databases.isEmpty ? "-" : databases.map(String.init).joined(separator: ","),
        ]
    }
}
