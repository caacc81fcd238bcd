// Implements `holdfast import`: copies the keys of a Redis server into the cluster.

import ArgumentParser
import Bytes
import ClusterStatus
import Glibc
import HoldfastAdmin
import NodeBasics
import Transport
import UnixSignals

extension ImportPreference: ExpressibleByArgument {}

struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Copies the keys of a Redis server, with their deadlines.",
        discussion: """
            The source is only read. Run this before the applications switch over, and again \
            afterwards: a repeat copies what has changed, and deletes the copies of keys that the \
            source has deleted. It never replaces or revives a key that a client has created or \
            deleted in the cluster. Repeats are possible for three days, or until --finish. Any \
            node of a Redis Cluster stands for all of it. With --node it needs the role operator.

            Exit codes: 0 done, 1 keys were skipped, are undecided or differ, or --node has \
            refused the user, 64 wrong arguments, 69 the source or the cluster has failed or \
            refused, or the source has changed, 130 interrupted.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS.")
    var source: String?

    @Option(name: .customLong("app"), help: "For operators: the application that has the database.")
    var application: String?

    /// The parser's own error would quote a second URL with its password.
    @Argument(help: .private)
    var surplus: [String] = []

    @Option(
        help: "A file with the source's password.",
        completion: .file()
    )
    var sourcePasswordFile: String?

    @Option(
        help: "A PEM file with the source's certificate authority (default: the system's).",
        completion: .file()
    )
    var sourceCa: String?

    @Option(help: "A PEM file with the client certificate for the source.", completion: .file())
    var sourceCert: String?

    @Option(help: "A PEM file with its private key (default: the same file).", completion: .file())
    var sourceKey: String?

    @Option(help: "The DNS name in the source's certificate (default: the host of each server).")
    var sourceName: String?

    @Flag(help: "Continues with a source that has restarted, failed over or moved.")
    var newSource = false

    @Option(help: "The side that wins undecided keys. 'source' may delete, replace or revive them.")
    var prefer: ImportPreference?

    @Option(
        help: "A new file for the names of the keys that are skipped, undecided or different.",
        completion: .file()
    )
    var list: String?

    @Option(help: "The cluster's database, 0 to 15 (default: that of the source).")
    var database: Int?

    @Option(help: "Only the keys that match this pattern.")
    var match = "*"

    @Flag(help: "Changes nothing, and reports the keys that differ.")
    var compare = false

    @Flag(help: "Ends the import from all sources, and frees the memory that its repeats need.")
    var finish = false

    @Flag(
        help: "Imports after an import has ended, or after a restore. Deleted keys come back."
    )
    var again = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    private var url: RedisURL? { source.flatMap(RedisURL.init) }
    private var number: Int { database ?? url?.database ?? 0 }

    func validate() throws {
        guard url != nil || source == nil && finish else {
            throw ValidationError(
                "the source must be redis://[USER@]HOST[:PORT][/DATABASE], or the same "
                    + "with rediss://"
            )
        }
        guard url?.showsPassword(besideFile: sourcePasswordFile != nil) != true else {
            throw ValidationError(passwordInURL(option: "--source-password-file"))
        }
        guard [compare, finish, again].count(where: \.self) <= 1 else {
            throw ValidationError("--compare, --finish and --again cannot be combined")
        }
        guard 0...15 ~= number else {
            throw ValidationError(
                "the cluster has the databases 0 to 15; choose one with --database"
            )
        }
        guard surplus.isEmpty else {
            throw ValidationError("name only one source, and put the pattern of --match in quotes")
        }
        guard (sourceCa ?? sourceCert ?? sourceName) == nil || url?.usesTLS == true else {
            throw ValidationError("--source-ca, --source-cert and --source-name need rediss://")
        }
        guard sourceKey == nil || sourceCert != nil else {
            throw ValidationError("--source-key needs --source-cert")
        }
        guard !(compare || finish) || prefer == nil && !newSource else {
            throw ValidationError("--prefer and --new-source do not apply to --compare or --finish")
        }
    }

    func run() async throws {
        var url = url
        if let sourcePasswordFile { url?.use(password: readPassword(sourcePasswordFile)) }
        let known = await cluster.discover()
        let chosen = await cluster.application(application, in: known)
        let signalHandler = await exitAtSignal(saying: "interrupted; run the command again")
        defer { signalHandler.cancel() }
        var bar = ProgressBar()
        let report: Import.Report
        var canRepeat = false
        do throws(ProbeError) {
            let run = try await Import(into: known, database: number, application: chosen)
            configure(run)
            run.progress = { label, done, total in bar.show(label, done, of: total) }
            run.onWarning = { text in
                bar.clear()
                reportError("warning: \(text)")
            }
            defer { canRepeat = run.canRepeat }
            guard let url, !finish else {
                guard try await run.finish() else {
                    CommandFailure(
                        "no import is running in database \(number); --database names another one"
                    ).exit()
                }
                return printOutput(
                    ["finished": .flag(true)],
                    if: json,
                    else: "the import into database \(number) has ended"
                )
            }
            if compare {
                try await run.compare(with: url)
            } else {
                try await run.copy(from: url)
            }
            report = run.report
        } catch {
            bar.clear()
            fail(.unavailable(canRepeat ? "\(error); run the command again" : "\(error)"))
        }
        bar.clear()
        show(report)
        if report.counts.keys.contains(where: \.isProblem) { throw CommandFailure.negative }
    }

    private func configure(_ run: Import) {
        run.pattern = match
        (run.preference, run.isAgain, run.acceptsNewSource) = (prefer, again, newSource)
        (run.tls.authority, run.tls.name) = (sourceCa, sourceName)
        (run.tls.certificate, run.tls.key) = (sourceCert, sourceKey)
        if let names = list.map(KeyList.init) { run.onProblem = { names.add($0.rawValue, $1) } }
    }

    private func show(_ report: Import.Report) {
        let results: [(Import.Report.Result, String)] =
            compare
            ? [
                (.equal, "are equal"), (.different, "differ"), (.missing, "are only at the source"),
                (.extra, "are only here"),
                (.skipped, "cannot be copied"),
            ]
            : [
                (.copied, "copied, or up to date already"), (.deleted, "deleted, as at the source"),
                (
                    .kept,
                    "left as they "
                        + (prefer == .cluster ? "are here" : "were written or deleted here")
                ),
                (.skipped, "cannot be copied"), (.undecided, "are undecided, and were left alone"),
            ]
        guard !json else {
            let members = results.map { ($0.0.rawValue, JSON.number(report.counts[$0.0] ?? 0)) }
            return printOutput(json: .object(members))
        }
        for (result, text) in results {
            let reasons = report.reasons[result, default: [:]].sorted { $0.key < $1.key }
            printOutput(
                ["\(report.counts[result] ?? 0) keys \(text)"] + reasons.map { "  \($1): \($0)" }
            )
        }
        if report.counts[.undecided] != nil {
            printOutput(
                "Repeat with --prefer source to make the undecided keys match the source, which "
                    + "may log users out or undo logouts that the source lacks, or with --prefer "
                    + "cluster, which may miss logouts, and which later runs may need too."
            )
        }
        if list == nil, report.counts.keys.contains(where: \.isProblem) {
            printOutput("--list FILE writes the names of these keys to a file.")
        }
    }
}

extension ClusterOptions {
    /// Returns the application whose keys are meant. The cluster's keys replace the login of
    /// `$HOLDFAST_USER`, but not its application.
    func application(_ chosen: String?, in known: KnownCluster) async -> String? {
        guard chosen == nil, login.user == nil, let name = login.name,
            known.encryption.login.hasKeys
        else { return chosen }
        do {
            return try await Users(of: known).list().first { $0.name == name }?.application
        } catch {
            fail(.unavailable("cannot find the application of '\(name)': \(error)"))
        }
    }
}

/// Ends the process with a message at SIGINT or SIGTERM, until the task is cancelled.
func exitAtSignal(saying text: String) async -> Task<Void, Never> {
    let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
    return Task {
        for await signal in signals {
            reportError(text)
            _exit(128 + signal.rawValue)
        }
    }
}

func passwordInURL(option: String) -> String {
    "every user of this machine can read a password in the URL, in the list of processes. Leave "
        + "only the user's name there, and pass \(option) FILE"
}
