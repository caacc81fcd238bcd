// The options that `holdfast import` and `export` share, and their checks.

import ArgumentParser
import ClusterStatus
import HoldfastAdmin
import Transport

struct RedisOptions<Command: RedisSide>: ParsableArguments {
    private static var side: String { Command.side }

    @OptionGroup var cluster: ClusterOptions

    /// The parser's own error would quote a second URL with its password.
    @Argument(help: .private)
    var surplus: [String] = []

    @Option(help: "Only the keys that match this pattern, on both sides.")
    var match: String?

    @Option(help: "The cluster's database, 0 to 15 (default: that of the \(side)).")
    var database: Int?

    @Option(help: "For operators: the application that has the database.")
    var app: String?

    @Flag(help: "Only the sessions, as 'holdfast proxy --others' chooses them.")
    var others = false

    @OptionGroup var sessions: SessionsOption

    @OptionGroup var server: RedisServerOptions<Command>

    @Flag(help: "Print one JSON object instead of text, also for a failure.")
    var json = false

    var scan: KeyScan {
        KeyScan(pattern: match, sessions: others ? sessions.names : nil, progress: showProgress)
    }

    /// Returns the server and the cluster's database. Throws if the options are wrong.
    func check(_ text: String?) throws -> (url: RedisURL?, database: Int) {
        guard surplus.isEmpty else {
            throw ValidationError(
                "name only one \(Self.side), and put the pattern of --match in quotes"
            )
        }
        let url = try server.check(text)
        try sessions.check(hasOthers: others)
        let number = database ?? url?.database ?? 0
        guard 0...15 ~= number else {
            throw ValidationError(
                "the cluster has the databases 0 to 15; choose one with --database"
            )
        }
        return (url, number)
    }

    /// Does the same, and adds the password.
    func read(_ text: String?) throws -> (url: RedisURL?, database: Int) {
        var found = try check(text)
        if let file = server.passwordFile { found.url?.use(password: readPassword(file)) }
        return found
    }

    func connect(to database: Int) async throws(ProbeError) -> ImportTarget {
        let (known, login) = (await cluster.discover(), cluster.connection)
        var app = app
        // The cluster's keys replace the login of `$HOLDFAST_USER`, but not its application.
        if app == nil, login.user == nil, let name = login.userName, known.encryption.login.hasKeys
        {
            do {
                app = try await known.users().first { $0.name == name }?.application
            } catch {
                throw ProbeError("cannot find the application of '\(name)': \(error)")
            }
        }
        return try await ImportTarget(known, database: database, application: app)
    }
}
