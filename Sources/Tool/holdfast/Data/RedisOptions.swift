// The options that `holdfast import` and `export` share, and their checks.

import ArgumentParser
import ClusterStatus
import HoldfastAdmin
import Transport

protocol RedisCopyCommand: AsyncParsableCommand {
    /// What the options and messages call the Redis server.
    static var side: String { get }
}

struct RedisOptions<Command: RedisCopyCommand>: ParsableArguments {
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

    @Option(
        name: .customLong("\(side)-password-file"),
        help: "A file with the \(side)'s password.",
        completion: .file()
    )
    var passwordFile: String?

    @Option(
        name: .customLong("\(side)-ca"),
        help: "A PEM file with the \(side)'s certificate authority (default: the system's).",
        completion: .file()
    )
    var authority: String?

    @Option(
        name: .customLong("\(side)-cert"),
        help: "A PEM file with the client certificate for the \(side).",
        completion: .file()
    )
    var certificate: String?

    @Option(
        name: .customLong("\(side)-key"),
        help: "A PEM file with its private key (default: the same file).",
        completion: .file()
    )
    var key: String?

    @Option(
        name: .customLong("\(side)-name"),
        help: "The DNS name in the \(side)'s certificate (default: the host of each server)."
    )
    var name: String?

    @Flag(help: "Print one JSON object instead of text, also for a failure.")
    var json = false

    var tls: SourceTLS {
        var tls = SourceTLS(side: Self.side)
        (tls.authority, tls.name, tls.certificate, tls.key) = (authority, name, certificate, key)
        return tls
    }

    /// Returns the server and the cluster's database. Throws if the options are wrong.
    func check(_ text: String?) throws -> (url: RedisURL?, database: Int) {
        let (url, side) = (text.flatMap(RedisURL.init), Self.side)
        let number = database ?? url?.database ?? 0
        let problem: String? =
            if url == nil, text != nil {
                "the \(side) must be redis://[USER@]HOST[:PORT][/DATABASE], or the same "
                    + "with rediss://"
            } else if !surplus.isEmpty {
                "name only one \(side), and put the pattern of --match in quotes"
            } else if url?.showsPassword(besideFile: passwordFile != nil) == true {
                "every user of this machine can read a password in the URL, in the list of "
                    + "processes. Leave only the user's name there, and pass "
                    + "--\(side)-password-file FILE"
            } else if !(0...15 ~= number) {
                "the cluster has the databases 0 to 15; choose one with --database"
            } else if (authority ?? certificate ?? name) != nil, url?.usesTLS != true {
                "--\(side)-ca, --\(side)-cert and --\(side)-name need rediss://"
            } else {
                key != nil && certificate == nil ? "--\(side)-key needs --\(side)-cert" : nil
            }
        if let problem { throw ValidationError(problem) }
        return (url, number)
    }

    /// Does the same, and adds the password.
    func read(_ text: String?) throws -> (url: RedisURL?, database: Int) {
        var found = try check(text)
        if let passwordFile { found.url?.use(password: readPassword(passwordFile)) }
        return found
    }

    func connect(to database: Int) async throws(ProbeError) -> ImportTarget {
        let (known, login) = (await cluster.discover(), cluster.login)
        var app = app
        // The cluster's keys replace the login of `$HOLDFAST_USER`, but not its application.
        if app == nil, login.user == nil, let name = login.name, known.encryption.login.hasKeys {
            do {
                app = try await Users(of: known).list().first { $0.name == name }?.application
            } catch {
                throw ProbeError("cannot find the application of '\(name)': \(error)")
            }
        }
        return try await ImportTarget(known, database: database, application: app)
    }
}
