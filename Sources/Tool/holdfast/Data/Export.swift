// Implements `holdfast export`: copies the cluster's keys to a Redis server.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import NodeBasics

struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Copies the keys of one database to a Redis server, with their deadlines.",
        discussion: """
            The cluster is only read. Hold the traffic until the applications have switched: later \
            logins and logouts do not reach the copy. Sessions of SESSION CREATE are no keys, and \
            stay behind. Any node of a Redis Cluster stands for all of it.

            Exit codes: 0 done, 1 refused because it could do harm, 64 wrong arguments, 69 the \
            target or the cluster has failed or refused, 130 interrupted.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS.")
    var target: String

    /// The parser's own error would quote a second URL with its password.
    @Argument(help: .private)
    var surplus: [String] = []

    @Option(help: "Only the keys that match this pattern, on both sides.")
    var match = "*"

    @Flag(help: "Overwrites the target's matching keys, and deletes those that the cluster lacks.")
    var replace = false

    @Flag(help: "Changes nothing, and counts what would be copied and deleted.")
    var dryRun = false

    @Option(help: "The cluster's database, 0 to 15 (default: that of the target).")
    var database: Int?

    @Option(name: .customLong("app"), help: "For operators: the application that has the database.")
    var application: String?

    @Option(
        help: "A file with the target's password.",
        completion: .file()
    )
    var targetPasswordFile: String?

    @Option(
        help: "A PEM file with the target's certificate authority (default: the system's).",
        completion: .file()
    )
    var targetCa: String?

    @Option(help: "A PEM file with the client certificate for the target.", completion: .file())
    var targetCert: String?

    @Option(help: "A PEM file with its private key (default: the same file).", completion: .file())
    var targetKey: String?

    @Option(help: "The DNS name in the target's certificate (default: the host of each server).")
    var targetName: String?

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    private static let advice = "the target is incomplete; run the command again with --replace"

    private func checkedURL() throws -> RedisURL {
        guard let url = RedisURL(target) else {
            throw ValidationError(
                "the target must be redis://[USER@]HOST[:PORT][/DATABASE], or the same "
                    + "with rediss://"
            )
        }
        guard surplus.isEmpty else {
            throw ValidationError("name only one target, and put the pattern of --match in quotes")
        }
        guard url.showsPassword(besideFile: targetPasswordFile != nil) != true else {
            throw ValidationError(passwordInURL(option: "--target-password-file"))
        }
        guard 0...15 ~= database ?? url.database else {
            throw ValidationError(
                "the cluster has the databases 0 to 15; choose one with --database"
            )
        }
        guard (targetCa ?? targetCert ?? targetName) == nil || url.usesTLS else {
            throw ValidationError("--target-ca, --target-cert and --target-name need rediss://")
        }
        guard targetKey == nil || targetCert != nil else {
            throw ValidationError("--target-key needs --target-cert")
        }
        return url
    }

    func validate() throws { _ = try checkedURL() }

    func run() async throws {
        var (url, tls) = (try checkedURL(), SourceTLS(side: "target"))
        if let targetPasswordFile { url.use(password: readPassword(targetPasswordFile)) }
        (tls.authority, tls.name) = (targetCa, targetName)
        (tls.certificate, tls.key) = (targetCert, targetKey)
        let known = await cluster.discover()
        let signalHandler = await exitAtSignal(
            saying: dryRun ? "interrupted" : "interrupted; \(Self.advice)"
        )
        defer { signalHandler.cancel() }
        var bar = ProgressBar()
        let export: Export
        do {
            export = try await Export(
                from: known,
                database: database ?? url.database,
                application: await cluster.application(application, in: known),
                to: url,
                tls: tls
            )
        } catch {
            fail(.unavailable("\(error)"))
        }
        (export.pattern, export.replaces, export.isDryRun) = (match, replace, dryRun)
        export.progress = { label, done, total in bar.show(label, done, of: total) }
        do {
            try await export.run()
        } catch {
            bar.clear()
            if export.isRefused { CommandFailure("\(error)").exit() }
            fail(.unavailable(export.hasWritten ? "\(error); \(Self.advice)" : "\(error)"))
        }
        bar.clear()
        let verb = dryRun ? " would be" : ""
        printOutput(
            [
                "copied": .number(export.copied), "deleted": .number(export.deleted),
                "dryRun": .flag(dryRun),
            ],
            if: json,
            else: "\(export.copied) keys\(verb) copied, and \(export.deleted)\(verb) deleted at "
                + "the target"
        )
    }
}
